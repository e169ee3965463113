using System.Runtime.CompilerServices;

namespace Diststore.Redis.Scripts;

/// <summary>
/// Searches a text for a pattern of Lua 5.1 (Reference Manual, section 5.4.1), by backtracking. That can take
/// exponential time, and nothing could interrupt Lua's own matcher. This one counts its steps toward the script's time.
/// The methods throw <see cref="ScriptException"/> when they reach a malformed part of the pattern.
/// </summary>
internal ref struct PatternMatcher(ReadOnlySpan<byte> text, ReadOnlySpan<byte> pattern, LuaLimits limits)
{
    /// <summary>The end of a capture that has only a position.</summary>
    public const int NoEnd = -2;

    private const int Open = -1;
    private const int NoMatch = -1;
    private const int MaxCaptures = 32;
    private const int StepsBetweenChecks = 4096;
    private const int MaxNeedleHeadBytes = 64;

    private readonly ReadOnlySpan<byte> _pattern = pattern;
    private Captures _captures;
    private int _steps;

    public ReadOnlySpan<byte> Text { get; } = text;

    /// <summary>The position of the last match, from 0.</summary>
    public int Start { get; private set; }

    /// <summary>The position after the last match.</summary>
    public int End { get; private set; }

    public int CaptureCount { get; private set; }

    public readonly bool IsAnchored => _pattern.StartsWith((byte)'^');

    /// <summary>Returns a capture of the last match. Without captures, the first one is the whole match.</summary>
    public readonly (int Start, int End) CaptureAt(int index)
    {
        if (index >= CaptureCount)
        {
            return index == 0 ? (Start, End) : throw new ScriptException("invalid capture index");
        }

        return _captures[index].End == Open ? throw new ScriptException("unfinished capture") : _captures[index];
    }

    /// <summary>Finds the first match from a position on. Without anchors, a leading ^ stands for itself.</summary>
    public bool Search(int from, bool hasAnchors = true)
    {
        int first = hasAnchors && IsAnchored ? 1 : 0;
        int last = first == 1 ? from : Text.Length;
        for (Start = from; Start <= last; Start++)
        {
            CountSteps(1);
            CaptureCount = 0;
            End = Match(Start, first);
            if (End != NoMatch)
            {
                return true;
            }
        }

        return false;
    }

    /// <summary>Finds the pattern as a plain text.</summary>
    public bool SearchPlain(int from)
    {
        // The search for a long needle could take quadratic time in one step.
        ReadOnlySpan<byte> head = _pattern[..Math.Min(_pattern.Length, MaxNeedleHeadBytes)];
        for (Start = from; Text[Start..].IndexOf(head) is >= 0 and int skipped; Start++)
        {
            Start += skipped;
            End = Start + _pattern.Length;
            CountSteps(skipped + _pattern.Length);
            if (Text[Start..].StartsWith(_pattern))
            {
                return true;
            }
        }

        return false;
    }

    private static bool IsInClass(char next, char name)
    {
        bool? isMember = (name | 0x20) switch
        {
            'a' => char.IsAsciiLetter(next),
            'c' => next is < ' ' or '\x7F',
            'd' => char.IsAsciiDigit(next),
            'l' => char.IsAsciiLetterLower(next),
            'p' => next is > ' ' and < '\x7F' && !char.IsAsciiLetterOrDigit(next),
            's' => next is ' ' or (>= '\t' and <= '\r'),
            'u' => char.IsAsciiLetterUpper(next),
            'w' => char.IsAsciiLetterOrDigit(next),
            'x' => char.IsAsciiHexDigit(next),
            'z' => next == 0,
            _ => null,
        };
        return isMember is null ? next == name : isMember == char.IsAsciiLetterLower(name);
    }

    // An item is a byte, a dot, a class such as %a, or a set in brackets.
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static bool Accepts(ReadOnlySpan<byte> item, byte next) =>
        item.Length switch
        {
            1 => item[0] == next || item[0] == '.',
            2 => IsInClass((char)next, (char)item[1]),
            _ => item[1] == '^' ? !IsInSet(item[2..^1], next) : IsInSet(item[1..^1], next),
        };

    private static bool IsInSet(ReadOnlySpan<byte> set, byte next)
    {
        while (!set.IsEmpty)
        {
            (bool isMember, int length) = set switch
            {
                [(byte)'%', byte name, ..] => (IsInClass((char)next, (char)name), 2),
                [byte low, (byte)'-', byte high, ..] => (low <= next && next <= high, 3),
                _ => (set[0] == next, 1),
            };
            if (isMember)
            {
                return true;
            }

            set = set[length..];
        }

        return false;
    }

    private readonly ReadOnlySpan<byte> ItemAt(int index)
    {
        ReadOnlySpan<byte> rest = _pattern[index..];
        if (rest[0] == '%')
        {
            return rest.Length > 1 ? rest[..2] : throw new ScriptException("malformed pattern (ends with '%')");
        }

        if (rest[0] != '[')
        {
            return rest[..1];
        }

        // The first byte of a set can be ].
        int first = rest is [_, (byte)'^', ..] ? 2 : 1;
        for (int at = first; at < rest.Length; at += rest[at] == '%' ? 2 : 1)
        {
            if (rest[at] == ']' && at > first)
            {
                return rest[..(at + 1)];
            }
        }

        throw new ScriptException("malformed pattern (missing ']')");
    }

    private void CountSteps(int steps)
    {
        _steps += steps;
        if (_steps >= StepsBetweenChecks)
        {
            _steps = 0;
            limits.ThrowIfStopped();
        }
    }

    private bool IsAt(int at, ReadOnlySpan<byte> item)
    {
        CountSteps(item.Length);
        return at < Text.Length && Accepts(item, Text[at]);
    }

    // Matches the pattern from an index on, at a position of the text. Returns the position after the match.
    private int Match(int at, int index)
    {
        while (at != NoMatch && index < _pattern.Length)
        {
            switch (_pattern[index..])
            {
                case [(byte)'(', (byte)')', ..]:
                    return MatchCapture(at, index + 2, NoEnd);
                case [(byte)'(', ..]:
                    return MatchCapture(at, index + 1, Open);
                case [(byte)')', ..]:
                    return MatchEndOfCapture(at, index + 1);
                case [(byte)'$']:
                    return at == Text.Length ? at : NoMatch;
                case [(byte)'%', (byte)'b', .. var pair]:
                    at =
                        pair.Length >= 2
                            ? SkipPair(at, pair[0], pair[1])
                            : throw new ScriptException("unbalanced pattern");
                    index += 4;
                    continue;
                case [(byte)'%', (byte)'f', .. var rest]:
                    ReadOnlySpan<byte> set = rest is [(byte)'[', ..]
                        ? ItemAt(index + 2)
                        : throw new ScriptException("missing '[' after '%f' in pattern");
                    CountSteps(set.Length);
                    at = !Accepts(set, ByteAt(at - 1)) && Accepts(set, ByteAt(at)) ? at : NoMatch;
                    index += 2 + set.Length;
                    continue;
                case [(byte)'%', >= (byte)'0' and <= (byte)'9' and var digit, ..]:
                    at = SkipCapture(at, digit - '1');
                    index += 2;
                    continue;
            }

            ReadOnlySpan<byte> item = ItemAt(index);
            index += item.Length;
            if (_pattern[index..] is [((byte)'*' or (byte)'+' or (byte)'?' or (byte)'-') and var repetition, ..])
            {
                return MatchRepeated(at, index + 1, item, (char)repetition);
            }

            at = IsAt(at, item) ? at + 1 : NoMatch;
        }

        return at;
    }

    private int MatchRest(int at, int index)
    {
        CountSteps(1);
        return RuntimeHelpers.TryEnsureSufficientExecutionStack()
            ? Match(at, index)
            : throw new ScriptException("pattern too complex");
    }

    // The repetition - tries the shortest run first, and the others the longest.
    private int MatchRepeated(int at, int index, ReadOnlySpan<byte> item, char repetition)
    {
        int end = NoMatch;
        if (repetition == '-')
        {
            end = MatchRest(at, index);
            for (; end == NoMatch && IsAt(at, item); at++)
            {
                end = MatchRest(at + 1, index);
            }

            return end;
        }

        int longest = at;
        int limit = repetition == '?' ? at + 1 : Text.Length;
        while (longest < limit && IsAt(longest, item))
        {
            longest++;
        }

        CountSteps(item.Length);
        int shortest = repetition == '+' ? at + 1 : at;
        for (int rest = longest; end == NoMatch && rest >= shortest; rest--)
        {
            end = MatchRest(rest, index);
        }

        return end;
    }

    private int MatchCapture(int at, int index, int captureEnd)
    {
        int number = CaptureCount < MaxCaptures ? CaptureCount : throw new ScriptException("too many captures");
        _captures[number] = (at, captureEnd);
        CaptureCount = number + 1;
        int end = MatchRest(at, index);
        CaptureCount = end == NoMatch ? number : CaptureCount;
        return end;
    }

    private int MatchEndOfCapture(int at, int index)
    {
        for (int number = CaptureCount - 1; number >= 0; number--)
        {
            if (_captures[number].End == Open)
            {
                _captures[number].End = at;
                int end = MatchRest(at, index);
                _captures[number].End = end == NoMatch ? Open : at;
                return end;
            }
        }

        throw new ScriptException("invalid pattern capture");
    }

    private int SkipCapture(int at, int number)
    {
        if (number < 0 || number >= CaptureCount || _captures[number].End == Open)
        {
            throw new ScriptException("invalid capture index");
        }

        (int start, int end) = _captures[number];
        CountSteps(1 + Math.Max(0, end - start));
        return end != NoEnd && Text[at..].StartsWith(Text[start..end]) ? at + end - start : NoMatch;
    }

    private int SkipPair(int at, byte opening, byte closing)
    {
        int depth = Text[at..].StartsWith(opening) ? 1 : 0;
        for (int next = at + 1; depth > 0 && next < Text.Length; next++)
        {
            CountSteps(1);
            if (Text[next] == closing)
            {
                depth--;
            }
            else if (Text[next] == opening)
            {
                depth++;
            }

            if (depth == 0)
            {
                return next + 1;
            }
        }

        return NoMatch;
    }

    // Both ends of the text count as a zero.
    private readonly byte ByteAt(int at) => at >= 0 && at < Text.Length ? Text[at] : (byte)0;

    [InlineArray(MaxCaptures)]
    private struct Captures
    {
        private (int Start, int End) _first;
    }
}
