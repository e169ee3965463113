using System.Buffers;
using System.Text;
using KeraLua;

namespace Diststore.Redis.Scripts;

/// <summary>
/// <c>string.find</c>, <c>match</c>, <c>gmatch</c>, and <c>gsub</c> with a text as the replacement. Scripts call them
/// directly, because a wrapper in Lua would take longer than most searches.
/// </summary>
internal sealed class PatternFunctions
{
    private const int MaxPatternBytes = 64 << 10;

    private static readonly SearchValues<byte> SpecialBytes = SearchValues.Create("^$*+?.([%-"u8);

    private readonly Lua _lua;
    private readonly LuaLimits _limits;
    private readonly LuaFunction _nextMatch; // the interpreter has only the address of this delegate

    public PatternFunctions(Lua lua, LuaLimits limits)
    {
        _lua = lua;
        _limits = limits;
        _nextMatch = limits.Export(NextMatch);
    }

    public void Find() => Find(isPlain: _lua.ToBoolean(4) || !_lua.TextAt(2).ContainsAny(SpecialBytes));

    public void Find(bool isPlain)
    {
        var matcher = new PatternMatcher(_lua.TextAt(1), isPlain ? _lua.TextAt(2) : PatternAt(2), _limits);
        int from = StartIn(matcher.Text);
        if (isPlain ? !matcher.SearchPlain(from) : !matcher.Search(from))
        {
            _lua.PushNil();
            return;
        }

        _lua.PushInteger(matcher.Start + 1);
        _lua.PushInteger(matcher.End);
        PushCaptures(matcher, minCount: 0);
    }

    public void Match()
    {
        var matcher = new PatternMatcher(_lua.TextAt(1), PatternAt(2), _limits);
        if (matcher.Search(StartIn(matcher.Text)))
        {
            PushCaptures(matcher, minCount: 1);
        }
        else
        {
            _lua.PushNil();
        }
    }

    /// <summary>Pushes an iterator. Its upvalues are the text, the pattern and the next position.</summary>
    public void MatchEach()
    {
        _lua.TextAt(1);
        PatternAt(2);
        _lua.PushCopy(1);
        _lua.PushCopy(2);
        _lua.PushInteger(0);
        _lua.PushCClosure(_nextMatch, 3);
    }

    public void Replace()
    {
        var matcher = new PatternMatcher(_lua.TextAt(1), PatternAt(2), _limits);
        ReadOnlySpan<byte> replacement = _lua.TextAt(3);
        long maxCount = _lua.IntegerAt(4, ifNil: long.MaxValue);
        maxCount = matcher.IsAnchored ? Math.Min(maxCount, 1) : maxCount;
        var output = new ArrayBufferWriter<byte>();
        int copied = 0;
        int count = 0;
        for (int from = 0; count < maxCount && matcher.Search(from); from = Math.Max(matcher.End, matcher.Start + 1))
        {
            _limits.Append(output, matcher.Text[copied..matcher.Start]);
            AppendReplacement(output, matcher, replacement);
            copied = matcher.End;
            count++;
        }

        _limits.Append(output, matcher.Text[copied..]);
        _lua.PushBytes(output.WrittenSpan);
        _lua.PushInteger(count);
    }

    private void NextMatch()
    {
        var matcher = new PatternMatcher(_lua.BytesAt(Lua.UpValueIndex(1)), _lua.BytesAt(Lua.UpValueIndex(2)), _limits);
        if (matcher.Search((int)_lua.ToInteger(Lua.UpValueIndex(3)), hasAnchors: false))
        {
            _lua.PushInteger(Math.Max(matcher.End, matcher.Start + 1));
            _lua.Replace(Lua.UpValueIndex(3));
            PushCaptures(matcher, minCount: 1);
        }
    }

    private void PushCaptures(in PatternMatcher matcher, int minCount)
    {
        const int FreeSlots = 16; // Lua guarantees 20
        if (matcher.CaptureCount > FreeSlots && !_lua.CheckStack(matcher.CaptureCount + 1))
        {
            throw new ScriptException("too many captures");
        }

        for (int i = 0; i < Math.Max(minCount, matcher.CaptureCount); i++)
        {
            (int start, int end) = matcher.CaptureAt(i);
            if (end == PatternMatcher.NoEnd)
            {
                _lua.PushInteger(start + 1);
                continue;
            }

            _limits.CheckMemory(end - start);
            _lua.PushBytes(matcher.Text[start..end]);
        }
    }

    // %0 stands for the match, %1 to %9 for its captures, and % before any other byte for that byte.
    private void AppendReplacement(ArrayBufferWriter<byte> output, in PatternMatcher matcher, ReadOnlySpan<byte> rest)
    {
        while (rest.IndexOf((byte)'%') is >= 0 and int at && at < rest.Length - 1)
        {
            _limits.Append(output, rest[..at]);
            _limits.Append(output, PartOf(matcher, rest.Slice(at + 1, 1)));
            rest = rest[(at + 2)..];
        }

        _limits.Append(output, rest);
    }

    private static ReadOnlySpan<byte> PartOf(scoped in PatternMatcher matcher, ReadOnlySpan<byte> escaped)
    {
        if (!char.IsAsciiDigit((char)escaped[0]))
        {
            return escaped;
        }

        (int start, int end) = escaped[0] == '0' ? (matcher.Start, matcher.End) : matcher.CaptureAt(escaped[0] - '1');
        return end == PatternMatcher.NoEnd ? Encoding.ASCII.GetBytes($"{start + 1}") : matcher.Text[start..end];
    }

    // The third argument counts from 1, or from the end if it is negative.
    private int StartIn(ReadOnlySpan<byte> text)
    {
        long position = _lua.IntegerAt(3, ifNil: 1);
        return (int)Math.Clamp(position < 0 ? text.Length + position : position - 1, 0, text.Length);
    }

    private ReadOnlySpan<byte> PatternAt(int index) =>
        _lua.TextAt(index) is { Length: <= MaxPatternBytes } pattern
            ? pattern
            : throw new ScriptException($"a pattern may have at most {MaxPatternBytes} bytes");
}
