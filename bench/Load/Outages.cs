using System.Diagnostics;
using System.Globalization;
using System.Net.Sockets;

namespace Diststore.Load;

/// <summary>
/// Writers that send a failed write to the next node at once. Measures the longest time without an acknowledgement for
/// any of them.
/// </summary>
internal sealed class Outages
{
    // After this time without a response, a writer tries the next node.
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(5);

    // After a failure of every node. Otherwise retries of refused writes would use up the cores.
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(5);

    private readonly string[] _urls;
    private readonly Func<string, PutRequest> _createRequest;
    private readonly Lock _lock = new();
    private long _lastAt = Stopwatch.GetTimestamp(); // Guarded by _lock.
    private long _longest; // Guarded by _lock.
    private long _acknowledged; // Guarded by _lock.
    private TaskCompletionSource _next = new(); // Guarded by _lock. Completes with the next acknowledgement.
    private long _failed;

    private Outages(string[] urls, Func<string, PutRequest> createRequest) =>
        (_urls, _createRequest) = (urls, createRequest);

    /// <summary>
    /// Writes until the end of standard input. For each input line, prints the statistics since the previous one: the
    /// longest time without an acknowledgement in milliseconds, the acknowledged writes, and the failed attempts. It
    /// waits for an acknowledgement first, so that a current outage is counted in full.
    /// </summary>
    public static async Task<int> RunAsync(Arguments arguments)
    {
        int bytes = arguments.Number("bytes", 100);
        Func<string, int, PutRequest> createRequest = PutRequest.For(arguments.One("api"));
        var outages = new Outages(arguments.One("urls").Split(','), host => createRequest(host, bytes));
        using var stopping = new CancellationTokenSource();
        Task[] writers =
        [
            .. Enumerable
                .Range(0, arguments.Number("connections", 64))
                .Select(number => Task.Run(() => outages.WriteAsync(number, stopping.Token))),
        ];
        while (await Console.In.ReadLineAsync() is not null)
        {
            await outages.NextAcknowledgementAsync();
            Console.WriteLine(outages.TakeStatistics());
        }

        await stopping.CancelAsync();
        await Task.WhenAll(writers);
        return 0;
    }

    private async Task WriteAsync(int firstNode, CancellationToken stopping)
    {
        ulong number = NewNumber();
        int failures = 0;
        for (int node = firstNode; !stopping.IsCancellationRequested; node++)
        {
            ulong before = number;
            number = await WriteToAsync(_urls[node % _urls.Length], number, stopping);
            failures = number == before ? failures + 1 : 0;
            if (failures >= _urls.Length)
            {
                await Task.Delay(Pause, CancellationToken.None);
            }
        }
    }

    // Writes to one node until a write fails. Returns the number of the failed entry.
    private async Task<ulong> WriteToAsync(string url, ulong number, CancellationToken stopping)
    {
        try
        {
            using var client = new RawHttpClient(url);
            PutRequest request = _createRequest(client.Host);
            while (!stopping.IsCancellationRequested)
            {
                int status = await client
                    .SendAsync(request.Of(number))
                    .AsTask()
                    .WaitAsync(Timeout, CancellationToken.None);
                if (status is < 200 or > 299)
                {
                    break;
                }

                AddAcknowledgement();
                number = NewNumber();
            }
        }
        catch (Exception e) when (e is SocketException or IOException or TimeoutException)
        {
            // The node is down or does not respond.
        }

        Interlocked.Increment(ref _failed);
        return number;
    }

    private static ulong NewNumber() => (ulong)Random.Shared.NextInt64();

    private void AddAcknowledgement()
    {
        lock (_lock)
        {
            long now = Stopwatch.GetTimestamp();
            _longest = Math.Max(_longest, now - _lastAt);
            _lastAt = now;
            _acknowledged++;
            _next.TrySetResult();
        }
    }

    private Task NextAcknowledgementAsync()
    {
        lock (_lock)
        {
            _next = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            return _next.Task;
        }
    }

    private string TakeStatistics()
    {
        lock (_lock)
        {
            double longest = Stopwatch.GetElapsedTime(0, _longest).TotalMilliseconds;
            string statistics = string.Create(
                CultureInfo.InvariantCulture,
                $"{longest:0} {_acknowledged} {Interlocked.Exchange(ref _failed, 0)}"
            );
            (_longest, _acknowledged) = (0, 0);
            return statistics;
        }
    }
}
