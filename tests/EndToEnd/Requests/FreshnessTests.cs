using System.Diagnostics;
using System.Globalization;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Requests;

/// <summary>
/// Reads one key on ten nodes 1000 times per second in total and rewrites it ten times per second. No read may show a
/// value that was superseded longer ago than the bound. <c>DISTSTORE_FRESHNESS_SECONDS</c> sets a longer run.
/// </summary>
[Trait("Category", "nightly")]
public sealed class FreshnessTests(ITestOutputHelper output)
{
    private const int Nodes = 10;

    private static readonly TimeSpan Bound = TimeSpan.FromSeconds(1); // the default of LocalCache:MaxStaleness
    private static readonly TimeSpan Fresh = TimeSpan.FromMilliseconds(10);

    [Fact]
    public async Task No_read_is_older_than_the_bound_also_with_every_datagram_lost()
    {
        Needs.NothingMissing(NetworkNamespace.Missing);
        using NetworkNamespace network = NetworkNamespace.Create();
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(
            new ClusterShape { Nodes = Nodes, Network = network }
        );
        await cluster[1].Http.PutUntilDoneAsync("first", "1", cluster.Tails);
        var key = new RewrittenKey([.. cluster.Nodes.Select(static node => node.Http)], cluster.Tails);
        await key.WriteAsync();
        await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout);
        await NoneIsTooOldAsync(cluster, key, "with all datagrams");
        network.DropDatagrams();
        await NoneIsTooOldAsync(cluster, key, "with every datagram lost");
        Assert.True(network.DroppedDatagrams() > 0, "no datagram was sent at all");
    }

    private async Task NoneIsTooOldAsync(ProcessCluster cluster, RewrittenKey key, string how)
    {
        await key.RunAsync(TimeSpan.FromSeconds(LongRun.Number("DISTSTORE_FRESHNESS_SECONDS", 8)));

        (HttpCalls Node, TimeSpan Age)[] ages = key.Ages();
        (HttpCalls Node, TimeSpan Age) oldest = ages.MaxBy(static read => read.Age);
        double share = ages.Count(static read => read.Age > Fresh) / (double)ages.Length;
        output.WriteLine(
            string.Create(
                CultureInfo.InvariantCulture,
                $"{how}: {ages.Length:N0} reads of {key.Writes:N0} versions in {key.Took.TotalSeconds:0.0} s; "
                    + $"{share:P2} showed what had been superseded for more than "
                    + $"{Fresh.TotalMilliseconds:0} ms, the oldest for {oldest.Age.TotalMilliseconds:0} ms"
            )
        );
        int tooOld = ages.Count(static read => read.Age > Bound);
        string what =
            $"{tooOld} of {ages.Length} reads were older than {Bound.TotalSeconds} s, one of {oldest.Node.Url} by {oldest.Age}";
        Assert.True(tooOld == 0, $"{what}\n{cluster.Tails()}");
    }
}

/// <summary>
/// A key whose value increases by one with each write. Writer and readers share one clock, so the age of each read is
/// known.
/// </summary>
internal sealed class RewrittenKey(HttpCalls[] nodes, Func<string> explain)
{
    private const string Key = "rewritten";
    private const int ReadsPerSecond = 1000; // over all nodes
    private const int WritesPerSecond = 10;

    // By number, from 0; no tag if the write was repeated.
    private readonly List<(string? Tag, long AcknowledgedAt)> _writes = [];
    private readonly List<(HttpCalls Node, long BegunAt, int Number, string? Tag)> _reads = []; // guarded by itself

    /// <summary>The number of writes.</summary>
    public int Writes => _writes.Count;

    /// <summary>The duration of the run.</summary>
    public TimeSpan Took { get; private set; }

    /// <summary>Writes once, through the next node.</summary>
    public async Task WriteAsync()
    {
        int attempts = 0;
        Answer answer = await HttpCalls.SteadyAsync(() =>
        {
            attempts++;
            return nodes[_writes.Count % nodes.Length]
                .PutAsync(Key, _writes.Count.ToString(CultureInfo.InvariantCulture));
        });
        Assert.True(
            answer.Status is 201 or 204 && answer.ETag is not null,
            $"write {_writes.Count}: {answer}\n{explain()}"
        );
        _writes.Add((attempts == 1 ? answer.ETag : null, Stopwatch.GetTimestamp()));
    }

    /// <summary>Reads at a fixed rate and writes meanwhile. On a slow machine it takes longer.</summary>
    public async Task RunAsync(TimeSpan time)
    {
        _reads.Clear();
        long started = Stopwatch.GetTimestamp();
        int reads = (int)(time.TotalSeconds * ReadsPerSecond) / nodes.Length;
        Task reading = Task.WhenAll(
            nodes.Select(node =>
                EachAsync(ReadsPerSecond / nodes.Length, number => number < reads, () => ReadAsync(node))
            )
        );
        await EachAsync(WritesPerSecond, _ => !reading.IsCompleted, WriteAsync);
        await reading;
        Took = Stopwatch.GetElapsedTime(started);
    }

    /// <summary>
    /// Returns the age of each read: how long before it a newer value had been acknowledged, or zero.
    /// </summary>
    public (HttpCalls Node, TimeSpan Age)[] Ages()
    {
        return [.. _reads.Select(read => (read.Node, AgeOf(read.BegunAt, read.Number, read.Tag)))];

        TimeSpan AgeOf(long begunAt, int number, string? tag)
        {
            // A value must have its own version.
            bool isWritten = number < _writes.Count && tag == (_writes[number].Tag ?? tag);
            Assert.True(
                isWritten,
                $"{number} was shown as {tag}, in place of {_writes.ElementAtOrDefault(number).Tag}"
            );
            return number + 1 < _writes.Count && _writes[number + 1].AcknowledgedAt < begunAt
                ? Stopwatch.GetElapsedTime(_writes[number + 1].AcknowledgedAt, begunAt)
                : TimeSpan.Zero;
        }
    }

    private async Task ReadAsync(HttpCalls node)
    {
        long begunAt = 0;
        Answer answer = await HttpCalls.SteadyAsync(() =>
        {
            begunAt = Stopwatch.GetTimestamp();
            return node.ReadAsync(Key);
        });
        Assert.True(answer.Status == 200, $"read of {node.Url}: {answer}\n{explain()}");
        lock (_reads)
        {
            _reads.Add((node, begunAt, int.Parse(answer.Text, CultureInfo.InvariantCulture), answer.ETag));
        }
    }

    // Acts at a fixed rate and catches up after delays.
    private static async Task EachAsync(int perSecond, Func<int, bool> isNext, Func<Task> action)
    {
        var clock = Stopwatch.StartNew();
        for (int number = 0; isNext(number); number++)
        {
            TimeSpan early = TimeSpan.FromSeconds(number / (double)perSecond) - clock.Elapsed;
            if (early > TimeSpan.Zero)
            {
                await Task.Delay(early, TimeProvider.System); // keeps the rate
            }

            await action();
        }
    }
}
