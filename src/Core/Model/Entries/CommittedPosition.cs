using System.Globalization;

namespace Diststore.Core.Model.Entries;

/// <summary>
/// The end of the committed log at some time. Every later write of that timeline has a higher sequence.
/// </summary>
/// <param name="Timeline">The id of the timeline.</param>
/// <param name="Sequence">The last committed sequence; 0 before the first write.</param>
[GenerateSerializer, Immutable, Alias("diststore.committedposition")]
public sealed record CommittedPosition([property: Id(0)] Guid Timeline, [property: Id(1)] long Sequence)
{
    /// <summary>Parses the format of <see cref="ToString"/>. Returns null for other text.</summary>
    public static CommittedPosition? Parse(ReadOnlySpan<char> text)
    {
        int dash = text.IndexOf('-');
        if (
            dash < 0
            || !Guid.TryParseExact(text[..dash], "N", out Guid timeline)
            || !long.TryParse(text[(dash + 1)..], NumberStyles.None, CultureInfo.InvariantCulture, out long sequence)
        )
        {
            return null;
        }

        return new CommittedPosition(timeline, sequence);
    }

    /// <summary>Returns the timeline in 32 hex digits, a dash, and the sequence.</summary>
    public override string ToString() => $"{Timeline:N}-{Sequence}";
}
