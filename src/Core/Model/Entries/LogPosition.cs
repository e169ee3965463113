using System.Globalization;

namespace Diststore.Core.Model.Entries;

/// <summary>
/// A position in the primary's log: the epoch of a write and its sequence. Sequences start at 1 and continue across
/// epochs. The position is also the version of the written entry; of two entries of one key, the one with the higher
/// version is the newer.
/// </summary>
[GenerateSerializer, Immutable, Alias("diststore.logposition")]
public readonly record struct LogPosition([property: Id(0)] long Epoch, [property: Id(1)] long Sequence)
    : IComparable<LogPosition>
{
    /// <summary>The position before the first write.</summary>
    public static LogPosition Zero => default;

    /// <summary>Compares by epoch, then by sequence.</summary>
    public int CompareTo(LogPosition other)
    {
        int byEpoch = Epoch.CompareTo(other.Epoch);
        return byEpoch != 0 ? byEpoch : Sequence.CompareTo(other.Sequence);
    }

    /// <summary>Returns whether <paramref name="left"/> is older.</summary>
    public static bool operator <(LogPosition left, LogPosition right) => left.CompareTo(right) < 0;

    /// <summary>Returns whether <paramref name="left"/> is newer.</summary>
    public static bool operator >(LogPosition left, LogPosition right) => left.CompareTo(right) > 0;

    /// <summary>Returns whether <paramref name="left"/> is older or equal.</summary>
    public static bool operator <=(LogPosition left, LogPosition right) => left.CompareTo(right) <= 0;

    /// <summary>Returns whether <paramref name="left"/> is newer or equal.</summary>
    public static bool operator >=(LogPosition left, LogPosition right) => left.CompareTo(right) >= 0;

    /// <summary>Parses the exact format of <see cref="ToString"/>, without signs or leading zeros.</summary>
    public static bool TryParse(ReadOnlySpan<char> text, out LogPosition position)
    {
        position = default;
        int dash = text.IndexOf('-');
        if (
            dash < 0
            || !TryParseNumber(text[..dash], out long epoch)
            || !TryParseNumber(text[(dash + 1)..], out long sequence)
        )
        {
            return false;
        }

        position = new LogPosition(epoch, sequence);
        return true;
    }

    private static bool TryParseNumber(ReadOnlySpan<char> text, out long number)
    {
        bool hasLeadingZero = text.Length > 1 && text[0] == '0';
        return long.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out number) && !hasLeadingZero;
    }

    /// <summary>Returns <c>epoch-sequence</c>, as in ETags and resume tokens.</summary>
    public override string ToString() => $"{Epoch}-{Sequence}";
}
