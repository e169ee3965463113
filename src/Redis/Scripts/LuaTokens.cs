using System.Buffers;

namespace Diststore.Redis.Scripts;

/// <summary>
/// Splits Lua's source into tokens (Lua 5.1 Reference Manual, section 2.1). A word, a string, a comment and up to three
/// dots are one token each, and so is a numeral from its first digit on. Any other byte is a token of its own. An
/// unfinished token ends with the source.
/// </summary>
internal ref struct LuaTokens(ReadOnlySpan<byte> source)
{
    private static readonly SearchValues<byte> WordBytes = SearchValues.Create(
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_"u8
    );

    private static readonly SearchValues<byte> DigitsAndDot = SearchValues.Create("0123456789."u8);

    private readonly ReadOnlySpan<byte> _source = source;

    /// <summary>The current token.</summary>
    public ReadOnlySpan<byte> Current { get; private set; }

    /// <summary>The position after the current token.</summary>
    public int End { get; private set; }

    /// <summary>Moves to the next token. Returns false at the end of the source.</summary>
    public bool MoveNext()
    {
        ReadOnlySpan<byte> rest = _source[End..];
        if (rest.IsEmpty)
        {
            return false;
        }

        Current = rest[..LengthOfToken(rest)];
        End += Current.Length;
        return true;
    }

    private static int LengthOfToken(ReadOnlySpan<byte> text) =>
        text switch
        {
            [(byte)'-', (byte)'-', .. var comment] => 2 + LengthOfComment(comment),
            [(byte)'[', ..] => LengthOfLongBrackets(text) ?? 1,
            [(byte)'"' or (byte)'\'', ..] => LengthOfQuoted(text),
            [(byte)'.', (byte)'.', (byte)'.', ..] => 3,
            [(byte)'.', (byte)'.', ..] => 2,
            [>= (byte)'0' and <= (byte)'9', ..] => LengthOfNumeral(text),
            _ => Math.Max(1, IndexOrLength(text, text.IndexOfAnyExcept(WordBytes))),
        };

    // Digits and dots, the start of an exponent, and the rest of a word.
    private static int LengthOfNumeral(ReadOnlySpan<byte> text)
    {
        int length = IndexOrLength(text, text.IndexOfAnyExcept(DigitsAndDot));
        length += text[length..] is [(byte)'e' or (byte)'E', (byte)'+' or (byte)'-', ..] ? 2 : 0;
        return length + IndexOrLength(text[length..], text[length..].IndexOfAnyExcept(WordBytes));
    }

    private static int LengthOfComment(ReadOnlySpan<byte> text) =>
        LengthOfLongBrackets(text) ?? IndexOrLength(text, text.IndexOfAny("\r\n"u8));

    // Returns null unless the text begins with [[, [=[, [==[ or the like.
    private static int? LengthOfLongBrackets(ReadOnlySpan<byte> text)
    {
        if (!text.StartsWith((byte)'[') || LevelOfBracket(text) is not { } level)
        {
            return null;
        }

        for (int at = level + 2; at < text.Length; at++)
        {
            if (text[at] == ']' && LevelOfBracket(text[at..]) == level)
            {
                return at + level + 2;
            }
        }

        return text.Length;
    }

    // Returns the number of equal signs between the first byte and its repetition; null if something else follows them.
    private static int? LevelOfBracket(ReadOnlySpan<byte> text)
    {
        int level = text[1..].IndexOfAnyExcept((byte)'=');
        return level >= 0 && text[level + 1] == text[0] ? level : null;
    }

    private static int LengthOfQuoted(ReadOnlySpan<byte> text)
    {
        int at = 1;
        while (at < text.Length && text[at] != text[0])
        {
            at += text[at] == '\\' ? 2 : 1;
        }

        return Math.Min(at + 1, text.Length);
    }

    private static int IndexOrLength(ReadOnlySpan<byte> text, int index) => index < 0 ? text.Length : index;
}
