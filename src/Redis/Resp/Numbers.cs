using System.Buffers.Text;
using System.Globalization;
using System.Text;

namespace Diststore.Redis.Resp;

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

    // The limits within which Redis prints a score without an exponent.
    private const double MaxPlainInteger = 1L << 62;
    private const int MaxPlainZeros = 7;
    private const int MaxPlainFractionDigits = 6;
    private const int MaxPlainExponent = 3;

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
            return Errors.NotAFloat;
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

    /// <summary>
    /// Parses a number with a fraction, or an infinity. Returns null for any other text, and for a number that is too
    /// large or too small for a double.
    /// </summary>
    public static double? ParseFloat(ReadOnlySpan<byte> text)
    {
        if (text.Length > MaxFloatBytes || text.Contains((byte)0))
        {
            return null;
        }

        bool isNegative = text.StartsWith("-"u8);
        bool hasSign = isNegative || text.StartsWith("+"u8);
        ReadOnlySpan<byte> unsigned = hasSign ? text[1..] : text;
        if (Ascii.EqualsIgnoreCase(unsigned, "inf"u8) || Ascii.EqualsIgnoreCase(unsigned, "infinity"u8))
        {
            return isNegative ? double.NegativeInfinity : double.PositiveInfinity;
        }

        bool isParsed = double.TryParse(text, FloatStyles, CultureInfo.InvariantCulture, out double number);
        bool isTooSmall = number == 0 && text.TrimStart("+-0."u8) is [>= (byte)'1' and <= (byte)'9', ..];
        return isParsed && double.IsFinite(number) && !isTooSmall ? number : null;
    }

    /// <summary>Returns the shortest text that identifies a number, in the notation of Redis 7.2.</summary>
    public static string Format(double number)
    {
        if (double.IsNaN(number))
        {
            return "nan";
        }

        if (double.IsNegative(number))
        {
            return "-" + Format(-number);
        }

        if (double.IsInfinity(number))
        {
            return "inf";
        }

        if (double.IsInteger(number) && number <= MaxPlainInteger)
        {
            return ((long)number).ToString(CultureInfo.InvariantCulture);
        }

        // .NET finds the digits, but has other rules for the exponent.
        string[] parts = number.ToString(CultureInfo.InvariantCulture).Split('E');
        string digits = parts[0].Replace(".", "").TrimStart('0');
        int exponent = parts.Length > 1 ? int.Parse(parts[1], CultureInfo.InvariantCulture) : 0;
        int fractionDigits = parts[0].Split('.').ElementAtOrDefault(1)?.Length ?? 0;
        return Format(digits.TrimEnd('0'), exponent + digits.Length - fractionDigits - 1);
    }

    // The exponent is that of the first digit.
    private static string Format(string digits, int exponent)
    {
        int fractionDigits = digits.Length - 1 - exponent;
        if (fractionDigits is <= 0 and >= -MaxPlainZeros)
        {
            return digits.PadRight(exponent + 1, '0');
        }

        if (fractionDigits > 0 && (fractionDigits <= MaxPlainFractionDigits || Math.Abs(exponent) <= MaxPlainExponent))
        {
            string padded = digits.PadLeft(fractionDigits + 1, '0');
            return padded.Insert(padded.Length - fractionDigits, ".");
        }

        string mantissa = digits.Insert(1, ".").TrimEnd('.');
        return string.Create(CultureInfo.InvariantCulture, $"{mantissa}e{exponent:+0;-0}");
    }

    private static bool TryParseDecimal(ReadOnlySpan<byte> text, out decimal number) =>
        decimal.TryParse(text, FloatStyles, CultureInfo.InvariantCulture, out number);
}
