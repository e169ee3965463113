using System.Globalization;

namespace Diststore.Client;

/// <summary>A range of bytes in a value.</summary>
/// <param name="First">The zero-based offset of the first byte.</param>
/// <param name="Last">The offset of the last byte, inclusive, or null for the end of the value.</param>
public readonly record struct ValueRange(long First, long? Last = null)
{
    /// <summary>
    /// The expected version. If the key has another version, the whole new value is returned, with an
    /// <see cref="OpenedEntry.Offset"/> of 0.
    /// </summary>
    public EntryVersion? IfVersion { get; init; }

    internal string ToHeader()
    {
        ArgumentOutOfRangeException.ThrowIfNegative(First);
        if (Last < First)
        {
            throw new ArgumentException("The last byte of the range must not be before the first.");
        }

        return string.Create(CultureInfo.InvariantCulture, $"bytes={First}-{Last}");
    }
}
