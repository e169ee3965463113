using System.Globalization;
using System.Net.Sockets;
using System.Text;
using System.Text.RegularExpressions;

namespace Diststore.Server.Tests.HttpApi;

/// <summary>
/// Reads the answers on one connection, however many there are, and takes nothing that is not HTTP to the letter
/// (RFC 9112): a client that trusts the server would else read one answer's end as the beginning of the next.
/// </summary>
internal sealed partial class AnswerReader(Stream stream, bool mayBeHead)
{
    private const int MaxHeaderBytes = 16 * 1024;

    private readonly MemoryStream _read = new();
    private int _at;
    private bool _isEnd;

    /// <summary>The statuses of the answers so far, without those of 1xx.</summary>
    public List<int> Statuses { get; } = [];

    /// <summary>True if a read has failed because the server reset the connection.</summary>
    public bool IsReset { get; private set; }

    /// <summary>Reads until the server says that it closes, or does so.</summary>
    /// <exception cref="EndOfStreamException">The connection ended within an answer.</exception>
    public async Task ReadAllAsync(CancellationToken deadline)
    {
        while (await HasAsync(1, deadline) && !await ReadAsync(deadline)) { }

        Assert.True(_at == _read.Length, $"after the last answer there came {Rest()}");
    }

    // Whether the server closes after this answer.
    private async Task<bool> ReadAsync(CancellationToken deadline)
    {
        string[] section = (await HeaderSectionAsync(deadline)).Split("\r\n");
        Assert.True(StatusLine().IsMatch(section[0]), $"this is no status line: {section[0]}");
        int status = int.Parse(section[0].AsSpan(9, 3), NumberStyles.None, CultureInfo.InvariantCulture);
        if (status >= 200)
        {
            Statuses.Add(status);
        }

        ILookup<string, string> headers = section[1..]
            .Select(Header)
            .ToLookup(static header => header.Name, static header => header.Value, StringComparer.OrdinalIgnoreCase);
        bool closes = headers["Connection"].Contains("close");
        Assert.True(status != 405 || headers["Allow"].Any(), "405 without Allow");
        bool isChunked = headers["Transfer-Encoding"].Any();
        if (status is < 200 or 204 or 304)
        {
            Assert.False(isChunked, $"{status} with Transfer-Encoding");
        }
        else if (isChunked)
        {
            Assert.Equal(["chunked"], headers["Transfer-Encoding"]);
            Assert.Empty(headers["Content-Length"]);
            await ChunksAsync(deadline);
        }
        else if (headers["Content-Length"].Any())
        {
            await BodyAsync(
                int.Parse(Assert.Single(headers["Content-Length"]), NumberStyles.None, CultureInfo.InvariantCulture),
                deadline
            );
        }
        else if (closes)
        {
            while (await HasAsync((int)_read.Length - _at + 1, deadline)) { }

            _at = (int)_read.Length;
        }
        else
        {
            // To HEAD it is nobody's duty to say how long the body would be.
            Assert.True(mayBeHead, $"{status} has no length, and the connection does not end either");
        }

        return closes;
    }

    private async Task<string> HeaderSectionAsync(CancellationToken deadline)
    {
        int end;
        while ((end = Unread().IndexOf("\r\n\r\n"u8)) < 0)
        {
            Assert.True(_read.Length - _at < MaxHeaderBytes, $"this has no end: {Rest()}");
            await NeedAsync((int)_read.Length - _at + 1, "an answer's headers", deadline);
        }

        string section = Encoding.Latin1.GetString(Unread()[..end]);
        _at += end + 4;
        return section;
    }

    private static (string Name, string Value) Header(string line)
    {
        Match header = HeaderLine().Match(line);
        Assert.True(header.Success, $"this is no header: {line}");
        return (header.Groups[1].Value, header.Groups[2].Value);
    }

    private async Task BodyAsync(int length, CancellationToken deadline)
    {
        // An answer to HEAD has a length and no body; what follows is the next answer, or the end.
        if (
            mayBeHead
            && (
                !await HasAsync(1, deadline)
                || (await HasAsync(StatusLineStart.Length, deadline) && Unread().StartsWith(StatusLineStart))
            )
        )
        {
            return;
        }

        await NeedAsync(length, $"a body of {length} bytes", deadline);
        _at += length;
    }

    private async Task ChunksAsync(CancellationToken deadline)
    {
        int size;
        do
        {
            int end;
            while ((end = Unread().IndexOf("\r\n"u8)) < 0)
            {
                await NeedAsync((int)_read.Length - _at + 1, "a chunk's size", deadline);
            }

            size = int.Parse(
                Encoding.ASCII.GetString(Unread()[..end]),
                NumberStyles.AllowHexSpecifier,
                CultureInfo.InvariantCulture
            );
            _at += end + 2;
            await NeedAsync(size + 2, $"a chunk of {size} bytes", deadline);
            Assert.True(Unread()[size..].StartsWith("\r\n"u8), $"a chunk of {size} bytes is longer than it says");
            _at += size + 2;
        } while (size > 0);
    }

    private static ReadOnlySpan<byte> StatusLineStart => "HTTP/1.1 "u8;

    private ReadOnlySpan<byte> Unread() => _read.GetBuffer().AsSpan(_at, (int)_read.Length - _at);

    private string Rest() => Encoding.Latin1.GetString(Unread()[..Math.Min(300, (int)_read.Length - _at)]);

    private async ValueTask NeedAsync(int count, string within, CancellationToken deadline)
    {
        if (!await HasAsync(count, deadline))
        {
            throw new EndOfStreamException($"the connection ended within {within}: {Rest()}");
        }
    }

    // Whether there are, or come, so many unread bytes before the connection ends.
    private async ValueTask<bool> HasAsync(int count, CancellationToken deadline)
    {
        byte[] buffer = new byte[8 * 1024];
        while (_read.Length - _at < count && !_isEnd)
        {
            try
            {
                int length = await stream.ReadAsync(buffer, deadline);
                _read.Write(buffer, 0, length);
                _isEnd = length == 0;
            }
            catch (IOException e)
                when (e.InnerException is SocketException { SocketErrorCode: SocketError.ConnectionReset })
            {
                _isEnd = true;
                IsReset = true;
            }
        }

        return _read.Length - _at >= count;
    }

    [GeneratedRegex(@"\AHTTP/1\.1 [1-5][0-9][0-9] [ -~]*\z")]
    private static partial Regex StatusLine();

    [GeneratedRegex(@"\A([!#$%&'*+.^_`|~0-9A-Za-z-]+):[ \t]*([!-~](?:[ -~]*[!-~])?)?\z")]
    private static partial Regex HeaderLine();
}
