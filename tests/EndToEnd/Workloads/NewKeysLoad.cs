using System.Collections.Concurrent;
using System.Diagnostics;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Workloads;

/// <summary>
/// Writers that create a new key with each write. Unlike with an <see cref="OwnKeysWriter"/>, no later write can hide
/// the loss of an earlier one.
/// </summary>
internal sealed class NewKeysLoad : IAsyncDisposable
{
    private const int Writers = 24;
    private const int WritesInARow = 100;

    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(100);

    private readonly ProcessCluster _cluster;
    private readonly ConcurrentDictionary<string, string> _versions = new(); // of the acknowledged keys
    private readonly Task _writing;
    private volatile bool _isStopping;
    private volatile SiloProcess[]? _measuredNodes;

    /// <summary>Starts the writers. Each sends to one node, also while that node is down.</summary>
    public NewKeysLoad(ProcessCluster cluster)
    {
        _cluster = cluster;
        _writing = Task.WhenAll(Enumerable.Range(0, Writers).Select(number => Task.Run(() => WriteAsync(number))));
    }

    /// <summary>The number of acknowledged writes.</summary>
    public int Acknowledged => _versions.Count;

    /// <summary>Waits until more writes are acknowledged.</summary>
    public Task WaitForProgressAsync()
    {
        int goal = Acknowledged + WritesInARow;
        return Eventually.TrueAsync(() => Acknowledged >= goal, _cluster.Tails, "writes do not go on");
    }

    /// <summary>
    /// Writes without pauses while a task runs, and only to running nodes. Returns the acknowledged writes per second.
    /// </summary>
    public async Task<double> MeasureRateAsync(Task during)
    {
        int before = Acknowledged;
        var clock = Stopwatch.StartNew();
        _measuredNodes = [.. _cluster.Running];
        await during;
        _measuredNodes = null;
        return (Acknowledged - before) / clock.Elapsed.TotalSeconds;
    }

    /// <summary>Checks that a node lists each key that is acknowledged by now, with the version of its write.</summary>
    public async Task CheckAsync(SiloProcess node)
    {
        KeyValuePair<string, string>[] expected = _versions.ToArray();
        (Dictionary<string, string?> listed, _) = await ChangeFollower.ListAsync(node.Http, _cluster.Tails());
        var lost = expected.Where(write => listed.GetValueOrDefault(write.Key) != write.Value).ToList();
        Assert.True(
            lost is [],
            $"{node.Name} lacks {lost.Count} of {expected.Length} writes: {lost.FirstOrDefault()}\n{_cluster.Tails()}"
        );
    }

    /// <summary>Stops the writers.</summary>
    public async ValueTask DisposeAsync()
    {
        _isStopping = true;
        await _writing;
    }

    private async Task WriteAsync(int writer)
    {
        for (int number = 0; !_isStopping; number++)
        {
            IReadOnlyList<SiloProcess> nodes = _measuredNodes ?? _cluster.Nodes;
            HttpCalls http = nodes[writer % nodes.Count].Http;

            // The keys descend. Otherwise a listing could follow one writer for ever.
            string key = $"new-{writer:00}-{int.MaxValue - number}";
            if (await http.PutAsync(key, key.PadRight(100)).OrNothingAsync() is { Status: 201, ETag: { } version })
            {
                _versions[key] = version.Trim('"');
            }

            if (_measuredNodes is null || !_versions.ContainsKey(key))
            {
                await Task.Delay(Interval, TimeProvider.System); // paces the load
            }
        }
    }
}
