using System.Buffers.Text;
using System.Globalization;
using System.Text;

namespace Diststore.Core.Model.Entries;

/// <summary>
/// Reads and writes values that are signed 64-bit integers in decimal text, as <see cref="Format"/> formats them.
/// </summary>
internal static class IntegerValue
{
    /// <summary>The maximum length of the text, in bytes: a minus sign and 19 digits.</summary>
    public const int MaxBytes = 20;

    /// <summary>
    /// Computes the sum of a key's value and an increment, without storing it. A key that does not exist counts as 0.
    /// Returns <see langword="null"/> on success, or an error message if the value is not an integer or the sum
    /// overflows.
    /// </summary>
    public static string? AddOrGetError(in KeyState state, long increment, out long sum)
    {
        sum = 0;
        if (state.Live is { } header)
        {
            bool isInteger = header is { Format.Type: 0, ValueBytes: <= MaxBytes } && TryParse(state.Value, out sum);
            if (!isInteger)
            {
                return "the value is no whole number in decimal text, of signed 64 bits";
            }
        }

        long current = sum;
        sum = unchecked(current + increment);
        bool hasOverflowed = increment > 0 ? sum < current : sum > current;
        return hasOverflowed ? $"{increment} added to {current} is beyond signed 64 bits" : null;
    }

    public static byte[] Format(long number) => Encoding.ASCII.GetBytes(number.ToString(CultureInfo.InvariantCulture));

    // Accepts only the text that formatting the number would give. So it rejects a plus sign, blanks, leading zeros and
    // -0.
    private static bool TryParse(ReadOnlySpan<byte> text, out long number)
    {
        if (!Utf8Parser.TryParse(text, out number, out int bytesRead) || bytesRead != text.Length)
        {
            return false;
        }

        Span<byte> formatted = stackalloc byte[MaxBytes];
        return Utf8Formatter.TryFormat(number, formatted, out int length) && text.SequenceEqual(formatted[..length]);
    }
}
