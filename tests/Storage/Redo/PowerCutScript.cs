using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Tests.Common;

namespace Diststore.Storage.Tests.Redo;

/// <summary>The operations of <see cref="PowerCutTests"/>. Those of a group run at once, and so can share an fsync.</summary>
internal sealed class PowerCutScript
{
    /// <summary>The file in the data directory that is written before the first group, and after each one.</summary>
    public const string ProgressFile = "progress";

    public const string LocalKey = "local";

    private readonly PatchingLog _log = new();

    public PowerCutScript()
    {
        Add(Adopt(epoch: 1));
        Add(Append("a", "b:600", "c:1500"));
        Add(Apply());
        Add(Append("b:600", "-a"), Append("c:1500"), Append("d"));
        Add(Apply());
        Add(static async store => await store.PutLocalOnlyAsync(new Entry(LocalKey, [1], null, LogPosition.Zero)));

        // The next primary lacks a batch, and uses its sequence again.
        Add(Adopt(epoch: 2));
        Batch dropped = StoreWrites.Next(_log.Last, ("dropped", "1"));
        Add(async store => await store.AppendAsync(2, dropped));
        Add(async store => await store.ReconcileLogAsync(2, EpochHistory.Empty.With(1, 1), dropped.Before));
        Add(Adopt(epoch: 2));
        _log.Epoch = 2;
        Add(Append("e", "b:600"));
        Add(static async store => await store.CollectTombstonesAsync(DateTimeOffset.MaxValue, long.MaxValue));

        // As on a secondary. Each long value fills the table, so that the files are reused while folds run.
        for (int i = 0; i < 4; i++)
        {
            Func<IStore, Task> apply = Apply();
            Add(Append("c:1500", $"f{i}"), apply);
        }

        Add(Apply());
        Add(static async store => await store.StartSyncAsync(2, SyncKind.Changes, Guid.Empty));
        Batch synced = _log.Next("g:600");
        EpochHistory epochs = EpochHistory.Empty.With(1, 1).With(2, dropped.Last.Sequence);
        var page = new ChangePage(synced.WholeEntries(), synced.Last.Sequence, false, synced.Last, epochs, 0);
        Add(WriteChanges(page), WriteChanges(page with { Entries = [], IsComplete = true }));
        Add(Append("g:600"));
        Add(Apply());
    }

    public List<Func<IStore, Task>[]> Groups { get; } = [];

    /// <summary>Runs in the traced process. Copies the store before the first group.</summary>
    public async Task RunAsync(string path, string copy)
    {
        await using RocksStore store = RocksStore.Open(
            TestFolder.OptionsOf(path) with
            {
                TimeProvider = new TestTime(),
                TableBytes = 1500,
            }
        );
        Programs.Run("cp", "-a", path, copy);
        foreach (Func<IStore, Task>[] group in Groups.Prepend([]))
        {
            await Task.WhenAll(group.Select(operation => operation(store)));
            await File.AppendAllTextAsync(Path.Combine(path, ProgressFile), ".");
        }
    }

    private static Func<IStore, Task> Adopt(long epoch) =>
        async store =>
            await store.AdoptAsync(new MasterView(epoch, Guid.Empty, new("a", default, default), null, false), false);

    private static Func<IStore, Task> WriteChanges(ChangePage page) =>
        async store => Assert.True(await store.WriteChangesAsync(2, page));

    private void Add(params Func<IStore, Task>[] group) => Groups.Add(group);

    private Func<IStore, Task> Append(params string[] keys)
    {
        Batch batch = _log.Next(keys);
        return async store =>
            Assert.Equal(AppendStatus.Persisted, (await store.AppendAsync(batch.Last.Epoch, batch)).Status);
    }

    private Func<IStore, Task> Apply()
    {
        LogPosition commit = _log.Last;
        return async store => await store.ApplyAsync(commit);
    }
}
