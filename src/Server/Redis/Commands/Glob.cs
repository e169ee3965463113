namespace Diststore.Server.Redis.Commands;

/// <summary>
/// The patterns of Redis: <c>*</c>, <c>?</c>, <c>[a-c]</c>, <c>[^a]</c>, and <c>\</c> before a special character.
/// </summary>
internal static class Glob
{
    /// <summary>
    /// The maximum length of a pattern, in bytes. A match takes at most so many steps for each byte of the text.
    /// </summary>
    public const int MaxBytes = 256;

    /// <summary>Returns the error for a pattern that is too long, or null.</summary>
    public static string? Check(byte[] pattern) =>
        pattern.Length > MaxBytes ? $"ERR a pattern may have at most {MaxBytes} bytes" : null;

    /// <summary>Returns the bytes with which every match begins.</summary>
    public static ReadOnlySpan<byte> PrefixOf(ReadOnlySpan<byte> pattern) =>
        pattern.IndexOfAny("*?[\\"u8) is >= 0 and int end ? pattern[..end] : pattern;

    /// <summary>
    /// Returns whether the whole text matches. Only the last <c>*</c> is tried again, so no pattern takes exponential
    /// time.
    /// </summary>
    public static bool Matches(ReadOnlySpan<byte> pattern, ReadOnlySpan<byte> text)
    {
        int at = 0,
            index = 0;
        (int At, int Index) star = (-1, 0);
        while (index < text.Length)
        {
            if (at < pattern.Length && pattern[at] == '*')
            {
                star = (++at, index);
            }
            else if (at < pattern.Length && MatchesOne(pattern, ref at, text[index]))
            {
                index++;
            }
            else if (star.At < 0)
            {
                return false;
            }
            else
            {
                (at, index) = (star.At, ++star.Index);
            }
        }

        return !pattern[at..].ContainsAnyExcept((byte)'*');
    }

    // Moves to the next element of the pattern.
    private static bool MatchesOne(ReadOnlySpan<byte> pattern, ref int at, byte next)
    {
        byte first = pattern[at++];
        if (first != '[')
        {
            return first == '?' || (first == '\\' && at < pattern.Length ? pattern[at++] : first) == next;
        }

        bool isNegated = at < pattern.Length && pattern[at] == '^',
            isFound = false;
        for (at += isNegated ? 1 : 0; at < pattern.Length && pattern[at] != ']'; at++)
        {
            (byte from, byte to, int skipped) = pattern[at..] switch
            {
                [(byte)'\\', byte escaped, ..] => (escaped, escaped, 1),
                [byte low, (byte)'-', byte high, ..] => (Math.Min(low, high), Math.Max(low, high), 2),
                _ => (pattern[at], pattern[at], 0),
            };
            isFound |= from <= next && next <= to;
            at += skipped;
        }

        at = Math.Min(at + 1, pattern.Length);
        return isFound != isNegated;
    }
}
