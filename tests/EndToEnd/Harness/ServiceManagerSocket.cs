using System.Net.Sockets;
using System.Text;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Harness;

/// <summary>A socket that receives messages for a service manager.</summary>
internal sealed class ServiceManagerSocket : IDisposable
{
    private readonly string _path;
    private readonly Socket _socket = new(AddressFamily.Unix, SocketType.Dgram, ProtocolType.Unspecified);
    private readonly byte[] _buffer = new byte[4096];

    public ServiceManagerSocket(string directory, string name)
    {
        _path = Path.Combine(directory, name);
        _socket.Bind(new UnixDomainSocketEndPoint(_path));
    }

    /// <summary>Returns the command prefix that makes a program notify this socket.</summary>
    public IReadOnlyList<string> Prefix(TimeSpan watchdog) =>
        ["env", $"NOTIFY_SOCKET={_path}", $"WATCHDOG_USEC={watchdog.TotalMicroseconds}"];

    /// <summary>Waits for a message that begins with a text. Returns it after all earlier messages.</summary>
    public async Task<IReadOnlyList<string>> ReceiveUntilAsync(string beginning)
    {
        var received = new List<string>();
        using var late = new CancellationTokenSource(Eventually.Timeout);
        try
        {
            do
            {
                int length = await _socket.ReceiveAsync(_buffer, late.Token);
                received.Add(Encoding.UTF8.GetString(_buffer, 0, length));
            } while (!received[^1].StartsWith(beginning, StringComparison.Ordinal));
        }
        catch (OperationCanceledException)
        {
            Assert.Fail($"\"{beginning}\" was not received; messages: {string.Join(" | ", received.TakeLast(10))}");
        }

        return received;
    }

    public void Dispose() => _socket.Dispose();
}
