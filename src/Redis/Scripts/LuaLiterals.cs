using System.Buffers;

namespace Diststore.Redis.Scripts;

/// <summary>Rewrites strings and numerals, so that Lua 5.4 reads them as Lua 5.1 does.</summary>
internal static class LuaLiterals
{
    private const int HexDigitsPerInteger = 16;

    // Before any other byte, Lua 5.1 drops the backslash. So "\x41" is "x41".
    private static readonly SearchValues<byte> Escapes = SearchValues.Create("abfnrtv\\\"'\r\n0123456789"u8);
    private static readonly SearchValues<byte> HexDigits = SearchValues.Create("0123456789abcdefABCDEF"u8);

    /// <summary>Returns the rewritten source, with the same line numbers. It need not be valid.</summary>
    public static byte[] Rewrite(ReadOnlySpan<byte> source)
    {
        var output = new ArrayBufferWriter<byte>(source.Length + 1);
        var tokens = new LuaTokens(source);
        while (tokens.MoveNext())
        {
            ReadOnlySpan<byte> token = tokens.Current;
            if (token[0] is (byte)'"' or (byte)'\'')
            {
                WriteQuoted(token, output);
                continue;
            }

            // An exponent makes the numeral a float. A space keeps Lua 5.4 from taking the dots for a part of it.
            output.Write(token);
            output.Write(WrapsAround(token) ? "p0"u8 : []);
            output.Write(char.IsAsciiDigit((char)token[0]) && source[tokens.End..].StartsWith(".."u8) ? " "u8 : []);
        }

        return output.WrittenSpan.ToArray();
    }

    private static void WriteQuoted(ReadOnlySpan<byte> rest, ArrayBufferWriter<byte> output)
    {
        while (rest.IndexOf((byte)'\\') is >= 0 and int at && at < rest.Length - 1)
        {
            output.Write(rest[..at]);
            output.Write(Escapes.Contains(rest[at + 1]) ? rest.Slice(at, 2) : rest.Slice(at + 1, 1));
            rest = rest[(at + 2)..];
        }

        output.Write(rest);
    }

    // Returns whether a token is a hexadecimal integer of at least 2^63.
    private static bool WrapsAround(ReadOnlySpan<byte> token)
    {
        if (token is not [(byte)'0', (byte)'x' or (byte)'X', .. var digits] || digits.ContainsAnyExcept(HexDigits))
        {
            return false;
        }

        digits = digits.TrimStart((byte)'0');
        return digits.Length > HexDigitsPerInteger || (digits.Length == HexDigitsPerInteger && digits[0] >= '8');
    }
}
