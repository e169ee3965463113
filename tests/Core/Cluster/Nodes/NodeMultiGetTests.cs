using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Views;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Cluster.Nodes;

/// <summary>
/// Multi-key reads at a node that is no master: it serves cached entries and fetches the other keys together.
/// </summary>
public sealed class NodeMultiGetTests : IAsyncLifetime
{
    private static readonly Guid Timeline = Guid.NewGuid();
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(60);

    private readonly FakePair _pair = new();
    private readonly FailingStore _store = new();
    private readonly Dictionary<string, Entry> _there = new(StringComparer.Ordinal);
    private Node _node = null!;
    private bool _isTold;

    public async ValueTask InitializeAsync() => await StartAsync();

    // For the tests in which the primary never answers, and the node has to give up.
    private async Task RestartWithShortTimeoutAsync()
    {
        await _node.StopAsync();
        await StartAsync(replyTimeout: TimeSpan.FromMilliseconds(500));
    }

    private async Task StartAsync(TimeSpan? replyTimeout = null)
    {
        _isTold = false;
        var settings = new NodeSettings
        {
            Name = OneNode.Name,
            MaxStaleness = TimeSpan.FromHours(1),
            WhoHasTimeout = TimeSpan.FromMilliseconds(1),
        };
        settings = settings with { ReplyTimeout = replyTimeout ?? settings.ReplyTimeout };
        _node = new NodeBuilder(_store, _pair) { Settings = settings }.Build();
        _pair.View = new MasterView(2, Timeline, _pair.Primary, null, OtherInSync: false);
        _pair.OnFollow = _ =>
        {
            _isTold = true;
            return new InvalidationReply(
                _pair.View!,
                new InvalidationPage(Timeline, [], Point(1), IsComplete: true, RequiresReset: false, TimeSpan.Zero)
            );
        };
        _pair.OnFetch = Fetched;
        _node.Start();
        await Eventually.TrueAsync(() => Volatile.Read(ref _isTold));

        // The node caches entries as soon as it has applied the first response.
        Put("first", 1);
        using var deadline = new CancellationTokenSource(Deadline);
        while (!(await _node.GetAsync("first")).IsStored)
        {
            deadline.Token.ThrowIfCancellationRequested();
        }

        _pair.Fetches.Clear();
        _pair.FetchCalls.Clear();
    }

    public async ValueTask DisposeAsync() => await _node.StopAsync();

    [Fact]
    public async Task Missing_keys_are_fetched_in_one_call_and_kept()
    {
        string[] keys = [.. Enumerable.Range(0, 20).Select(static i => $"k{i}")];
        Array.ForEach(keys, key => Put(key, 1));
        await _node.ReadManyAsync(new MultiGetRequest(keys[..5]));
        _pair.FetchCalls.Clear();

        MultiGetResult result = await ReadAsync(default, [.. keys, "none"]);
        Assert.Equal([.. keys, null], result.Entries.Select(static entry => entry?.Key));
        Assert.Equal((ForwardReason.Miss, true), (result.Read.ForwardReason, result.Read.IsStored));
        Assert.Equal([16], _pair.FetchCalls);

        MultiGetResult held = await ReadAsync(default, [.. keys, "none"]);
        Assert.Equal((ForwardReason.None, null), (held.Read.ForwardReason, held.Next));
        Assert.Equal([.. keys, null], held.Entries.Select(static entry => entry?.Key));
        Assert.Equal([16], _pair.FetchCalls);
    }

    [Fact]
    public async Task While_the_masters_are_missing_the_status_counts_no_cached_keys()
    {
        ClusterStatus status = await _node.Admin.GetStatusAsync(); // the primary answers no ping

        Assert.Equal(0, status.Nodes.Single(static node => node.Reachable).Keys);
        Assert.Equal(1, (await _node.Calls.Peer.PingAsync(write: false)).Keys);
    }

    [Fact]
    public async Task Many_missing_keys_are_fetched_in_batches_until_the_result_is_full()
    {
        string[] keys = [.. Enumerable.Range(0, MultiGetRequest.MaxKeys).Select(static i => $"k{i}")];
        Array.ForEach(keys, key => Put(key, 1));
        Assert.Equal(
            keys.Length,
            (await ReadAsync(new ReadOptions(NoStore: true), keys)).Entries.OfType<Entry>().Count()
        );
        Assert.Equal([256, 256, 256, 232], _pair.FetchCalls);

        _pair.FetchCalls.Clear();
        Array.ForEach(keys, key => Put(key, 100_000));
        MultiGetResult result = await ReadAsync(new ReadOptions(NoStore: true), keys);
        Assert.Equal((83, 83), (result.Entries.Count, result.Next));
        Assert.Equal([256], _pair.FetchCalls);
        Assert.Equal(0, (await _node.Calls.Peer.PingAsync(write: false)).Keys - 1);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    [InlineData(2)]
    public async Task The_primary_gets_the_options_of_the_read(int which)
    {
        Put("a", 1);
        await _node.ReadManyAsync(new MultiGetRequest(["a"]));
        _pair.Fetches.Clear();
        ReadOptions options = which switch
        {
            0 => new ReadOptions(MaxAge: TimeSpan.Zero),
            1 => new ReadOptions(MinSequence: 100),
            _ => new ReadOptions(OnlyIfCached: true),
        };
        MultiGetResult result = await _node.ReadManyAsync(new MultiGetRequest(["a", "none"], options));
        Assert.Equal(which == 2 ? ReadOutcome.NotCached : ReadOutcome.Found, result.Read.Outcome);
        Assert.Equal(which == 2 ? 0 : 2, _pair.Fetches.Count);
        Assert.All(_pair.Fetches, asked =>
        {
            Assert.Equal(which == 0, asked.IsStrong);
            Assert.Equal(which == 1 ? 100 : 0, asked.MinSequence);
        });
        if (which == 2)
        {
            Assert.StartsWith("keys[1]:", result.Read.Detail, StringComparison.Ordinal);
            Assert.Equal(
                ReadOutcome.Found,
                (await _node.ReadManyAsync(new MultiGetRequest(["a"], options))).Read.Outcome
            );
        }
    }

    [Fact]
    public async Task A_cached_entry_with_an_unknown_expiry_is_fetched_from_the_primary()
    {
        // Like a cached entry on the node that wrote it.
        Put("a", 1, timeToLive: TimeSpan.FromHours(1), isTold: false);
        Assert.True((await _node.GetAsync("a")).IsStored);
        Assert.Equal(ForwardReason.None, (await _node.GetAsync("a")).ForwardReason);
        Put("a", 1, timeToLive: TimeSpan.FromHours(1));
        MultiGetResult result = await ReadAsync(default, "a");
        Assert.NotNull(result.Entries[0]!.ExpiresAt);
        _pair.Fetches.Clear();
        Assert.Equal(result.Entries[0]!.ExpiresAt, (await ReadAsync(default, "a")).Entries[0]!.ExpiresAt);
        Assert.Empty(_pair.Fetches);
    }

    [Fact]
    public async Task If_the_batch_fails_each_key_is_read_alone()
    {
        Put("a", 1);
        Put("b", 2);
        int calls = 0;
        _pair.OnFetch = request =>
            Interlocked.Increment(ref calls) <= 3 ? throw new TimeoutException() : Fetched(request);
        MultiGetResult result = await ReadAsync(default, "a", "none", "b");
        Assert.Equal(["a", null, "b"], result.Entries.Select(static entry => entry?.Key));
        Assert.True(calls > 3);
    }

    [Fact]
    public async Task An_unknown_key_fails_the_read_and_is_named()
    {
        await RestartWithShortTimeoutAsync();
        await ReadAsync(default, "first");
        _pair.OnFetch = static _ => throw new TimeoutException();
        MultiGetResult result = await _node
            .ReadManyAsync(new MultiGetRequest(["first", "a", "b"]))
            .AsTask()
            .WaitAsync(Deadline);
        Assert.Equal(ReadOutcome.Unavailable, result.Read.Outcome);
        Assert.StartsWith("keys[1]: the current value is unknown: ", result.Read.Detail, StringComparison.Ordinal);
        Assert.Equal(ReadOutcome.Found, (await _node.ReadManyAsync(new MultiGetRequest(["first"]))).Read.Outcome);
    }

    [Fact]
    public async Task A_strong_read_collects_one_state_of_the_primary()
    {
        Entry?[] all = [Made("a", 1), null, Made("b", 2), Made("c", 3)];
        _pair.OnSnapshot = _ => new Reply<Entry?[]>(all, Node: "p");
        MultiGetResult result = await ReadAsync(new ReadOptions(IsStrong: true), "a", "none", "b", "c");
        Assert.Equal(all, result.Entries);
        Assert.Equal(
            (ForwardReason.Request, OneNode.Name, null),
            (result.Read.ForwardReason, result.Read.Node, result.Next)
        );

        _pair.OnSnapshot = _ => Refusal.Busy(RefusalText.TooManySnapshots);
        Assert.Equal(
            ReadOutcome.Busy,
            (await _node.ReadManyAsync(new MultiGetRequest(["a"], new ReadOptions(IsStrong: true)))).Read.Outcome
        );
    }

    [Fact]
    public async Task A_strong_read_that_finds_no_primary_is_unavailable()
    {
        await RestartWithShortTimeoutAsync();
        _pair.OnSnapshot = _ => Refusal.NotPrimary(_pair.View);
        MultiGetResult nobody = await _node
            .ReadManyAsync(new MultiGetRequest(["a"], new ReadOptions(IsStrong: true)))
            .AsTask()
            .WaitAsync(Deadline);
        Assert.Equal(ReadOutcome.Unavailable, nobody.Read.Outcome);
    }

    [Theory]
    [InlineData(MultiGetRequest.MaxKeys, 3)] // 2 calls begin at once; 1,500 keys need 2 further calls
    [InlineData(45, 48)] // a reply has room for one read, so the other reads are sent again, alone
    public async Task Concurrent_strong_reads_share_calls(int entriesInReply, int minCalls)
    {
        var gate = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var keysOfCalls = new List<int>();
        _pair.SnapshotGate = gate.Task;
        _pair.OnSnapshot = query =>
        {
            keysOfCalls.Add(query.Keys.Length);
            Entry?[] entries = [.. query.Keys.Take(entriesInReply).Select(static key => Made(key, 1))];
            return new Reply<Entry?[]>(entries, Node: "p");
        };
        string[][] reads = [.. Enumerable.Range(0, 52).Select(KeysOfRead)];

        Task<MultiGetResult>[] results = [.. reads.Select(keys => ReadAsync(new ReadOptions(IsStrong: true), keys))];
        gate.SetResult();

        for (int i = 0; i < reads.Length; i++)
        {
            Assert.Equal(reads[i], (await results[i]).Entries.Select(static entry => entry!.Key));
        }

        Assert.InRange(keysOfCalls.Count, minCalls, minCalls + 4);
        Assert.InRange(keysOfCalls.Max(), 31, MultiGetRequest.MaxKeys);

        static string[] KeysOfRead(int read) => [.. Enumerable.Range(0, 30).Select(key => $"{read}-{key}")];
    }

    [Theory]
    [InlineData(0, new[] { 1000, 200 })]
    [InlineData(MultiGetRequest.MaxValueBytes, new[] { 1000, 100, 100 })]
    public async Task A_batch_of_strong_reads_ends_at_its_byte_limit(int firstValueBytes, int[] expectedKeysOfCalls)
    {
        var gate = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var keysOfCalls = new List<int>();
        _pair.SnapshotGate = gate.Task;
        _pair.OnSnapshot = query =>
        {
            keysOfCalls.Add(query.Keys.Length);
            Entry?[] entries = [.. query.Keys.Select(key => Made(key, key == "0-0" ? firstValueBytes : 0))];
            return new Reply<Entry?[]>(entries, Node: "p");
        };

        // The first reads have a call each. The twelve reads behind them form one batch, and ten fit into its first
        // call.
        string[][] firstReads = [.. Enumerable.Range(0, BatchLimits.MaxConcurrentCalls).Select(KeysOfFirstRead)];
        string[][] reads = [.. firstReads, .. Enumerable.Range(0, 12).Select(KeysOfRead)];
        Task<MultiGetResult>[] results = [.. reads.Select(keys => ReadAsync(new ReadOptions(IsStrong: true), keys))];
        gate.SetResult();

        for (int i = 0; i < reads.Length; i++)
        {
            Assert.Equal(reads[i], (await results[i]).Entries.Select(static entry => entry!.Key));
        }

        Assert.Equal(expectedKeysOfCalls, keysOfCalls.Where(static keys => keys > 1));

        static string[] KeysOfFirstRead(int read) => [$"first-{read}"];
        static string[] KeysOfRead(int read) => [.. Enumerable.Range(0, 100).Select(key => $"{read}-{key}")];
    }

    [Fact, Trait("Category", "long")]
    public async Task The_number_of_waiting_reads_is_limited()
    {
        await RestartWithShortTimeoutAsync();
        _pair.OnSnapshot = static _ => throw new TimeoutException();
        Task<MultiGetResult>[] asked =
        [
            .. Enumerable
                .Range(0, (BatchLimits.MaxWaitingBatches + 1) * BatchLimits.MaxRequests)
                .Select(_ => _node.ReadManyAsync(new MultiGetRequest(["a"], new ReadOptions(IsStrong: true))).AsTask()),
        ];
        MultiGetResult[] results = await Task.WhenAll(asked).WaitAsync(Deadline);
        Assert.All(results, static result =>
            Assert.True(result.Read.Outcome is ReadOutcome.Unavailable or ReadOutcome.Busy)
        );
        Assert.InRange(
            results.Count(static result => result.Read.Outcome == ReadOutcome.Unavailable),
            BatchLimits.MaxConcurrentCalls + BatchLimits.MaxRequests,
            results.Length - 1
        );
        Assert.Contains("too many", results[^1].Read.Detail, StringComparison.Ordinal);
    }

    private static LogPosition Point(long sequence) => new(2, sequence);

    private static Entry Made(string key, int bytes) => new(key, new byte[bytes], null, Point(1));

    private void Put(string key, int bytes, TimeSpan? timeToLive = null, bool isTold = true) =>
        _there[key] = Made(key, bytes) with
        {
            ExpiresAt = isTold ? TimeProvider.System.GetUtcNow() + timeToLive : null,
            Format = timeToLive?.ToString(),
        };

    private FetchReply Fetched(FetchRequest request) =>
        _there.TryGetValue(request.Key, out Entry? entry)
            ? new FetchReply(
                FetchStatus.Found,
                entry,
                RemainingTimeToLive: entry.Format.ContentType is { } timeToLive
                    ? TimeSpan.Parse(timeToLive, null)
                    : null,
                CompleteThrough: Point(1),
                Timeline: Timeline
            )
            : new FetchReply(FetchStatus.NotFound, CompleteThrough: Point(1), Timeline: Timeline);

    private async Task<MultiGetResult> ReadAsync(ReadOptions options, params string[] keys)
    {
        MultiGetResult result = await _node
            .ReadManyAsync(new MultiGetRequest(keys, options))
            .AsTask()
            .WaitAsync(Deadline);
        Assert.True(result.Read.Outcome == ReadOutcome.Found, result.Read.Detail);
        return result;
    }
}
