using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Files;
using Diststore.Storage.Repair;
using Diststore.Storage.Rows;

namespace Diststore.Storage.Tests.Repair;

/// <summary>Stores that a data directory sets aside.</summary>
public sealed class QuarantineTests : IDisposable
{
    private readonly TestFolder _folder = new();

    private Quarantine Quarantined => new(_folder.Options);

    public void Dispose() => _folder.Dispose();

    [Fact]
    public async Task A_marked_store_is_set_aside_at_the_next_opening_and_still_opens()
    {
        (Guid id, StoreState state) = await MarkAsync("a");

        await using (RocksStore empty = _folder.Open())
        {
            Assert.NotEqual(id, empty.Id);
            Assert.Equal(0, empty.State.Entries);
            QuarantinedStore quarantined = Assert.Single(empty.Quarantine.All);
            Assert.Equal(
                (QuarantineReason.LostWrites, "a reason", id, state.Applied, 1L),
                (quarantined.Reason, quarantined.Text, quarantined.StoreId, quarantined.Applied, quarantined.Keys)
            );
            Assert.True(quarantined.Bytes > 0);
            Assert.False(empty.IsMarkedForQuarantine);
        }

        await using RocksStore old = RocksStore.Open(
            _folder.Options with
            {
                Path = Quarantined.PathOf(Quarantined.All[0]),
            }
        );
        Assert.Equal((id, "1"), (old.Id, (await old.ReadAsync("a")).Text()));
    }

    [Fact]
    public async Task An_interrupted_move_continues()
    {
        (Guid id, _) = await MarkAsync("a");
        string marker = Path.GetFileName(
            Directory.EnumerateFiles(_folder.Options.Path, "diststore.quarantine-*").Single()
        );
        string target = Directory
            .CreateDirectory(Path.Combine(_folder.Options.Path, "quarantine", marker["diststore.quarantine-".Length..]))
            .FullName;
        File.Move(Path.Combine(_folder.Options.Path, "CURRENT"), Path.Combine(target, "CURRENT"));
        Assert.Empty(Quarantined.All);

        await using RocksStore empty = _folder.Open();
        Assert.Equal(id, Assert.Single(Quarantined.All).StoreId);
        Assert.Empty(Directory.EnumerateFiles(_folder.Options.Path, "diststore.quarantine*"));
        await using RocksStore old = RocksStore.Open(_folder.Options with { Path = target });
        Assert.Equal(id, old.Id);
    }

    [Fact]
    public async Task A_fifth_store_is_not_set_aside_and_nothing_opens()
    {
        for (int i = 0; i < 5; i++)
        {
            await MarkAsync($"{i}");
        }

        StoreOpenException refusal = Assert.Throws<StoreOpenException>(_folder.Open);
        Assert.Equal(StoreOpenProblem.Unusable, refusal.Problem);
        Assert.Contains("has 4 stores already", refusal.Message, StringComparison.Ordinal);

        File.WriteAllText(Path.Combine(Quarantined.PathOf(Quarantined.All[0]), "quarantine.json"), "?");
        Assert.Contains("cannot be read", Quarantined.All[0].Text, StringComparison.Ordinal);
        Quarantined.DeleteNow(Quarantined.All[0]);
        await using RocksStore empty = _folder.Open();
        Assert.Equal(4, Quarantined.All.Count);
        Assert.Equal(0, empty.State.Entries);
    }

    [Fact]
    public async Task Local_only_entries_move_to_the_new_store_once()
    {
        await using (RocksStore store = _folder.Open())
        {
            for (int i = 0; i < 600; i++)
            {
                await store.PutLocalOnlyAsync(new Entry($"{i}", new byte[100], "text/plain", LogPosition.Zero));
            }

            store.Quarantine.MarkForQuarantine(QuarantineReason.LostWrites, "a reason");
        }

        await using RocksStore empty = _folder.Open();
        Assert.Equal(600, Quarantined.CopyLocalEntries(empty));
        Assert.Equal(
            (600L, 100),
            (empty.State.LocalOnlyEntries, (await empty.ReadLocalOnlyAsync("599"))!.Value!.Length)
        );
        Assert.Equal(0, Quarantined.CopyLocalEntries(empty));
        Assert.Single(Quarantined.All);
    }

    [Fact]
    public async Task Local_only_entries_that_cannot_be_parsed_stay_behind()
    {
        await using (RocksStore store = _folder.Open())
        {
            await store.PutLocalOnlyAsync(new Entry("a", [1], null, LogPosition.Zero));
            store.Quarantine.MarkForQuarantine(QuarantineReason.Damaged, "a reason");
        }

        using (RocksDbSharp.RocksDb db = _folder.OpenDatabase())
        {
            db.Put("b"u8.ToArray(), new byte[] { 1 }, db.Family(ColumnFamily.Local));
        }

        await using RocksStore empty = _folder.Open();
        Assert.Equal(1, Quarantined.CopyLocalEntries(empty));
    }

    [Fact]
    public async Task A_node_goes_on_if_it_cannot_delete_a_quarantined_store()
    {
        await MarkAsync("a");
        await using RocksStore store = _folder.Open();
        QuarantinedStore quarantined = Assert.Single(Quarantined.All);
        Directory.Delete(Quarantined.PathOf(quarantined), recursive: true); // by an operator at the same time

        store.Quarantine.Delete(quarantined);
    }

    [Fact]
    public async Task A_store_that_does_not_open_is_kept_with_what_can_be_read()
    {
        Guid id;
        await using (RocksStore store = _folder.Open())
        {
            await store.WriteAsync(("a", "1"));
            id = store.Id;
        }

        File.WriteAllText(Path.Combine(_folder.Options.Path, "diststore.damaged"), "a reason");
        Assert.True(Assert.Throws<StoreOpenException>(_folder.Open).IsDamaged);
        Quarantined.MarkDamagedForQuarantine("a reason");
        await using (RocksStore empty = _folder.Open())
        {
            Assert.Equal(
                (QuarantineReason.Damaged, id, 1L),
                (Quarantined.All[0].Reason, Quarantined.All[0].StoreId, Quarantined.All[0].Keys)
            );
        }

        File.Delete(Path.Combine(_folder.Options.Path, "CURRENT"));
        Quarantined.MarkDamagedForQuarantine("another reason");
        await using RocksStore next = _folder.Open();
        Assert.Equal(
            (2, Guid.Empty, true),
            (Quarantined.All.Count, Quarantined.All[1].StoreId, Quarantined.All[1].HasDamagedData)
        );
    }

    [Fact]
    public async Task A_missing_page_makes_a_repair_incomplete_and_is_named()
    {
        string page = SystemKeys.PagesOf("1.a.1") + "0/1f";
        await using (RocksStore store = _folder.Open())
        {
            await store.WriteAsync(("a", "1"), (page, "elements"));
            store.Quarantine.MarkForQuarantine(QuarantineReason.Damaged, "a reason");
        }

        using (RocksDbSharp.RocksDb db = _folder.OpenDatabase())
        {
            byte[] malformed = [1];
            db.Put(RowFormat.EncodeKey(page), malformed, db.Family(ColumnFamily.Entries));
        }

        await using RocksStore empty = _folder.Open();
        QuarantinedStore damaged = Assert.Single(Quarantined.All);
        (RepairAttempt attempt, _) = await empty.Quarantine.RepairAsync(damaged, new OtherMaster(store: null), default);

        string[] named = ["\"(page 0/1f of the collection with tree=1.a.1)\""];
        Assert.Equal((false, 1), (attempt.IsComplete, attempt.Missing));
        Assert.Equal(named, attempt.FirstMissing);
        Assert.Equal(named, File.ReadLines(Path.Combine(Quarantined.PathOf(damaged), RepairAttempt.MissingKeysFile)));
    }

    private async Task<(Guid Id, StoreState State)> MarkAsync(string key)
    {
        await using RocksStore store = _folder.Open();
        await store.WriteAsync((key, "1"));
        store.Quarantine.MarkForQuarantine(QuarantineReason.LostWrites, "a reason");
        Assert.True(store.IsMarkedForQuarantine);
        return (store.Id, store.State);
    }
}
