using System.Buffers;
using System.Text;

namespace Diststore.Redis.Scripts;

/// <summary>
/// Makes operators compute as in Lua 5.1. Lua calls no metamethod for two numbers, so this pass puts a string, a
/// <em>mark</em>, next to them. <c>operators.lua</c> has the metamethods of the marks.
/// </summary>
/// <remarks>
/// <c>a * b</c> becomes <c>a * OPERAND ^ b</c>, and likewise <c>a % b</c> and <c>-b</c>. <c>a .. b</c> becomes
/// <c>a + TEXT .. b + TEXT</c>. Lua's precedence gives each mark exactly one operand, so the pass needs no parser, and
/// a chain of operators gets no deeper. Each mark costs a call. So a quoted string gets none, and neither does the sign
/// of a constant such as -1.
/// </remarks>
internal static class OperatorMarks
{
    // What the last token has ended.
    private enum Ended
    {
        NoValue,
        Literal, // a parenthesis after it begins the next statement
        Callable,
    }

    /// <summary>Returns the source with the marks, and with the same line numbers. It need not be valid.</summary>
    public static byte[] Insert(ReadOnlySpan<byte> source)
    {
        var output = new ArrayBufferWriter<byte>();
        var outerLevels = new Stack<Level>();
        Level level = default;
        var tokens = new LuaTokens(source);
        int copied = 0; // through the last token that is neither a space nor a comment
        string previous = "";
        bool isQuotedOperand = false; // true if the last token is a string, and a whole operand
        while (tokens.MoveNext())
        {
            ReadOnlySpan<byte> token = tokens.Current;
            if (token[0] <= ' ' || token.StartsWith("--"u8))
            {
                continue;
            }

            string text = Encoding.Latin1.GetString(token);
            if (text == ".." || (level.IsInConcatenation && EndsOperand(text, level.Ended)))
            {
                MarkText();
                level.IsInConcatenation = text == "..";
            }

            output.Write(source[copied..tokens.End]);
            copied = tokens.End;
            isQuotedOperand = text[0] is '\'' or '"' && previous is ".." or "(" or "," or "=" or "return";
            previous = text;
            bool isSign = text == "-" && level.Ended == Ended.NoValue;
            if (text is "*" or "%" || (isSign && source[copied..] is not [>= (byte)'1' and <= (byte)'9', ..]))
            {
                output.Write(@"'\0operand'^"u8);
            }

            if (text is ")" or "]" or "}" or "end")
            {
                outerLevels.TryPop(out level);
                continue;
            }

            level.Ended = EndedBy(text, level.Ended);
            if (text is "(" or "[" or "{" or "function" or "do" or "if")
            {
                outerLevels.Push(level);
                level = default;
            }
        }

        if (level.IsInConcatenation)
        {
            MarkText();
        }

        output.Write(source[copied..]);
        return output.WrittenSpan.ToArray();

        void MarkText() => output.Write(level.Ended == Ended.NoValue || isQuotedOperand ? [] : @"+'\0text'"u8);
    }

    // Returns whether a token follows an operand of "..", and is not a part of it.
    private static bool EndsOperand(string token, Ended before) =>
        before switch
        {
            Ended.NoValue => false,
            Ended.Literal when token == "(" => true,
            _ => !"+-*/%^.:[({'\"".Contains(token[0]),
        };

    // A bracket or a function stands for all that it encloses. Other keywords count as names if no operand follows.
    private static Ended EndedBy(string token, Ended before) =>
        token switch
        {
            "and" or "or" or "not" or "return" or "elseif" or "while" or "until" or "in" => Ended.NoValue,
            "..." or "function" or [>= '0' and <= '9', ..] => Ended.Literal,
            ['\'' or '"' or '[' or '{', ..] => before == Ended.NoValue ? Ended.Literal : before,
            ['(' or '_' or (>= 'a' and <= 'z') or (>= 'A' and <= 'Z'), ..] => Ended.Callable,
            _ => Ended.NoValue,
        };

    // The state within one pair of brackets, or one block.
    private record struct Level(Ended Ended, bool IsInConcatenation);
}
