using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using System.Text;
using Diststore.Client;

namespace Diststore.Load;

/// <summary>Long-lived connections: watchers, and clients that send very slowly.</summary>
internal static class Streams
{
    /// <summary>
    /// Follows the changes until <c>--deletes</c> keys under <c>--prefix</c> were deleted, for at most
    /// <c>--seconds</c>. Prints the number of deletes.
    /// </summary>
    public static async Task<int> WatchAsync(Arguments arguments)
    {
        int wanted = arguments.Number("deletes", 0);
        using var end = new CancellationTokenSource(TimeSpan.FromSeconds(arguments.Number("seconds", 60)));
        using DiststoreClient client = PatientClient.Create(arguments.One("get"));
        int count = 0;
        try
        {
            // No filter: the watcher must keep up with all other writes too.
            var options = new WatchOptions { Since = arguments.One("since") };
            await foreach (Change change in client.WatchAsync(options, end.Token))
            {
                if (
                    change.Kind == ChangeKind.Delete
                    && change.Key.StartsWith(arguments.One("prefix"), StringComparison.Ordinal)
                    && ++count == wanted
                )
                {
                    break;
                }
            }
        }
        catch (OperationCanceledException)
        {
            Console.Error.WriteLine("the watch timed out");
        }

        Console.WriteLine(count);
        return count == wanted ? 0 : 1;
    }

    /// <summary>
    /// Opens <c>--count</c> change streams, and reads them for <c>--seconds</c>. Prints the number still open and the
    /// MiB read.
    /// </summary>
    public static async Task<int> OpenAsync(Arguments arguments)
    {
        string target = $"/v1/changes?since={arguments.One("since")}";
        int open = 0;
        long bytes = 0;
        using var end = new CancellationTokenSource(TimeSpan.FromSeconds(arguments.Number("seconds", 60)));
        var uri = new Uri(arguments.One("get"));
        byte[] request = Encoding.ASCII.GetBytes($"GET {target} HTTP/1.1\r\nHost: {uri.Authority}\r\n\r\n");
        await Task.WhenAll(
            Enumerable
                .Range(0, arguments.Number("count", 1000))
                .Select(async _ =>
                {
                    using var socket = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp)
                    {
                        ReceiveBufferSize = 64 * 1024,
                    };
                    byte[] buffer = new byte[16 * 1024];
                    try
                    {
                        await socket.ConnectAsync(new IPEndPoint(IPAddress.Parse(uri.Host), uri.Port), end.Token);
                        await socket.SendAsync(request, end.Token);
                        for (int read; (read = await socket.ReceiveAsync(buffer, end.Token)) > 0; )
                        {
                            Interlocked.Add(ref bytes, read);
                        }
                    }
                    catch (OperationCanceledException)
                    {
                        Interlocked.Increment(ref open);
                    }
                    catch (SocketException)
                    {
                        // The server may close connections at its limit.
                    }
                })
        );
        Console.WriteLine($"{open} {bytes >> 20}");
        return 0;
    }

    /// <summary>
    /// Opens <c>--count</c> connections. Each posts a form of <c>--bytes</c> at <c>--rate</c> bytes per second, for
    /// <c>--seconds</c>. Prints the number still open.
    /// </summary>
    public static async Task<int> TrickleAsync(Arguments arguments)
    {
        int open = 0;
        long began = Stopwatch.GetTimestamp();
        var duration = TimeSpan.FromSeconds(arguments.Number("seconds", 60));
        var uri = new Uri(arguments.One("get"));
        byte[] head = Encoding.ASCII.GetBytes(
            $"POST / HTTP/1.1\r\nHost: {uri.Authority}\r\nContent-Type: application/x-www-form-urlencoded\r\n"
                + $"Content-Length: {arguments.Number("bytes", 12_000_000)}\r\n\r\nkey=slow&value="
        );
        byte[] piece = new byte[arguments.Number("rate", 300)];
        piece.AsSpan().Fill((byte)'v');
        await Task.WhenAll(
            Enumerable
                .Range(0, arguments.Number("count", 400))
                .Select(async _ =>
                {
                    using var socket = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
                    try
                    {
                        await socket.ConnectAsync(new IPEndPoint(IPAddress.Parse(uri.Host), uri.Port));
                        await socket.SendAsync(head);
                        for (; Stopwatch.GetElapsedTime(began) < duration; await Task.Delay(TimeSpan.FromSeconds(1)))
                        {
                            await socket.SendAsync(piece);
                        }

                        Interlocked.Increment(ref open);
                    }
                    catch (SocketException)
                    {
                        // The server may disconnect slow clients.
                    }
                })
        );
        Console.WriteLine(open);
        return 0;
    }
}
