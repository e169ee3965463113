using System.Diagnostics;
using System.Globalization;
using System.Net;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common.Redis;

namespace Diststore.EndToEnd.Tests.Workloads;

/// <summary>
/// A client that increments a counter on one connection and reads it on another, while a test sends large commands. It
/// also samples the pauses of the primary's garbage collector. Disposing ends it without a check.
/// </summary>
internal sealed class Bystander : IDisposable
{
    private const string GarbagePauses = "dotnet_gc_pause_time_seconds_total";

    private static readonly TimeSpan CommandInterval = TimeSpan.FromMilliseconds(10);

    // The exporter of the metrics repeats its answer for 300 ms.
    private static readonly TimeSpan SampleInterval = TimeSpan.FromMilliseconds(310);

    // A slower write counts as held up. The first attempt of an endless script takes twice as long.
    private static readonly TimeSpan MaxQuickWriteTime = TimeSpan.FromMilliseconds(100);

    private readonly string _key = $"bystander:{Guid.NewGuid():N}";
    private readonly Stopwatch _clock = Stopwatch.StartNew();
    private readonly Wire _writer;
    private readonly Wire _reader;
    private readonly Task _loops;
    private volatile bool _stopping;
    private volatile int _acknowledged;

    // One loop writes each of these. Others read them only after the loops have ended.
    private int _reads;
    private TimeSpan _heldUp;
    private TimeSpan _longestWrite;
    private TimeSpan _longestRead;
    private TimeSpan _longestGarbagePause;

    private Bystander(Wire writer, Wire reader, SiloProcess primary)
    {
        _writer = writer;
        _reader = reader;
        _loops = Task.WhenAll(WriteAsync(), ReadAsync(), SampleAsync(primary));
    }

    /// <summary>The share of the time in which no write was held up, from 0 to 1. Valid after the stop.</summary>
    public double WritableShare => 1 - (_heldUp / _clock.Elapsed);

    /// <summary>Connects and begins, inside a network namespace if there is one.</summary>
    public static async Task<Bystander> StartAsync(IPEndPoint server, NetworkNamespace? network, SiloProcess primary)
    {
        async Task<Wire> ConnectAsync() => await NetworkNamespace.ConnectRedisAsync(network, server);

        return new Bystander(await ConnectAsync(), await ConnectAsync(), primary);
    }

    /// <summary>Ends the client. Fails if a command got an error, or a read got an old value.</summary>
    public async Task StopAndCheckAsync()
    {
        _stopping = true;
        await _loops;
        _clock.Stop();
    }

    /// <inheritdoc/>
    public override string ToString() =>
        $"{_acknowledged} writes, longest {_longestWrite.TotalMilliseconds:0} ms, "
        + $"writable {WritableShare:P0} of the time; {_reads} reads, longest {_longestRead.TotalMilliseconds:0} ms; "
        + $"longest GC pause of the primary at most {_longestGarbagePause.TotalMilliseconds:0} ms";

    /// <inheritdoc/>
    public void Dispose()
    {
        _stopping = true;
        _writer.Dispose();
        _reader.Dispose();
    }

    private static TimeSpan Max(TimeSpan one, TimeSpan other) => one > other ? one : other;

    private async Task WriteAsync()
    {
        while (!_stopping)
        {
            TimeSpan began = _clock.Elapsed;
            string reply = await _writer.AskAsync($"INCR {_key}");
            TimeSpan time = _clock.Elapsed - began;
            _longestWrite = Max(_longestWrite, time);
            Assert.True(reply == $":{_acknowledged + 1}", $"the write after {_acknowledged} got {reply}");
            _acknowledged++;
            if (time > MaxQuickWriteTime)
            {
                _heldUp += time;
            }

            await Task.Delay(CommandInterval, TimeProvider.System); // paces the load
        }
    }

    private async Task ReadAsync()
    {
        while (!_stopping)
        {
            int acknowledged = _acknowledged;
            TimeSpan began = _clock.Elapsed;
            string reply = await _reader.AskAsync($"GET {_key}");
            _longestRead = Max(_longestRead, _clock.Elapsed - began);
            _reads++;
            Assert.False(reply[0] == '-', $"a read got {reply}");
            int seen = reply == "$-1" ? 0 : int.Parse(reply, CultureInfo.InvariantCulture);
            Assert.True(seen >= acknowledged, $"a read got {seen} after the write of {acknowledged}");
            await Task.Delay(CommandInterval, TimeProvider.System); // paces the load
        }
    }

    // The metric is the sum of all pauses. So its largest growth between two samples bounds the longest pause.
    private async Task SampleAsync(SiloProcess primary)
    {
        TimeSpan before = await Metrics.TimeAsync(primary.Http, GarbagePauses);
        while (!_stopping)
        {
            await Task.Delay(SampleInterval, TimeProvider.System); // paces the samples
            TimeSpan total = await Metrics.TimeAsync(primary.Http, GarbagePauses);
            _longestGarbagePause = Max(_longestGarbagePause, total - before);
            before = total;
        }
    }
}
