using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Server.Settings;
using Diststore.Silo.Hosting;
using Diststore.Silo.Settings;
using Diststore.Storage;
using Diststore.Tests.Common;

namespace Diststore.Silo.Tests;

/// <summary>Operations on the data of a stopped node, which is a voter.</summary>
public sealed class OfflineOperationsTests : IDisposable
{
    private readonly TempDirectory _folder = new();
    private readonly SiloSettings _settings;

    public OfflineOperationsTests()
    {
        string data = Path.Combine(_folder.Path, "data");
        _settings = new SiloSettings
        {
            Node = { Name = "a" },
            Cluster = { Join = ["127.0.0.1"] },
            Data = { Path = data },
        };
    }

    private string FirstView => Path.Combine(_settings.VoterPath, "first-view.json");

    public void Dispose() => _folder.Dispose();

    [Fact]
    public async Task A_restore_is_described_and_then_leaves_a_store_and_a_view_for_the_next_start()
    {
        string file = Path.Combine(_folder.Path, "backup");
        await using (RocksStore store = Open())
        {
            await WriteAsync(store, "before");
            await using FileStream backup = File.Create(file);
            await store.BackupAsync(backup);
            await WriteAsync(store, "after");
        }

        string described = await RunAsync(OfflineAction.Restore, file, isDryRun: true);
        Assert.Contains("with 1 entries up to 1-1.\nThis replaces the store in ", described, StringComparison.Ordinal);
        Assert.Contains(
            "It has 2 keys and 0 local-only ones, and its log ends at 1-2.",
            described,
            StringComparison.Ordinal
        );
        Assert.False(File.Exists(FirstView));
        Assert.Equal(2, await CountAsync());

        string done = await RunAsync(OfflineAction.Restore, file);
        Assert.Contains(
            "The new cluster starts with 1 key.\nOn every other node run: diststore restore --empty\n",
            done,
            StringComparison.Ordinal
        );
        Assert.True(File.Exists(FirstView));
        Assert.Equal(1, await CountAsync());
    }

    [Fact]
    public async Task Only_the_named_node_is_a_source_and_a_store_in_use_is_not_deleted()
    {
        await using (RocksStore store = Open())
        {
            await WriteAsync(store, "key");
            Assert.Contains(
                "stop the node first",
                await RefuseAsync(OfflineAction.Empty, ""),
                StringComparison.Ordinal
            );
        }

        Assert.Contains(
            "this node is a, not b",
            await RefuseAsync(OfflineAction.Source, "b"),
            StringComparison.Ordinal
        );
        Assert.False(File.Exists(FirstView));
        await RunAsync(OfflineAction.Source, "a");
        Assert.True(File.Exists(FirstView));

        Assert.StartsWith(
            $"This deletes the store in {_settings.DataPath}. It has 1 key and 0 local-only ones",
            await RunAsync(OfflineAction.Empty, "", isDryRun: true),
            StringComparison.Ordinal
        );
        Assert.Equal(1, await CountAsync());
        await RunAsync(OfflineAction.Empty, "");
        Assert.StartsWith("There is no store in ", await RunAsync(OfflineAction.Empty, ""), StringComparison.Ordinal);
        Assert.True(File.Exists(FirstView)); // the voter's folder stays
    }

    [Fact]
    public async Task A_source_without_its_watermark_is_salvaged_with_a_warning()
    {
        await using (RocksStore store = Open())
        {
            await WriteAsync(store, "key");
        }

        Assert.DoesNotContain("Warning", await RunAsync(OfflineAction.Source, "a"), StringComparison.Ordinal);
        File.Delete(Path.Combine(_settings.DataPath, "diststore.mark"));

        Assert.Contains("may lack writes", await RunAsync(OfflineAction.Source, "a"), StringComparison.Ordinal);
        Assert.Equal(1, await CountAsync());
    }

    [Fact]
    public async Task A_damaged_store_is_not_described_as_empty()
    {
        await using (RocksStore store = Open())
        {
            await WriteAsync(store, "key");
        }

        File.Delete(Path.Combine(_settings.DataPath, "CURRENT"));

        string described = await RunAsync(OfflineAction.Empty, "", isDryRun: true);
        Assert.Contains("Its keys cannot be counted", described, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_cluster_does_not_begin_at_a_node_that_is_not_eligible()
    {
        _settings.Masters.Eligible = false;
        Assert.Contains(
            "has Masters:Eligible=false",
            await RefuseAsync(OfflineAction.Source, "a"),
            StringComparison.Ordinal
        );
        Assert.Contains(
            "has Masters:Eligible=false",
            await RefuseAsync(OfflineAction.Restore, _folder["backup"]),
            StringComparison.Ordinal
        );
        Assert.False(File.Exists(FirstView));
    }

    private Task<string> RunAsync(OfflineAction action, string argument, bool isDryRun = false) =>
        OfflineOperations.RunAsync(new OfflineRequest(action, argument, isDryRun), _settings);

    private async Task<string> RefuseAsync(OfflineAction action, string argument) =>
        (await Assert.ThrowsAsync<ConfigurationException>(() => RunAsync(action, argument))).Message;

    private RocksStore Open() => RocksStore.Open(_settings.ToStoreOptions());

    private async Task<long> CountAsync()
    {
        await using RocksStore store = Open();
        return store.State.Entries;
    }

    private static async Task WriteAsync(RocksStore store, string key)
    {
        LogPosition last = store.State.Last;
        var batch = new Batch(
            last,
            [new Entry(key, [1], null, new LogPosition(1, last.Sequence + 1))],
            DateTimeOffset.UnixEpoch
        );
        await store.AppendAsync(1, batch);
        await store.ApplyAsync(batch.Last);
    }
}
