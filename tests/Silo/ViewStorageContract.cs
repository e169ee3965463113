using Diststore.Cluster.Paxos;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;
using Diststore.Silo.Voters;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Silo.Tests;

/// <summary>
/// The contract of all view storages. Two concurrent registries are harmless only if the storage accepts one of two
/// decisions on the same state.
/// </summary>
public abstract class ViewStorageContract
{
    private const int Rounds = 20;
    private const int Contenders = 8;

    [Fact]
    public async Task A_new_storage_has_no_view()
    {
        StoredView stored = await (await CreateAsync()).ReadAsync();
        Assert.Null(stored.View);
        Assert.Null(stored.Committed);
    }

    [Fact]
    public async Task A_stored_view_is_read_back()
    {
        IViewStorage storage = await CreateAsync();
        MasterView[] views =
        [
            View(1),
            View(2) with
            {
                Other = null,
                OtherInSync = false,
            },
            View(3) with
            {
                OtherInSync = false,
            },
        ];
        foreach (MasterView view in views)
        {
            Assert.True(await storage.TryReplaceAsync(await storage.ReadAsync(), view, null));
            StoredView stored = await storage.ReadAsync();
            Assert.Equal(view, stored.View);
            Assert.NotNull(stored.Tag);
        }
    }

    [Fact]
    public async Task The_committed_position_is_stored_with_the_view()
    {
        IViewStorage storage = await CreateAsync();
        MasterView view = View(3);
        var committed = new CommittedLog(
            view.Timeline,
            new LogPosition(3, 20),
            new DateTimeOffset(2026, 1, 2, 3, 4, 5, TimeSpan.Zero)
        );
        Assert.True(await storage.TryReplaceAsync(await storage.ReadAsync(), view, null));
        StoredView before = await storage.ReadAsync();
        Assert.Null(before.Committed);

        // The same view with another position is another content, also for a storage that skips equal ones.
        Assert.True(await storage.TryReplaceAsync(before, view, committed));
        StoredView after = await storage.ReadAsync();
        Assert.Equal((view, committed), (after.View, after.Committed));
        Assert.False(await storage.TryReplaceAsync(before, View(4), null));
    }

    [Fact]
    public async Task A_first_view_is_stored_only_if_there_is_none()
    {
        IViewStorage storage = await CreateAsync();
        StoredView none = await storage.ReadAsync();
        Assert.True(await storage.TryReplaceAsync(none, View(1), null));
        Assert.False(await storage.TryReplaceAsync(none, View(2), null));
        Assert.Equal(1, (await storage.ReadAsync()).View!.Epoch);
    }

    [Fact]
    public async Task A_view_replaces_only_the_one_that_was_read()
    {
        IViewStorage storage = await CreateAsync();
        await storage.TryReplaceAsync(await storage.ReadAsync(), View(1), null);
        StoredView first = await storage.ReadAsync();
        Assert.True(await storage.TryReplaceAsync(first, View(2), null));
        Assert.False(await storage.TryReplaceAsync(first, View(3), null));
        Assert.Equal(2, (await storage.ReadAsync()).View!.Epoch);
    }

    [Fact]
    public async Task One_of_many_concurrent_writes_wins()
    {
        for (int round = 0; round < Rounds; round++)
        {
            // Stores the first view and then replaces it.
            IViewStorage storage = await CreateAsync();
            await OneWinsAsync(storage);
            await OneWinsAsync(storage);
        }
    }

    internal abstract Task<IViewStorage> CreateAsync();

    private static async Task OneWinsAsync(IViewStorage storage)
    {
        StoredView read = await storage.ReadAsync();
        long epoch = (read.View?.Epoch ?? 0) + 1;
        MasterView[] views = [.. Enumerable.Range(0, Contenders).Select(_ => View(epoch))];
        bool?[] won = await Task.WhenAll(views.Select(view => Task.Run(() => TryReplaceAsync(storage, read, view))));

        int winner = Array.IndexOf(views, (await storage.ReadAsync()).View);
        Assert.True(winner >= 0 && won[winner] != false, "the stored view is not that of a winner");
        Assert.DoesNotContain(true, won.Where((_, i) => i != winner));
    }

    // Returns null if the outcome is unknown. That happens with voters on a busy machine.
    private static async Task<bool?> TryReplaceAsync(IViewStorage storage, StoredView read, MasterView view)
    {
        try
        {
            return await storage.TryReplaceAsync(read, view, null);
        }
        catch (IOException)
        {
            return null;
        }
    }

    private static MasterView View(long epoch) =>
        new(epoch, Guid.NewGuid(), Master("a"), Master("b"), OtherInSync: true);

    private static MasterId Master(string name) => new(name, Guid.NewGuid(), Guid.NewGuid());
}

public sealed class StandaloneVoterViewStorageTests : ViewStorageContract
{
    internal override Task<IViewStorage> CreateAsync() =>
        Task.FromResult<IViewStorage>(
            new MetadataViewStorage(new StandaloneVoter(NullLoggerFactory.Instance).Metadata, TimeProvider.System)
        );
}

public sealed class VotersViewStorageTests : ViewStorageContract, IAsyncLifetime
{
    private VoterGroup? _voters;

    public async ValueTask InitializeAsync() => _voters = await VoterGroup.StartAsync();

    public async ValueTask DisposeAsync() => await _voters!.DisposeAsync();

    internal override async Task<IViewStorage> CreateAsync()
    {
        MetadataClient register = _voters!.Register();
        Guid stored = (await register.GetAsync()).View.Tag;
        await register.ChangeAsync(new DocumentChange(Guid.NewGuid(), DocumentKind.View, stored, []));
        return new MetadataViewStorage(register, TimeProvider.System);
    }
}
