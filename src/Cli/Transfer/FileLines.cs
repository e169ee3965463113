using System.Text;
using Diststore.Cli.Invocation;
using Diststore.Client;

namespace Diststore.Cli.Transfer;

/// <summary>Reads the lines of an export. In an export of Consul, each entry counts as a line.</summary>
internal sealed class FileLines(Stream stream)
{
    private const int InitialBufferBytes = 256 * 1024;

    private readonly LineReader _lines = new(stream, FileEntry.MaxLineBytes, InitialBufferBytes, isFile: true);

    private Queue<byte[]>? _consulLines;

    /// <summary>The number of the line that was returned last. The first line has number 1.</summary>
    public long LineNumber { get; private set; }

    /// <summary>
    /// Returns the next line without its line feed, or null at the end. The next call overwrites the returned memory.
    /// </summary>
    /// <exception cref="UsageException">The line is too long.</exception>
    public async ValueTask<ReadOnlyMemory<byte>?> ReadAsync(CancellationToken cancellationToken)
    {
        if (_consulLines is not null)
        {
            LineNumber++;
            return _consulLines.TryDequeue(out byte[]? entry) ? entry : default(ReadOnlyMemory<byte>?);
        }

        try
        {
            if (await _lines.ReadAsync(cancellationToken) is not { } line)
            {
                return null;
            }

            LineNumber++;

            // Some Windows editors put a byte order mark at the start of a UTF-8 file.
            bool hasMark = LineNumber == 1 && line.Span.StartsWith(Encoding.UTF8.Preamble);
            line = hasMark ? line[Encoding.UTF8.Preamble.Length..] : line;
            return LineNumber == 1 && line.Span.StartsWith((byte)'[')
                ? await ReadConsulAsync(line, cancellationToken)
                : line;
        }
        catch (LineTooLongException)
        {
            throw new UsageException($"line {LineNumber + 1} is longer than {FileEntry.MaxLineBytes} bytes");
        }
    }

    // Consul keeps all its data in memory, so its export fits there too.
    private async Task<ReadOnlyMemory<byte>?> ReadConsulAsync(
        ReadOnlyMemory<byte> first,
        CancellationToken cancellationToken
    )
    {
        using var file = new MemoryStream();
        for (ReadOnlyMemory<byte>? line = first; line is not null; line = await _lines.ReadAsync(cancellationToken))
        {
            file.Write(line.Value.Span);
            file.WriteByte((byte)'\n');
        }

        file.Position = 0;
        _consulLines = ConsulExport.ToLines(file);
        LineNumber = 0;
        return await ReadAsync(cancellationToken);
    }
}
