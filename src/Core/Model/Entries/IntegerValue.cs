using System.Buffers.Text;
using System.Globalization;
using System.Text;

namespace Diststore.Core.Model.Entries;

/// <summary>Values that are signed 64-bit integers in decimal text, as <see cref="Text"/> formats them.</summary>
internal static class IntegerValue
{
    /// <summary>The maximum length of the text, in bytes.</summary>
    public const int MaxBytes = 20;

    /// <summary>Adds to the value of a key; a missing key counts as 0. Returns an error message, if any.</summary>
    public static string? TryAdd(in KeyState held, long by, out long sum)
    {
        sum = 0;
        if (held.Live is { } live && (live.ValueBytes > MaxBytes || !TryParse(held.Value, out sum)))
        {
            return "the value is no whole number in decimal text, of signed 64 bits";
        }

        long before = sum;
        sum = unchecked(before + by);
        return (before ^ sum) < 0 && (by ^ sum) < 0 ? $"{by} added to {before} is beyond signed 64 bits" : null;
    }

    /// <summary>Formats a number as decimal text.</summary>
    public static byte[] Text(long number) => Encoding.ASCII.GetBytes(number.ToString(CultureInfo.InvariantCulture));

    // Rejects a plus sign, blanks, leading zeros and -0.
    private static bool TryParse(ReadOnlySpan<byte> text, out long number)
    {
        Span<byte> written = stackalloc byte[MaxBytes];
        return Utf8Parser.TryParse(text, out number, out int read)
            && read == text.Length
            && Utf8Formatter.TryFormat(number, written, out int length)
            && text.SequenceEqual(written[..length]);
    }
}
