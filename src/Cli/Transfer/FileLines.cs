using System.Buffers;
using System.Text;
using Diststore.Cli.Invocation;
using Diststore.Core.Formats;

namespace Diststore.Cli.Transfer;

/// <summary>Reads the lines of an export. In an export of Consul, each entry counts as a line.</summary>
internal sealed class FileLines(Stream stream, Action<string> warn)
{
    private readonly StreamReader _text = TextBytes.Open(new BufferedStream(stream, 256 * 1024));
    private readonly Encoder _utf8 = Encoding.UTF8.GetEncoder();
    private readonly ArrayBufferWriter<byte> _line = new();
    private readonly char[] _buffer = new char[16 * 1024];

    private Memory<char> _unread; // a part of _buffer
    private Queue<byte[]>? _consulLines;
    private bool _hasContent; // a line that is not blank was read

    /// <summary>The number of the line that was returned last. The first line has number 1.</summary>
    public long LineNumber { get; private set; }

    /// <summary>
    /// Returns the next line without its line feed, or null at the end. The next call overwrites the returned memory.
    /// </summary>
    /// <exception cref="UsageException">The line is too long, or is not text.</exception>
    public async ValueTask<ReadOnlyMemory<byte>?> ReadAsync(CancellationToken cancellationToken)
    {
        if (_consulLines is not null)
        {
            LineNumber++;
            return _consulLines.TryDequeue(out byte[]? entry) ? entry : default(ReadOnlyMemory<byte>?);
        }

        try
        {
            if (await ReadLineAsync(cancellationToken) is not { } line)
            {
                return null;
            }

            LineNumber++;
            ReadOnlySpan<byte> content = line.Span.TrimStart(" \t\r"u8);
            bool isArray = !_hasContent && content.StartsWith((byte)'[');
            _hasContent |= !content.IsEmpty;
            return isArray ? await ReadConsulAsync(line, cancellationToken) : line;
        }
        catch (DecoderFallbackException)
        {
            throw new UsageException($"the file is not UTF-8 or UTF-16 text somewhere after line {LineNumber}");
        }
    }

    // Returns the line in UTF-8. StreamReader.ReadLineAsync would not limit its length.
    private async ValueTask<ReadOnlyMemory<byte>?> ReadLineAsync(CancellationToken cancellationToken)
    {
        _line.ResetWrittenCount();
        while (_line.WrittenCount <= FileEntry.MaxLineBytes)
        {
            if (_unread.IsEmpty)
            {
                _unread = _buffer.AsMemory(0, await _text.ReadAsync(_buffer, cancellationToken));
            }

            if (_unread.IsEmpty)
            {
                return _line.WrittenCount > 0 ? _line.WrittenMemory : default(ReadOnlyMemory<byte>?);
            }

            int end = _unread.Span.IndexOf('\n');
            _utf8.Convert(end < 0 ? _unread.Span : _unread.Span[..end], _line, flush: false, out _, out _);
            _unread = end < 0 ? default : _unread[(end + 1)..];
            if (end >= 0)
            {
                return _line.WrittenMemory;
            }
        }

        throw new UsageException($"line {LineNumber + 1} is longer than {FileEntry.MaxLineBytes} bytes");
    }

    // Consul keeps all its data in memory, so its export fits there too.
    private async Task<ReadOnlyMemory<byte>?> ReadConsulAsync(
        ReadOnlyMemory<byte> first,
        CancellationToken cancellationToken
    )
    {
        using var file = new MemoryStream();
        for (ReadOnlyMemory<byte>? line = first; line is not null; line = await ReadLineAsync(cancellationToken))
        {
            file.Write(line.Value.Span);
            file.WriteByte((byte)'\n');
        }

        file.Position = 0;
        _consulLines = ConsulExport.ToLines(file, warn);
        LineNumber = 0;
        return await ReadAsync(cancellationToken);
    }
}
