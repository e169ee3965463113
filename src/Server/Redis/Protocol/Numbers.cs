using System.Buffers.Text;
using System.Globalization;
using System.Text;

namespace Diststore.Server.Redis.Protocol;

/// <summary>Reads and writes numbers as Redis does.</summary>
internal static class Numbers
{
    private const int MaxIntegerBytes = 20; // otherwise a value of four million zeros would be read to its end
    private const int MaxFloatBytes = 512;
    private const int MaxDecimals = 17;
    private const NumberStyles Float =
        NumberStyles.AllowLeadingSign | NumberStyles.AllowDecimalPoint | NumberStyles.AllowExponent;

    /// <summary>Parses a signed 64-bit integer. Rejects a plus sign, blanks, leading zeros and -0.</summary>
    public static bool TryParse(ReadOnlySpan<byte> text, out long number) =>
        Utf8Parser.TryParse(text[..Math.Min(text.Length, MaxIntegerBytes)], out number, out int read)
        && read == text.Length
        && text is [(byte)'0'] or [>= (byte)'1', ..] or [(byte)'-', >= (byte)'1', ..];

    /// <summary>Adds two integers. Returns the error, or null.</summary>
    public static string? TryAdd(long left, long right, out long sum)
    {
        sum = unchecked(left + right);
        return sum == (Int128)left + right ? null : "ERR increment or decrement would overflow";
    }

    /// <summary>Adds two numbers with fractions. Returns the error, or null.</summary>
    public static string? TryAdd(ReadOnlySpan<byte> left, ReadOnlySpan<byte> right, out byte[] sum)
    {
        sum = [];
        if (ParseFloat(left) is not { } a || ParseFloat(right) is not { } b)
        {
            return Errors.NoFloat;
        }

        if (!double.IsFinite(a + b))
        {
            return "ERR increment would produce NaN or Infinity";
        }

        // Redis has 80-bit numbers and prints 17 decimals, so that 0.1 + 0.2 is 0.3. Decimal numbers give the same for
        // usual values.
        sum = Encoding.ASCII.GetBytes(
            Math.Abs(a) + Math.Abs(b) < 1e28
            && decimal.TryParse(left, Float, CultureInfo.InvariantCulture, out decimal x)
            && decimal.TryParse(right, Float, CultureInfo.InvariantCulture, out decimal y)
                ? Math.Round(x + y, MaxDecimals).ToString("0.#################", CultureInfo.InvariantCulture)
                : (a + b).ToString("F0", CultureInfo.InvariantCulture)
        );
        return null;
    }

    /// <summary>Parses a number with a fraction, or an infinity. Returns null for another text.</summary>
    public static double? ParseFloat(ReadOnlySpan<byte> text) =>
        text.Length > MaxFloatBytes || text.ContainsAny(" \0"u8) ? null
        : Ascii.EqualsIgnoreCase(text is [(byte)'+' or (byte)'-', .. var rest] ? rest : text, "inf"u8)
            ? (text[0] == '-' ? double.NegativeInfinity : double.PositiveInfinity)
        : double.TryParse(text, Float, CultureInfo.InvariantCulture, out double number) && !double.IsNaN(number)
            ? number
        : null;
}
