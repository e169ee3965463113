using System.Buffers.Text;
using System.Globalization;
using System.Text;

namespace Diststore.Server.Redis.Protocol;

/// <summary>Reads and writes numbers as Redis does.</summary>
internal static class Numbers
{
    // The length of the longest 64-bit integer, with its sign. Without this limit, the parser would read a value of
    // four million zeros to its end.
    private const int MaxIntegerBytes = 20;
    private const int MaxFloatBytes = 512;
    private const int MaxFractionDigits = 17;
    private const double MaxSumForDecimalType = 1e28;
    private const NumberStyles FloatStyles =
        NumberStyles.AllowLeadingSign | NumberStyles.AllowDecimalPoint | NumberStyles.AllowExponent;

    /// <summary>Parses a signed 64-bit integer. Rejects a plus sign, blanks, leading zeros and -0.</summary>
    public static bool TryParse(ReadOnlySpan<byte> text, out long number)
    {
        ReadOnlySpan<byte> limited = text[..Math.Min(text.Length, MaxIntegerBytes)];
        if (!Utf8Parser.TryParse(limited, out number, out int read) || read != text.Length)
        {
            return false;
        }

        if (text.SequenceEqual("0"u8))
        {
            return true;
        }

        // The parser has accepted the text. A first digit from 1 to 9 excludes a plus sign, leading zeros and -0.
        byte firstDigit = text[0] == '-' ? text[1] : text[0];
        return char.IsBetween((char)firstDigit, '1', '9');
    }

    /// <summary>Adds two integers. Returns the error, or null.</summary>
    public static string? AddOrGetError(long left, long right, out long sum)
    {
        sum = unchecked(left + right);
        Int128 exactSum = (Int128)left + right;
        return sum == exactSum ? null : "ERR increment or decrement would overflow";
    }

    /// <summary>Adds two numbers with fractions. Returns the error, or null.</summary>
    public static string? AddOrGetError(ReadOnlySpan<byte> left, ReadOnlySpan<byte> right, out byte[] sum)
    {
        sum = [];
        if (ParseFloat(left) is not { } leftValue || ParseFloat(right) is not { } rightValue)
        {
            return Errors.NoFloat;
        }

        if (!double.IsFinite(leftValue + rightValue))
        {
            return "ERR increment would produce NaN or Infinity";
        }

        // Redis adds 80-bit floats and prints 17 decimals, so 0.1 + 0.2 is 0.3. The type decimal gives the same result
        // for common values. A double that is too large for decimal has no fraction, so the else branch prints none.
        string text;
        bool fitsDecimal = Math.Abs(leftValue) + Math.Abs(rightValue) < MaxSumForDecimalType;
        if (
            fitsDecimal
            && TryParseDecimal(left, out decimal exactLeft)
            && TryParseDecimal(right, out decimal exactRight)
        )
        {
            decimal rounded = Math.Round(exactLeft + exactRight, MaxFractionDigits);
            text = rounded.ToString("0.#################", CultureInfo.InvariantCulture);
        }
        else
        {
            text = (leftValue + rightValue).ToString("F0", CultureInfo.InvariantCulture);
        }

        sum = Encoding.ASCII.GetBytes(text);
        return null;
    }

    /// <summary>Parses a number with a fraction, or an infinity. Returns null for any other text.</summary>
    public static double? ParseFloat(ReadOnlySpan<byte> text)
    {
        if (text.Length > MaxFloatBytes || text.ContainsAny(" \0"u8))
        {
            return null;
        }

        bool isNegative = text.StartsWith("-"u8);
        bool hasSign = isNegative || text.StartsWith("+"u8);
        ReadOnlySpan<byte> unsigned = hasSign ? text[1..] : text;
        if (Ascii.EqualsIgnoreCase(unsigned, "inf"u8))
        {
            return isNegative ? double.NegativeInfinity : double.PositiveInfinity;
        }

        bool isParsed = double.TryParse(text, FloatStyles, CultureInfo.InvariantCulture, out double number);
        return isParsed && !double.IsNaN(number) ? number : null;
    }

    private static bool TryParseDecimal(ReadOnlySpan<byte> text, out decimal number) =>
        decimal.TryParse(text, FloatStyles, CultureInfo.InvariantCulture, out number);
}
