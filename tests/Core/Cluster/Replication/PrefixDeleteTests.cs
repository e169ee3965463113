using Diststore.Cluster.Nodes;
using Diststore.Cluster.Replication.Primary.Writes;
using Diststore.Core.Model;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Cluster.Replication;

/// <summary>Deletes by prefix: limited, resumable, and concurrent with other writers.</summary>
public sealed class PrefixDeleteTests : IAsyncLifetime
{
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(60);

    private readonly FailingStore _store = new();
    private readonly OneNode _transport = new();
    private Node _node = null!;

    public Task InitializeAsync()
    {
        _node = new NodeBuilder(_store, _transport).Build();
        _node.Start();
        return Task.CompletedTask;
    }

    public Task DisposeAsync() => _node.StopAsync();

    [Fact]
    public async Task Deletes_only_keys_with_the_prefix()
    {
        await PutAsync(["a", "p", "p/1", "p/2", "pp", "q"]);
        Assert.Equal((WriteOutcome.Done, 2L, false), Of(await DeleteAsync("p/", 100)));
        Assert.Equal(["a", "p", "pp", "q"], await KeysAsync());
        Assert.Equal((WriteOutcome.Done, 2L, true), Of(await DeleteAsync("", 2)));
        Assert.Equal((WriteOutcome.Done, 2L, false), Of(await DeleteAsync("", 100)));
        Assert.Empty(await KeysAsync());
    }

    [Fact, Trait("Category", "long")]
    public async Task One_request_deletes_several_pages_and_the_limit_is_exact()
    {
        int many = (3 * PrimaryDeletes.MaxKeys) + 7;
        await PutAsync([.. Enumerable.Range(0, many).Select(static i => $"p/{i:00000}")]);
        int limit = PrimaryDeletes.MaxKeys + 1;
        Assert.Equal((WriteOutcome.Done, (long)limit, true), Of(await DeleteAsync("p/", limit)));
        Assert.Equal(many - limit, _store.State.Entries);

        // After the tombstones of the earlier ones.
        Assert.Equal(
            (WriteOutcome.Done, (long)many - limit, false),
            Of(await DeleteAsync("p/", PrefixDelete.MaxLimit))
        );
        Assert.Equal(0, _store.State.Entries);
    }

    [Fact, Trait("Category", "long")]
    public async Task Other_clients_can_write_between_pages()
    {
        const int Others = 4;
        await PutAsync([.. Enumerable.Range(0, 5000).Select(static i => $"p/{i:00000}")]);
        _store.CloseGate();
        Task<PrefixDeleteResult> deleting = DeleteAsync("p/", PrefixDelete.MaxLimit);
        for (int page = 1; page <= Others; page++)
        {
            // It scans for the next keys. The previous page is done and the queue is empty.
            await _store.UntilAtGateAsync(page, Deadline);
            Assert.Equal(
                WriteOutcome.Created,
                (await _node.WriteAsync(new Write($"other/{page}", [1])).AsTask().WaitAsync(Deadline)).Outcome
            );
            TaskCompletionSource gate = _store.Gate!;
            _store.Gate =
                page < Others ? new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously) : null;
            gate.SetResult();
        }

        Assert.Equal(5000, (await deleting).Deleted);
        Assert.Equal(Others, _store.State.Entries);
    }

    [Fact]
    public async Task Requests_beyond_the_limit_of_concurrent_pages_are_rejected()
    {
        await PutAsync(["p/1"]);
        var gate = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        (_store.Gate, int before) = (gate, _store.AtGate);
        Task<PrefixDeleteResult>[] waiting =
        [
            .. Enumerable.Range(0, PrimaryDeletes.MaxPages).Select(_ => DeleteAsync("p/", 10)),
        ];
        await Eventually.TrueAsync(() => Volatile.Read(ref _store.AtGate) == before + PrimaryDeletes.MaxPages);
        PrefixDeleteResult beyond = await DeleteAsync("p/", 10);
        Assert.Equal((WriteOutcome.Busy, 0L), (beyond.Outcome, beyond.Deleted));
        _store.Gate = null;
        gate.SetResult();
        Assert.Equal(1, (await Task.WhenAll(waiting)).Sum(static result => result.Deleted));
    }

    [Fact]
    public async Task A_page_for_another_epoch_deletes_nothing()
    {
        await PutAsync(["p/1"]);
        PrefixDeleteReply reply = await _node.Calls.Primary.DeletePrefixPageAsync(
            new PrefixDeleteRequest(_node.KnownView!.Epoch + 1, "p/", null, 10)
        );
        Assert.Equal((WriteOutcome.NotPrimary, 0), (reply.Status, reply.Deleted));
        Assert.Equal(1, _store.State.Entries);
    }

    [Fact]
    public async Task Keys_that_are_found_after_the_role_ended_do_not_block_the_request()
    {
        await PutAsync(["p/1"]);
        _store.CloseGate();
        Task<PrefixDeleteResult> deleting = DeleteAsync("p/", 10);
        await _store.UntilAtGateAsync(1, Deadline);
        _store.FailsWrites = true;
        Assert.Equal(
            WriteOutcome.Unknown,
            (await _node.WriteAsync(new Write("q", [1])).AsTask().WaitAsync(Deadline)).Outcome
        );
        _store.Gate!.SetResult();

        // It is certain that nothing was done.
        PrefixDeleteResult result = await deleting;
        Assert.Equal((WriteOutcome.Unavailable, 0L), (result.Outcome, result.Deleted));
    }

    [Fact]
    public async Task If_the_disk_fails_the_outcome_is_unknown_and_the_deleted_keys_are_counted()
    {
        await PutAsync([.. Enumerable.Range(0, 10).Select(static i => $"p/{i}")]);
        _store.FailsWrites = true;
        PrefixDeleteResult result = await DeleteAsync("p/", 10);
        Assert.Contains(result.Outcome, new[] { WriteOutcome.Unknown, WriteOutcome.Unavailable });
        Assert.Contains("0 keys were deleted before", result.Detail, StringComparison.Ordinal);
    }

    private static (WriteOutcome, long, bool) Of(PrefixDeleteResult result) =>
        (result.Outcome, result.Deleted, result.HasMore);

    private Task<PrefixDeleteResult> DeleteAsync(string prefix, int limit) =>
        _node.DeleteAsync(new PrefixDelete(prefix, limit)).AsTask().WaitAsync(Deadline);

    private async Task<IEnumerable<string>> KeysAsync() =>
        (await _node.ListAsync(new ListQuery("", null, 1000))).Value!.Keys.Select(static key => key.Key);

    private async Task PutAsync(IReadOnlyList<string> keys)
    {
        foreach (string[] some in keys.Chunk(2000))
        {
            WriteResult[] results = await Task.WhenAll(
                    some.Select(key => _node.WriteAsync(new Write(key, [1])).AsTask())
                )
                .WaitAsync(Deadline);
            Assert.All(results, static result => Assert.Equal(WriteOutcome.Created, result.Outcome));
        }
    }
}
