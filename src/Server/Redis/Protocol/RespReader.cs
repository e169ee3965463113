using System.Buffers;
using System.Globalization;
using Diststore.Core.Model.Entries;
using Diststore.Server.Redis.Commands;

namespace Diststore.Server.Redis.Protocol;

/// <summary>A command as a client sent it.</summary>
/// <param name="Arguments">The name and the arguments; empty if there is an error.</param>
/// <param name="SizeBytes">The approximate memory of the arguments.</param>
/// <param name="Error">Why it was not read, as the text of the reply.</param>
/// <param name="ErrorCloses">
/// Whether an error ends the connection: the command is inline, or the rest cannot be read.
/// </param>
/// <param name="SkippedName">The name of a command that was skipped, in upper case, if it was read.</param>
internal readonly record struct RespRequest(
    byte[][] Arguments,
    int SizeBytes,
    string? Error = null,
    bool ErrorCloses = false,
    string? SkippedName = null
);

/// <summary>
/// Reads commands from pieces of any size: arrays of bulk strings, and inline commands. It reads each byte once, and
/// its memory grows with the bytes that have arrived, not with the announced ones. A command that is too large is
/// skipped. Not thread-safe.
/// </summary>
/// <param name="maxValueBytes">The maximum length of a value.</param>
/// <param name="tryHold">Returns whether the current command may have so many bytes.</param>
internal sealed class RespReader(int maxValueBytes, Func<int, bool> tryHold)
{
    /// <summary>
    /// The maximum length of an inline command, and of any command before the client has authenticated, in bytes.
    /// </summary>
    public const int MaxLineBytes = 16 * 1024;

    private const int FirstValueBytes = 16 * 1024;
    private const int FirstArguments = 16;

    // For the name, keys and options beside a value of the largest size.
    private readonly int _maxBytes = Math.Max(maxValueBytes, Command.MaxBytes) + (64 * 1024);

    private ArrayBufferWriter<byte>? _line; // the beginning of a line that has not ended
    private byte[][] _arguments = [];
    private int _announced; // arguments of the current command; 0 between commands
    private int _count; // complete arguments
    private int _length; // of the current argument
    private long _left; // bytes of the current argument and its line end; 0 before its header
    private string? _error; // set while the command is skipped
    private string? _skippedName;

    /// <summary>Whether the client has authenticated, or need not.</summary>
    public bool IsTrusted { get; set; }

    /// <summary>The memory of the incomplete command, in bytes.</summary>
    public int HeldBytes { get; private set; }

    /// <summary>Reads up to the end of the next command. Returns null if the input ends before. Never throws.</summary>
    public RespRequest? Read(ref ReadOnlySpan<byte> input)
    {
        while (!input.IsEmpty)
        {
            if ((_left > 0 ? ReadArgument(ref input) : ReadLine(ref input)) is { } request)
            {
                (_arguments, _announced, _count, _error, HeldBytes) = ([], 0, 0, null, 0);
                _skippedName = null;
                return request;
            }
        }

        return null;
    }

    private static RespRequest Broken(string problem) =>
        new([], 0, $"ERR Protocol error: {problem}", ErrorCloses: true);

    private RespRequest? ReadLine(ref ReadOnlySpan<byte> input)
    {
        int end = input.IndexOf((byte)'\n');
        ReadOnlySpan<byte> line = end < 0 ? input : input[..end];
        input = end < 0 ? [] : input[(end + 1)..];
        if (line.Length + (_line?.WrittenCount ?? 0) > MaxLineBytes)
        {
            return Broken("too big inline request");
        }

        if (end < 0 || _line is not null)
        {
            (_line ??= new()).Write(line);
            if (end < 0)
            {
                return null;
            }

            line = _line.WrittenSpan;
            _line = null;
        }

        line = line.EndsWith("\r"u8) ? line[..^1] : line;
        return _announced > 0 ? BeginArgument(line)
            : line.StartsWith("*"u8) ? BeginCommand(line[1..])
            : ReadInline(line);
    }

    private RespRequest? BeginCommand(ReadOnlySpan<byte> digits)
    {
        if (!Numbers.TryParse(digits, out long count) || count > int.MaxValue)
        {
            return Broken("invalid multibulk length");
        }

        _announced = (int)Math.Max(count, 0); // Redis ignores an empty command
        _arguments = new byte[Math.Min(_announced, FirstArguments)][];
        return null;
    }

    private RespRequest? BeginArgument(ReadOnlySpan<byte> line)
    {
        if (!line.StartsWith("$"u8) || !Numbers.TryParse(line[1..], out long length) || length is < 0 or > int.MaxValue)
        {
            return Broken(
                line.StartsWith("$"u8)
                    ? "invalid bulk length"
                    : $"expected '$', got '{(line.IsEmpty ? ' ' : (char)line[0])}'"
            );
        }

        (_length, _left) = ((int)length, length + 2);
        long total = HeldBytes + Command.ArgumentOverheadBytes + length;
        if (!IsTrusted && total > MaxLineBytes)
        {
            return Broken("unauthenticated bulk length");
        }

        if (total > _maxBytes || length > Math.Max(maxValueBytes, Command.MaxBytes))
        {
            Skip(
                $"ERR the command is too large: a value may have {maxValueBytes} bytes (Limits:MaxValueBytes), and all arguments about {_maxBytes}"
            );
        }

        if (TryGrow(Command.ArgumentOverheadBytes + Math.Min(_length, FirstValueBytes)))
        {
            Array.Resize(
                ref _arguments,
                _count < _arguments.Length ? _arguments.Length : Math.Min(_announced, 2 * _count)
            );
            _arguments[_count] = new byte[Math.Min(_length, FirstValueBytes)];
        }

        return null;
    }

    private RespRequest? ReadArgument(ref ReadOnlySpan<byte> input)
    {
        int taken = (int)Math.Min(_left, input.Length);
        long filled = _length + 2L - _left;
        if (_error is null && filled < _length)
        {
            ReadOnlySpan<byte> piece = input[..(int)Math.Min(taken, _length - filled)];
            int capacity = _arguments[_count].Length,
                needed = (int)filled + piece.Length;
            int next = needed <= capacity ? capacity : (int)Math.Min(_length, Math.Max(needed, 4L * capacity));
            if (next == capacity || TryGrow(next - capacity))
            {
                Array.Resize(ref _arguments[_count], next);
                piece.CopyTo(_arguments[_count].AsSpan((int)filled));
            }
        }

        input = input[taken..];
        _left -= taken;

        // A command that was skipped for lack of memory may be WATCH or MULTI, without which the next ones must not
        // run.
        return _left == 0 && ++_count == _announced
            ? new RespRequest(_arguments, HeldBytes, _error, ErrorCloses: _error == Errors.NoMemory, _skippedName)
            : null;
    }

    private bool TryGrow(int bytes)
    {
        if (_error is null && !tryHold(HeldBytes + bytes))
        {
            Skip(Errors.NoMemory);
        }

        HeldBytes += _error is null ? bytes : 0;
        return _error is null;
    }

    private void Skip(string error)
    {
        if (_error is null)
        {
            _error = error;
            _skippedName = _count > 0 ? Call.Option(_arguments[0]) : null;
            _arguments = [];
            HeldBytes = 0;
        }
    }

    // Words with spaces between them. In double quotes, a backslash escapes as in C; in single quotes, it escapes only
    // the quote.
    private static RespRequest? ReadInline(ReadOnlySpan<byte> line)
    {
        var words = new List<byte[]>();
        var word = new List<byte>();
        while (!(line = line.TrimStart(" \t\r"u8)).IsEmpty)
        {
            byte quote = 0;
            for (; !line.IsEmpty && (quote != 0 || line[0] is not ((byte)' ' or (byte)'\t')); line = line[1..])
            {
                if (quote == 0 ? line[0] is (byte)'"' or (byte)'\'' : line[0] == quote)
                {
                    quote = quote == 0 ? line[0] : (byte)0;
                }
                else
                {
                    bool isEscape =
                        line is [(byte)'\\', byte next, ..] && (quote == '"' || (quote != 0 && next == quote));
                    word.Add(isEscape ? Unescape(ref line) : line[0]);
                }
            }

            if (quote != 0)
            {
                return Broken("unbalanced quotes in request");
            }

            words.Add([.. word]);
            word.Clear();
        }

        return words.Count == 0
            ? null
            : new RespRequest(
                [.. words],
                words.Sum(static one => Command.ArgumentOverheadBytes + one.Length),
                ErrorCloses: true
            );
    }

    // Leaves the line at the last byte of the escape.
    private static byte Unescape(ref ReadOnlySpan<byte> line)
    {
        if (
            line is [_, (byte)'x', _, _, ..]
            && byte.TryParse(line[2..4], NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture, out byte hex)
        )
        {
            line = line[3..];
            return hex;
        }

        line = line[1..];
        return "nrtba"u8.IndexOf(line[0]) is >= 0 and int index ? "\n\r\t\b\a"u8[index] : line[0];
    }
}
