using System.Buffers;
using System.Globalization;
using KeraLua;

namespace Diststore.Redis.Scripts;

/// <summary>
/// <c>string.format</c> of Lua 5.1, with the results of Redis on Linux and x64. Scripts call it directly, because a
/// loop in Lua takes several times as long. Not thread-safe.
/// </summary>
internal sealed class FormatFunction
{
    private const int MaxFlags = 5;
    private const int MaxDigits = 2; // of a width, and of a precision
    private const int MinBytesCopiedWhole = 100;
    private const long MaxPrintedInteger = 99_999_999_999_999; // as in convert.lua
    private const int MaxKeptOutputBytes = 64 << 10;
    private const double TwoTo63 = 1UL << 63;

    private readonly Lua _lua;
    private readonly LuaLimits _limits;
    private readonly int _nativeFormat; // the index of Lua 5.4's function in the registry
    private ArrayBufferWriter<byte> _output = new();

    public FormatFunction(Lua lua, LuaLimits limits)
    {
        _lua = lua;
        _limits = limits;
        lua.GetGlobal("string");
        lua.GetField(-1, "format");
        _nativeFormat = lua.Ref(LuaRegistry.Index);
        lua.Pop(1);
    }

    public void Format()
    {
        try
        {
            AppendAll(_lua.TextAt(1));
            _lua.PushBytes(_output.WrittenSpan);
        }
        finally
        {
            _output.ResetWrittenCount();
            _output = _output.Capacity > MaxKeptOutputBytes ? new() : _output;
        }
    }

    // The casts of C. If the number does not fit, the processor returns the lowest value.
    private static long ToSigned(double number) => Math.Abs(number) < TwoTo63 ? (long)number : long.MinValue;

    private static long ToUnsigned(double number) =>
        number >= TwoTo63 ? ToSigned(number - TwoTo63) ^ long.MinValue : ToSigned(number);

    private void AppendAll(ReadOnlySpan<byte> rest)
    {
        int arguments = _lua.GetTop();
        int index = 1;
        while (rest.IndexOf((byte)'%') is >= 0 and int at)
        {
            Append(rest[..at]);
            rest = rest[(at + 1)..];
            if (rest.StartsWith((byte)'%'))
            {
                Append("%"u8);
                rest = rest[1..];
                continue;
            }

            index++;
            if (index > arguments)
            {
                throw new ScriptException($"bad argument #{index} to 'format' (no value)");
            }

            var option = new Option(rest);
            AppendValue(option, index);
            rest = rest[(option.Flags.Length + option.AfterFlags.Length)..];
        }

        Append(rest);
    }

    private void AppendValue(in Option option, int index)
    {
        switch (option.Letter)
        {
            case 'd' or 'i' when option.IsPlain:
                AppendInteger(IntegerAt(index, isSigned: true));
                break;
            case 'd' or 'i':
                _lua.PushInteger(IntegerAt(index, isSigned: true));
                AppendNumber(option, allowedFlags: "-+ 0"u8);
                break;
            case 'o' or 'u' or 'x' or 'X':
                _lua.PushInteger(IntegerAt(index, isSigned: false));
                AppendNumber(option, allowedFlags: option.Letter == 'u' ? "-0"u8 : "-#0"u8);
                break;
            case 'e' or 'E' or 'f' or 'g' or 'G':
                _lua.PushNumber(_lua.NumberAt(index));
                AppendNumber(option, allowedFlags: "-+ #0"u8);
                break;
            case 'c':
                AppendCharacter(option, IntegerAt(index, isSigned: true));
                break;
            case 's' when option.IsPlain && IsShortInteger(index):
                AppendInteger(_lua.ToInteger(index));
                break;
            case 's':
                AppendString(option, _lua.TextAt(index));
                break;
            case 'q':
                AppendQuoted(_lua.TextAt(index));
                break;
            default:
                throw new ScriptException($"invalid option '%{option.Letter}' to 'format'");
        }
    }

    private bool IsShortInteger(int index) =>
        _lua.IsInteger(index) && _lua.ToInteger(index) is >= -MaxPrintedInteger and <= MaxPrintedInteger;

    private long IntegerAt(int index, bool isSigned)
    {
        if (_lua.IsInteger(index))
        {
            return _lua.ToInteger(index);
        }

        double number = _lua.NumberAt(index);
        return isSigned ? ToSigned(number) : ToUnsigned(number);
    }

    private void AppendInteger(long value)
    {
        Span<byte> digits = stackalloc byte[20];
        value.TryFormat(digits, out int length, provider: CultureInfo.InvariantCulture);
        Append(digits[..length]);
    }

    // Pops a number, and lets Lua 5.4 write it, because .NET rounds in another way than C. Lua 5.4 refuses the flags
    // that C ignores.
    private void AppendNumber(in Option option, ReadOnlySpan<byte> allowedFlags)
    {
        Span<byte> form = stackalloc byte[1 + MaxFlags + option.AfterFlags.Length];
        form[0] = (byte)'%';
        int length = 1;
        foreach (byte flag in option.Flags)
        {
            if (allowedFlags.Contains(flag))
            {
                form[length] = flag;
                length++;
            }
        }

        option.AfterFlags.CopyTo(form[length..]);
        _lua.RawGetInteger(LuaRegistry.Index, _nativeFormat);
        _lua.PushBytes(form[..(length + option.AfterFlags.Length)]);
        _lua.Rotate(-3, -1);
        _lua.CallForResult(arguments: 2);
        Append(_lua.BytesAt(-1));
        _lua.Pop(1);
    }

    // The output of C ends at a zero, so only the spaces before it remain.
    private void AppendCharacter(in Option option, long code)
    {
        byte character = code is >= int.MinValue and <= int.MaxValue ? (byte)code : (byte)0;
        if (character != 0)
        {
            AppendPadded(option, [character]);
        }
        else if (!option.IsLeftAligned)
        {
            AppendSpaces(option.Width - 1);
        }
    }

    // Lua 5.1 copies a long string itself. It gives any other one to C, which ends it at its first zero.
    private void AppendString(in Option option, ReadOnlySpan<byte> text)
    {
        if (option.Precision is not null || text.Length < MinBytesCopiedWhole)
        {
            text = text[..Math.Min(text.Length, option.Precision ?? int.MaxValue)];
            int zero = text.IndexOf((byte)0);
            text = zero < 0 ? text : text[..zero];
        }

        AppendPadded(option, text);
    }

    private void AppendPadded(in Option option, ReadOnlySpan<byte> text)
    {
        int spaces = option.Width - text.Length;
        AppendSpaces(option.IsLeftAligned ? 0 : spaces);
        Append(text);
        AppendSpaces(option.IsLeftAligned ? spaces : 0);
    }

    private void AppendSpaces(int count)
    {
        if (count > 0)
        {
            Span<byte> spaces = stackalloc byte[count];
            spaces.Fill((byte)' ');
            Append(spaces);
        }
    }

    private void AppendQuoted(ReadOnlySpan<byte> rest)
    {
        Append("\""u8);
        while (rest.IndexOfAny("\"\\\n\r\0"u8) is >= 0 and int at)
        {
            Append(rest[..at]);
            Append("\\"u8);
            Append(
                rest[at] switch
                {
                    (byte)'\r' => "r"u8,
                    0 => "000"u8,
                    _ => rest.Slice(at, 1),
                }
            );
            rest = rest[(at + 1)..];
        }

        Append(rest);
        Append("\""u8);
    }

    private void Append(ReadOnlySpan<byte> bytes) => _limits.Append(_output, bytes);

    // What follows a percent sign: flags, a width, a precision and a letter.
    private readonly ref struct Option
    {
        public Option(ReadOnlySpan<byte> text)
        {
            int end = 0;
            while (end < text.Length && "-+ #0"u8.Contains(text[end]))
            {
                end++;
                if (end > MaxFlags)
                {
                    throw new ScriptException("invalid format (repeated flags)");
                }
            }

            Flags = text[..end];
            Width = ReadDigits(text, ref end);
            if (text[end..].StartsWith((byte)'.'))
            {
                end++;
                Precision = ReadDigits(text, ref end);
            }

            if (end == text.Length)
            {
                throw new ScriptException("invalid option '%' to 'format'");
            }

            AfterFlags = text[Flags.Length..(end + 1)];
        }

        public ReadOnlySpan<byte> Flags { get; }

        public ReadOnlySpan<byte> AfterFlags { get; }

        public int Width { get; }

        public int? Precision { get; }

        public char Letter => (char)AfterFlags[^1];

        public bool IsPlain => Flags.IsEmpty && AfterFlags.Length == 1;

        public bool IsLeftAligned => Flags.Contains((byte)'-');

        private static int ReadDigits(ReadOnlySpan<byte> text, ref int end)
        {
            int number = 0;
            for (int start = end; end < text.Length && char.IsAsciiDigit((char)text[end]); end++)
            {
                if (end - start == MaxDigits)
                {
                    throw new ScriptException("invalid format (width or precision too long)");
                }

                number = 10 * number + text[end] - '0';
            }

            return number;
        }
    }
}
