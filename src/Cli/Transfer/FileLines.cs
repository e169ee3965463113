using System.Text;
using Diststore.Cli.Invocation;
using Diststore.Client;

namespace Diststore.Cli.Transfer;

/// <summary>Reads the lines of a stream.</summary>
internal sealed class FileLines(Stream stream)
{
    private const int InitialBufferBytes = 256 * 1024;

    private readonly LineReader _lines = new(stream, FileEntry.MaxLineBytes, InitialBufferBytes, isFile: true);

    /// <summary>The number of the line that was returned last. The first line has number 1.</summary>
    public long LineNumber { get; private set; }

    /// <summary>
    /// Returns the next line without its line feed, or null at the end. The next call overwrites the returned memory.
    /// </summary>
    /// <exception cref="UsageException">The line is too long.</exception>
    public async ValueTask<ReadOnlyMemory<byte>?> ReadAsync(CancellationToken cancellationToken)
    {
        try
        {
            if (await _lines.ReadAsync(cancellationToken) is not { } line)
            {
                return null;
            }

            LineNumber++;

            // Some Windows editors put a byte order mark at the start of a UTF-8 file.
            bool hasMark = LineNumber == 1 && line.Span.StartsWith(Encoding.UTF8.Preamble);
            return hasMark ? line[Encoding.UTF8.Preamble.Length..] : line;
        }
        catch (LineTooLongException)
        {
            throw new UsageException($"line {LineNumber + 1} is longer than {FileEntry.MaxLineBytes} bytes");
        }
    }
}
