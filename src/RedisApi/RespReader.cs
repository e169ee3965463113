using System.Buffers;
using System.Globalization;
using Diststore.Core.Model.Commands;
using Diststore.Redis.Commands;
using Diststore.Redis.Resp;
using Diststore.RedisApi.Cluster;
using Diststore.RedisApi.Handlers;
using Diststore.RedisApi.Sessions;

namespace Diststore.RedisApi;

/// <summary>
/// Reads commands from pieces of input of any size. A command is an array of bulk strings ("*2", then "$3" and "GET"
/// and so on, each on a line), or an inline command: one line of words. The reader looks at each byte at most twice,
/// and its memory grows with the bytes that have arrived, not with the announced lengths. A command that is too large
/// is skipped: its bytes are consumed and dropped, and the command is returned as an error. Not thread-safe.
/// </summary>
/// <param name="maxValueBytes">The maximum length of a value.</param>
/// <param name="tryReserveTotal">
/// Reserves memory for the current command, given the command's total size so far. Returns false at the memory limit.
/// </param>
internal sealed class RespReader(int maxValueBytes, Func<int, bool> tryReserveTotal)
{
    /// <summary>
    /// The maximum length of an inline command, and of any command before the client has authenticated, in bytes.
    /// </summary>
    public const int MaxLineBytes = 16 * 1024;

    private const int InitialArgumentBytes = 16 * 1024;
    private const int InitialArgumentCount = 16;
    private const int LineEndBytes = 2;
    private const char NoQuote = '\0';

    // A command with a value of the largest size needs room for its name, keys and options too.
    private const int MaxCommandBytes = Command.MaxLargeBytes + (64 * 1024);

    private readonly int _maxArgumentBytes = Math.Max(maxValueBytes, Command.MaxBytes);

    private ArrayBufferWriter<byte>? _partialLine; // the beginning of a line whose end has not arrived
    private byte[][] _arguments = [];
    private int _announcedArguments; // of the current command; 0 between commands
    private int _completeArguments;
    private int _argumentLength; // of the current argument
    private long _argumentBytesToCome; // of the current argument, with its line end; 0 before its "$" line
    private Failure? _skipFailure; // the reason why the current command is skipped; null if it is not
    private CommandSpec? _skipped; // the spec of the skipped command; null if its name was not complete

    /// <summary>True if the client has authenticated, or needs no access token.</summary>
    public bool IsAuthenticated { get; set; }

    /// <summary>The memory of the incomplete command, in bytes.</summary>
    public int HeldBytes { get; private set; }

    /// <summary>True if a command has begun to arrive.</summary>
    public bool IsInCommand => _announcedArguments > 0 || _partialLine is not null;

    private bool IsSkipping => _skipFailure is not null;

    private static ReadOnlySpan<byte> Blanks => " \t\r"u8;

    /// <summary>Reads up to the end of the next command. Returns null if the input ends first. Never throws.</summary>
    public RespRequest? Read(ref ReadOnlySpan<byte> input)
    {
        if (!IsInCommand && IsAuthenticated && TryReadShortCommand(ref input, out RespRequest whole))
        {
            return whole;
        }

        while (!input.IsEmpty)
        {
            RespRequest? request = _argumentBytesToCome > 0 ? ReadArgument(ref input) : ReadLine(ref input);
            if (request is not null)
            {
                ResetCommand();
                return request;
            }
        }

        return null;
    }

    private static RespRequest ProtocolError(string problem) =>
        new(Arguments: [], SizeBytes: 0, $"ERR Protocol error: {problem}", ClosesIfRefused: true);

    // Reads a line such as "$12". Returns false unless it is complete, and has one to three digits.
    private static bool TryReadShortLength(ref ReadOnlySpan<byte> input, char type, out int length)
    {
        const int MaxDigits = 3;
        length = 0;
        if (input.Length < 2 || input[0] != type || input[1] == '0')
        {
            return false;
        }

        int end = 1;
        while (end <= MaxDigits && end < input.Length && char.IsAsciiDigit((char)input[end]))
        {
            length = (10 * length) + (input[end] - '0');
            end++;
        }

        if (end == 1 || !input[end..].StartsWith("\r\n"u8))
        {
            return false;
        }

        input = input[(end + LineEndBytes)..];
        return true;
    }

    // A shortcut for the usual command, which is short and has arrived as a whole. It needs no state, and one
    // reservation. If it returns false, it has consumed nothing.
    private bool TryReadShortCommand(ref ReadOnlySpan<byte> input, out RespRequest request)
    {
        request = default;
        ReadOnlySpan<byte> rest = input;
        if (!TryReadShortLength(ref rest, '*', out int count) || count > InitialArgumentCount)
        {
            return false;
        }

        var arguments = new byte[count][];
        int bytes = 0;
        for (int i = 0; i < count; i++)
        {
            if (!TryReadShortLength(ref rest, '$', out int length) || length + LineEndBytes > rest.Length)
            {
                return false;
            }

            arguments[i] = rest[..length].ToArray();
            bytes += Command.ArgumentOverheadBytes + length;
            rest = rest[(length + LineEndBytes)..];
        }

        if (!tryReserveTotal(bytes))
        {
            return false;
        }

        request = new RespRequest(arguments, bytes);
        input = rest;
        return true;
    }

    private void ResetCommand()
    {
        _arguments = [];
        _announcedArguments = 0;
        _completeArguments = 0;
        _skipFailure = null;
        _skipped = null;
        HeldBytes = 0;
    }

    // Reads a line: the header of a command, the header of an argument, or an inline command. Returns a request for a
    // complete command or a protocol error, and null if more input is needed. The results of BeginCommand,
    // BeginArgument and ReadInline mean the same.
    private RespRequest? ReadLine(ref ReadOnlySpan<byte> input)
    {
        int end = input.IndexOf((byte)'\n');
        bool isComplete = end >= 0;
        ReadOnlySpan<byte> line = isComplete ? input[..end] : input;
        input = isComplete ? input[(end + 1)..] : [];
        int earlierBytes = _partialLine?.WrittenCount ?? 0;
        if (earlierBytes + line.Length > MaxLineBytes)
        {
            return ProtocolError("too big inline request");
        }

        if (!isComplete)
        {
            _partialLine ??= new ArrayBufferWriter<byte>();
            _partialLine.Write(line);
            return null;
        }

        if (_partialLine is not null)
        {
            _partialLine.Write(line);
            line = _partialLine.WrittenSpan;
            _partialLine = null;
        }

        if (line.EndsWith("\r"u8))
        {
            line = line[..^1];
        }

        if (_announcedArguments > 0)
        {
            return BeginArgument(line);
        }

        return line.StartsWith("*"u8) ? BeginCommand(line[1..]) : ReadInline(line);
    }

    private RespRequest? BeginCommand(ReadOnlySpan<byte> digits)
    {
        if (!Numbers.TryParse(digits, out long count) || count > int.MaxValue)
        {
            return ProtocolError("invalid multibulk length");
        }

        _announcedArguments = (int)Math.Max(count, 0); // Redis ignores an empty command
        _arguments = new byte[Math.Min(_announcedArguments, InitialArgumentCount)][];
        return null;
    }

    private RespRequest? BeginArgument(ReadOnlySpan<byte> line)
    {
        if (!line.StartsWith("$"u8))
        {
            char found = line.IsEmpty ? ' ' : (char)line[0];
            return ProtocolError($"expected '$', got '{found}'");
        }

        if (!Numbers.TryParse(line[1..], out long length) || length < 0 || length > int.MaxValue)
        {
            return ProtocolError("invalid bulk length");
        }

        _argumentLength = (int)length;
        _argumentBytesToCome = length + LineEndBytes;
        long commandBytes = HeldBytes + Command.ArgumentOverheadBytes + length;
        if (!IsAuthenticated && commandBytes > MaxLineBytes)
        {
            return ProtocolError("unauthenticated bulk length");
        }

        // A skipped command must still be read to its end, so there is no return here. After Skip, TryReserveOrSkip
        // reserves nothing.
        if (commandBytes > MaxCommandBytes || length > _maxArgumentBytes)
        {
            Skip(
                new Failure(
                    $"ERR the command is too large: one argument has {length} bytes, "
                        + $"and a value may have {maxValueBytes} (Limits:MaxValueBytes); "
                        + $"all arguments up to it take {commandBytes} bytes, and may take {MaxCommandBytes}"
                )
            );
        }

        int initialBytes = Math.Min(_argumentLength, InitialArgumentBytes);
        if (TryReserveOrSkip(Command.ArgumentOverheadBytes + initialBytes))
        {
            if (_completeArguments >= _arguments.Length)
            {
                Array.Resize(ref _arguments, Math.Min(_announcedArguments, 2 * _completeArguments));
            }

            _arguments[_completeArguments] = new byte[initialBytes];
        }

        return null;
    }

    private RespRequest? ReadArgument(ref ReadOnlySpan<byte> input)
    {
        int taken = (int)Math.Min(_argumentBytesToCome, input.Length);
        long received = (long)_argumentLength + LineEndBytes - _argumentBytesToCome;
        if (!IsSkipping && received < _argumentLength)
        {
            int takenWithoutLineEnd = (int)Math.Min(taken, _argumentLength - received);
            AppendToArgument(input[..takenWithoutLineEnd], offset: (int)received);
        }

        input = input[taken..];
        _argumentBytesToCome -= taken;
        if (_argumentBytesToCome > 0)
        {
            return null;
        }

        _completeArguments++;
        if (_completeArguments != _announcedArguments)
        {
            return null;
        }

        // A command that was skipped for lack of memory may be WATCH or MULTI. The next commands must not run without
        // their WATCH or MULTI, so a lack of memory closes the connection.
        bool lacksMemory = _skipFailure is { IsClusterFailure: true };
        return new RespRequest(
            _arguments,
            HeldBytes,
            _skipFailure?.Text,
            ClosesIfRefused: lacksMemory,
            lacksMemory ? _skipped : null
        );
    }

    // A full buffer grows to at least four times its size, but never beyond the length of the argument.
    private void AppendToArgument(ReadOnlySpan<byte> piece, int offset)
    {
        int capacity = _arguments[_completeArguments].Length;
        int needed = offset + piece.Length;
        if (needed > capacity)
        {
            int newCapacity = (int)Math.Min(_argumentLength, Math.Max(needed, 4L * capacity));
            if (!TryReserveOrSkip(newCapacity - capacity))
            {
                return;
            }

            Array.Resize(ref _arguments[_completeArguments], newCapacity);
        }

        piece.CopyTo(_arguments[_completeArguments].AsSpan(offset));
    }

    // Reserves more memory for the current command. At the memory limit, the command is skipped.
    private bool TryReserveOrSkip(int bytes)
    {
        if (IsSkipping)
        {
            return false;
        }

        if (!tryReserveTotal(HeldBytes + bytes))
        {
            Skip(Failure.NoMemory);
            return false;
        }

        HeldBytes += bytes;
        return true;
    }

    private void Skip(Failure failure)
    {
        if (IsSkipping)
        {
            return;
        }

        _skipFailure = failure;
        _skipped = _completeArguments > 0 ? SessionCommands.Table.Find(_arguments[.._completeArguments]) : null;
        _arguments = [];
        HeldBytes = 0;
    }

    private static RespRequest? ReadInline(ReadOnlySpan<byte> line)
    {
        var words = new List<byte[]>();
        var word = new List<byte>();
        line = line.TrimStart(Blanks);
        while (!line.IsEmpty)
        {
            if (!TryReadWord(ref line, word))
            {
                return ProtocolError("unbalanced quotes in request");
            }

            words.Add([.. word]);
            word.Clear();
            line = line.TrimStart(Blanks);
        }

        if (words.Count == 0)
        {
            return null;
        }

        int sizeBytes = words.Sum(static argument => Command.ArgumentOverheadBytes + argument.Length);
        return new RespRequest([.. words], sizeBytes, ClosesIfRefused: true);
    }

    // Moves one word from the line to the list, without its quotes. Returns false if a quote is not closed.
    private static bool TryReadWord(ref ReadOnlySpan<byte> line, List<byte> word)
    {
        char openQuote = NoQuote;
        while (!line.IsEmpty)
        {
            char current = (char)line[0];
            bool isQuoted = openQuote != NoQuote;
            if (!isQuoted && current is ' ' or '\t')
            {
                break;
            }

            if (!isQuoted && current is '"' or '\'')
            {
                openQuote = current;
            }
            else if (isQuoted && current == openQuote)
            {
                openQuote = NoQuote;
            }
            else if (isQuoted && BeginsWithEscape(line, openQuote))
            {
                word.Add(Unescape(ref line));
            }
            else
            {
                word.Add(line[0]);
            }

            line = line[1..];
        }

        return openQuote == NoQuote;
    }

    // In double quotes, a backslash escapes as in C. In single quotes, it escapes only the quote.
    private static bool BeginsWithEscape(ReadOnlySpan<byte> line, char openQuote) =>
        line is [(byte)'\\', byte next, ..] && (openQuote == '"' || next == openQuote);

    // Returns the byte that the escape sequence at the start of the line stands for. Advances the line to the last
    // byte of that sequence.
    private static byte Unescape(ref ReadOnlySpan<byte> line)
    {
        bool mayBeHex = line.Length >= 4 && line[1] == 'x';
        if (
            mayBeHex
            && byte.TryParse(line[2..4], NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture, out byte hex)
        )
        {
            line = line[3..];
            return hex;
        }

        line = line[1..];
        return (char)line[0] switch
        {
            'n' => (byte)'\n',
            'r' => (byte)'\r',
            't' => (byte)'\t',
            'b' => (byte)'\b',
            'a' => (byte)'\a',
            _ => line[0],
        };
    }
}
