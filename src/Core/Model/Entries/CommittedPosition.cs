using System.Globalization;

namespace Diststore.Core.Model.Entries;

/// <summary>
/// The end of the committed log at some time. Every later write of that history has a higher sequence.
/// </summary>
/// <param name="History">The id of the history.</param>
/// <param name="Sequence">The last committed sequence; 0 before the first write.</param>
[GenerateSerializer, Immutable, Alias("diststore.committedposition")]
public sealed record CommittedPosition([property: Id(0)] Guid History, [property: Id(1)] long Sequence)
{
    /// <summary>Parses the format of <see cref="ToString"/>. Returns null for other text.</summary>
    public static CommittedPosition? Parse(ReadOnlySpan<char> text)
    {
        int dash = text.IndexOf('-');
        if (
            dash < 0
            || !Guid.TryParseExact(text[..dash], "N", out Guid history)
            || !long.TryParse(text[(dash + 1)..], NumberStyles.None, CultureInfo.InvariantCulture, out long sequence)
        )
        {
            return null;
        }

        return new CommittedPosition(history, sequence);
    }

    /// <summary>Returns the history in 32 hex digits, a dash, and the sequence.</summary>
    public override string ToString() => $"{History:N}-{Sequence}";
}
