using Diststore.Core.Model.Commands;

namespace Diststore.Redis.Commands;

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
    public static ReadOnlySpan<byte> PrefixOf(ReadOnlySpan<byte> pattern)
    {
        int end = pattern.IndexOfAny("*?[\\"u8);
        return end < 0 ? pattern : pattern[..end];
    }

    /// <summary>
    /// Returns whether the whole text matches. Only the last <c>*</c> is tried again, so no pattern takes exponential
    /// time. A text of megabytes can still take seconds, so <paramref name="keys"/> counts and limits the work.
    /// </summary>
    public static bool Matches(ReadOnlySpan<byte> pattern, ReadOnlySpan<byte> text, KeySpace? keys = null)
    {
        keys?.CountWork(pattern.Length);
        int patternAt = 0;
        int textAt = 0;
        int patternAfterStar = -1;
        int textAfterStar = 0;
        while (textAt < text.Length)
        {
            if (pattern[patternAt..] is [(byte)'*', ..])
            {
                patternAt++;
                patternAfterStar = patternAt;
                textAfterStar = textAt;
            }
            else if (patternAt < pattern.Length && MatchesOne(pattern, ref patternAt, text[textAt]))
            {
                textAt++;
            }
            else if (patternAfterStar < 0 || patternAfterStar == pattern.Length)
            {
                return patternAfterStar >= 0; // a star at the end takes all the rest
            }
            else
            {
                keys?.CountWork(patternAt - patternAfterStar);

                // The last star takes one more byte.
                textAfterStar++;
                textAt = textAfterStar;
                patternAt = patternAfterStar;
            }
        }

        return !pattern[patternAt..].ContainsAnyExcept((byte)'*');
    }

    // Moves to the next element of the pattern.
    private static bool MatchesOne(ReadOnlySpan<byte> pattern, ref int at, byte next)
    {
        byte first = pattern[at];
        at++;
        if (first == '[')
        {
            return MatchesClass(pattern, ref at, next);
        }

        if (first == '\\' && at < pattern.Length)
        {
            at++;
            return pattern[at - 1] == next;
        }

        return first == '?' || first == next;
    }

    // Moves past the closing bracket. As in Redis, the end of the pattern also closes the class.
    private static bool MatchesClass(ReadOnlySpan<byte> pattern, ref int at, byte next)
    {
        bool isNegated = pattern[at..] is [(byte)'^', ..];
        if (isNegated)
        {
            at++;
        }

        bool isFound = false;
        while (at < pattern.Length && pattern[at] != ']')
        {
            switch (pattern[at..])
            {
                case [(byte)'\\', byte escaped, ..]:
                    isFound |= next == escaped;
                    at += 2;
                    break;
                case [byte from, (byte)'-', byte to, ..]:
                    isFound |= Math.Min(from, to) <= next && next <= Math.Max(from, to);
                    at += 3;
                    break;
                default:
                    isFound |= next == pattern[at];
                    at++;
                    break;
            }
        }

        at = Math.Min(at + 1, pattern.Length);
        return isFound != isNegated;
    }
}
