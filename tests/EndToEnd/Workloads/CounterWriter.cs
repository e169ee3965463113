using System.Collections.Concurrent;
using System.Diagnostics;
using System.Globalization;
using System.Net;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.EndToEnd.Tests.Workloads;

/// <summary>
/// A client that increments a counter of its own, and never repeats a request. It fails if an increment is lost or is
/// done twice, and measures the pauses between its acknowledged writes.
/// </summary>
internal sealed class CounterWriter : IAsyncDisposable
{
    private const int WritesInARow = 50;

    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(2);

    private readonly Wire? _connection;
    private readonly Task _loop;
    private volatile bool _isStopping;
    private volatile int _acknowledged;
    private long _longestPauseTicks;

    private CounterWriter(Func<string, Task<string>> increment, Wire? connection = null)
    {
        _connection = connection;
        _loop = Task.Run(() => RunAsync(increment));
    }

    /// <summary>The replies that were no number.</summary>
    public ConcurrentQueue<string> Errors { get; } = new();

    /// <summary>The number of acknowledged increments.</summary>
    public int Acknowledged => _acknowledged;

    public static CounterWriter OverHttp(HttpCalls http, bool hasIdempotencyKeys = true) =>
        new(async key =>
        {
            using var content = new ByteArrayContent([]);
            if (hasIdempotencyKeys)
            {
                content.Headers.Add("Idempotency-Key", $"\"{Guid.NewGuid()}\"");
            }

            return (await http.SendAsync(HttpMethod.Post, $"/v1/kv/{key}?add=1", content)).Text;
        });

    public static async Task<CounterWriter> OverRedisAsync(NetworkNamespace machine, IPEndPoint server)
    {
        Wire wire = await NetworkNamespace.ConnectRedisAsync(machine, server);
        return new CounterWriter(async key => (await wire.AskAsync($"INCR {key}")).TrimStart(':'), wire);
    }

    /// <summary>Waits for some more writes. Returns the longest pause since the last call.</summary>
    public async Task<TimeSpan> TakeLongestPauseAsync(int writes = WritesInARow)
    {
        int goal = _acknowledged + writes;
        await Eventually.TrueAsync(
            () => _acknowledged >= goal || _loop.IsCompleted,
            () => $"writes do not go on: {Errors.LastOrDefault()}"
        );
        Assert.Null(_loop.Exception);
        return TimeSpan.FromTicks(Interlocked.Exchange(ref _longestPauseTicks, 0));
    }

    public async ValueTask DisposeAsync()
    {
        _isStopping = true;
        using (_connection)
        {
            await _loop;
        }
    }

    private async Task RunAsync(Func<string, Task<string>> increment)
    {
        string key = $"counter-{Guid.NewGuid():N}";
        var pause = Stopwatch.StartNew();
        while (!_isStopping)
        {
            string reply = await increment(key);
            if (int.TryParse(reply, CultureInfo.InvariantCulture, out int value))
            {
                Assert.InRange(value, _acknowledged + 1, _acknowledged + 1 + Errors.Count);
                if (pause.Elapsed.Ticks > Volatile.Read(ref _longestPauseTicks))
                {
                    Volatile.Write(ref _longestPauseTicks, pause.Elapsed.Ticks);
                }

                pause.Restart();
                _acknowledged++;
            }
            else
            {
                Errors.Enqueue(reply);
            }

            await Task.Delay(Interval, TimeProvider.System); // paces the load
        }
    }
}
