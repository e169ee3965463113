using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes;
using Diststore.Cluster.Replication.Primary.Reads;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Cluster.Replication;

/// <summary>Reads of many keys on a primary: the size of an answer, and consistent snapshots.</summary>
public sealed class MultiGetTests : IAsyncLifetime
{
    private const int MiB = 1 << 20;

    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(60);
    private static readonly ReadOptions Strong = new(IsStrong: true);

    private readonly FailingStore _store = new();
    private readonly OneNode _transport = new();
    private Node _node = null!;

    public ValueTask InitializeAsync()
    {
        Start(minInSync: 1);
        return ValueTask.CompletedTask;
    }

    public async ValueTask DisposeAsync()
    {
        _store.Gate?.TrySetResult();
        await _node.StopAsync();
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Results_are_in_the_order_of_the_keys(bool isStrong)
    {
        await PutAsync("a", 1);
        await PutAsync("b", 2, TimeSpan.FromHours(1));
        await PutAsync("gone", 3);
        await _node.WriteAsync(new Write("gone", null));
        MultiGetResult result = await ReadAsync(isStrong, "b", "none", "a", "gone", "b");
        Assert.Equal([2, null, 1, null, 2], result.Entries.Select(static entry => entry?.Value!.Length));
        Assert.True(result.Entries[0]!.ExpiresAt > DateTimeOffset.UtcNow);
        Assert.Equal((null, OneNode.Name), (result.Next, result.Read.Node));
        Assert.Equal(isStrong ? ForwardReason.Request : ForwardReason.None, result.Read.ForwardReason);
        MultiGetResult held = await ReadAsync(isStrong, "a", "b");
        Assert.Equal(isStrong ? ForwardReason.Request : ForwardReason.None, held.Read.ForwardReason);
        Assert.Equal((0, null), ((await ReadAsync(isStrong)).Entries.Count, (await ReadAsync(isStrong)).Next));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task An_answer_has_at_most_8_MiB_of_values_and_says_where_to_continue(bool isStrong)
    {
        await PutAsync("4a", 4 * MiB);
        await PutAsync("4b", 4 * MiB);
        await PutAsync("1", 1);
        await PutAsync("0", 0);
        await PutAsync("9", 9 * MiB);

        // Exactly at the limit. Missing keys cost nothing.
        await ShowsAsync(null, "none", "4a", "4b", "0", "none");
        await ShowsAsync(2, "4a", "4b", "1", "0");
        await ShowsAsync(2, "4a", "1", "4b", "0");
        await ShowsAsync(3, "none", "4a", "4b", "1");

        // At least one, even if it is too large.
        await ShowsAsync(1, "9", "0");
        await ShowsAsync(null, "9");
        await ShowsAsync(1, "none", "9");

        async Task ShowsAsync(int? next, params string[] keys)
        {
            MultiGetResult result = await ReadAsync(isStrong, keys);
            Assert.Equal(next, result.Next);
            Assert.Equal(
                keys.Take(next ?? keys.Length).Where(static key => key != "none"),
                result.Entries.OfType<Entry>().Select(static entry => entry.Key)
            );
            Assert.Equal(next ?? keys.Length, result.Entries.Count);
        }
    }

    [Fact, Trait("Category", "long")]
    public async Task A_thousand_keys_of_the_longest_kind_fit()
    {
        string[] keys =
        [
            .. Enumerable
                .Range(0, MultiGetRequest.MaxKeys)
                .Select(static i => $"{i:0000}".PadRight(KeyRules.MaxBytes, 'k')),
        ];
        await Task.WhenAll(keys.Select(key => PutAsync(key, MultiGetRequest.MaxValueBytes / MultiGetRequest.MaxKeys)));
        foreach (bool isStrong in new[] { false, true })
        {
            MultiGetResult result = await ReadAsync(isStrong, keys);
            Assert.Equal((MultiGetRequest.MaxKeys, null), (result.Entries.OfType<Entry>().Count(), result.Next));
        }
    }

    [Fact]
    public async Task A_strong_read_returns_one_state_during_writes()
    {
        await PutAsync("a", 8);
        await PutAsync("b", 8);
        using var stop = new CancellationTokenSource();
        Task writer = Task.Run(async () =>
        {
            for (long i = 0; !stop.IsCancellationRequested; i++)
            {
                await _node.WriteAsync(new Write("a", BitConverter.GetBytes(i)));
                await _node.WriteAsync(new Write("b", BitConverter.GetBytes(i)));
            }
        });
        var seen = new HashSet<long>();
        using var deadline = new CancellationTokenSource(Deadline);
        while (seen.Count < 100)
        {
            deadline.Token.ThrowIfCancellationRequested();
            MultiGetResult result = await ReadAsync(true, "b", "a");
            (long b, long a) = (
                BitConverter.ToInt64(result.Entries[0]!.Value),
                BitConverter.ToInt64(result.Entries[1]!.Value)
            );
            Assert.InRange(a - b, 0, 1);
            seen.Add(a);
        }

        await stop.CancelAsync();
        await writer;
    }

    [Fact]
    public async Task Expired_entries_are_deleted_before_a_strong_read_reports_them_missing()
    {
        await PutAsync("kept", 1);
        _store.SweepsNothing = true;
        WriteResult written = await _node.WriteAsync(new Write("short", [1], TimeToLive: TimeSpan.FromTicks(1)));
        MultiGetResult result = await ReadAsync(true, "short", "kept", "short");
        Assert.Equal([null, "kept", null], result.Entries.Select(static entry => entry?.Key));
        Entry? tombstone = await _store.ReadAsync("short");
        Assert.True(tombstone is { IsTombstone: true } && tombstone.Version > written.Version);
        Assert.Equal(tombstone.Version, _store.State.Applied);
    }

    [Fact]
    public async Task If_the_delete_cannot_be_ordered_a_strong_read_has_no_answer()
    {
        await PutAsync("short", 1, TimeSpan.FromTicks(1), sweeps: false);
        await _node.StopAsync();
        Start(minInSync: 2);
        MultiGetResult result = await _node
            .ReadManyAsync(new MultiGetRequest(["short"], Strong))
            .AsTask()
            .WaitAsync(Deadline);
        Assert.Equal(ReadOutcome.Unavailable, result.Read.Outcome);
        Assert.Contains("some of these keys have expired", result.Read.Detail, StringComparison.Ordinal);

        // Other entries can still be read.
        Assert.Equal(
            ReadOutcome.Found,
            (await _node.ReadManyAsync(new MultiGetRequest(["none"], Strong))).Read.Outcome
        );
    }

    [Fact]
    public async Task Concurrent_snapshots_are_limited_and_the_others_wait()
    {
        await _node.StopAsync();
        Start(minInSync: 1, TimeSpan.FromMilliseconds(250));
        await PutAsync("a", MiB); // too long for a read without waiting
        _store.Gate = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        _store.AtGate = 0;
        Task<Reply<Entry?[]>>[] asked =
        [
            .. Enumerable
                .Range(0, PrimaryReads.MaxSnapshots)
                .Select(_ => _node.Calls.Primary.ReadSnapshotAsync(new MultiGetRequest(["a"]))),
        ];
        Assert.Equal(
            RefusalCode.Busy,
            (await _node.Calls.Primary.ReadSnapshotAsync(new MultiGetRequest(["a"])).WaitAsync(Deadline)).Refusal?.Code
        );
        Assert.Equal(PrimaryReads.MaxSnapshots, _store.AtGate);
        _store.Gate.SetResult();
        Assert.All(await Task.WhenAll(asked).WaitAsync(Deadline), static reply => Assert.Null(reply.Refusal));
        asked =
        [
            .. Enumerable
                .Range(0, 4 * PrimaryReads.MaxSnapshots)
                .Select(_ => _node.Calls.Primary.ReadSnapshotAsync(new MultiGetRequest(["a"]))),
        ];
        Assert.All(await Task.WhenAll(asked).WaitAsync(Deadline), static reply => Assert.Null(reply.Refusal));
    }

    [Fact]
    public async Task A_gateway_gets_one_message_and_at_least_one_entry()
    {
        foreach (string key in new[] { "a", "b", "c" })
        {
            await PutAsync(key, 600_000);
        }

        ReadResult[] first = await _node.ReadFirstAsync(new MultiGetRequest(["none", "a", "b", "c"]));
        Assert.Equal([ReadOutcome.NotFound, ReadOutcome.Found], first.Select(static result => result.Outcome));
        Assert.NotNull(first[1].Origin);
        ReadResult[] least = await _node.ReadFirstAsync(new MultiGetRequest(["b", "c"]));
        Assert.Equal("b", Assert.Single(least).Entry!.Key);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_store_that_cannot_be_read_gives_no_answer(bool isStrongFirst)
    {
        await PutAsync("a", 1);
        _store.FailsReads = true;
        ReadOptions[] reads = isStrongFirst ? [Strong, default] : [default, Strong];
        foreach (ReadOptions options in reads)
        {
            MultiGetResult result = await _node
                .ReadManyAsync(new MultiGetRequest(["a"], options))
                .AsTask()
                .WaitAsync(Deadline);
            Assert.Equal(ReadOutcome.Unavailable, result.Read.Outcome);
        }
    }

    private async Task<MultiGetResult> ReadAsync(bool isStrong, params string[] keys)
    {
        MultiGetResult result = await _node.ReadManyAsync(new MultiGetRequest(keys, isStrong ? Strong : default));
        Assert.True(result.Read.Outcome == ReadOutcome.Found, result.Read.Detail);
        return result;
    }

    private async Task PutAsync(string key, int bytes, TimeSpan? timeToLive = null, bool sweeps = true)
    {
        _store.SweepsNothing = !sweeps;
        Assert.Equal(
            WriteOutcome.Created,
            (await _node.WriteAsync(new Write(key, new byte[bytes], TimeToLive: timeToLive))).Outcome
        );
    }

    private void Start(int minInSync, TimeSpan? replyTimeout = null)
    {
        var settings = new NodeSettings { Name = OneNode.Name, MinInSync = minInSync };
        settings = settings with { ReplyTimeout = replyTimeout ?? settings.ReplyTimeout };
        _node = new NodeBuilder(_store, _transport) { Settings = settings }.Build();
        _node.Start();
    }
}
