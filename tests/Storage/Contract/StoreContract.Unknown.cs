using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;

namespace Diststore.Storage.Tests.Contract;

/// <content>Entries that only a newer version knows.</content>
public abstract partial class StoreContract
{
    public static TheoryData<string, byte> UnknownEntries =>
        new()
        {
            { $"d{(int)Enum.GetValues<TaskKind>().Max() + 1}id", 0 },
            { "d0id", 0 },
            { "d", 0 },
            { "x", 0 },
            { "void-new", 0 },
            { "p1/0/0", 6 },
            { "", 6 },
        };

    [Theory]
    [MemberData(nameof(UnknownEntries))]
    public async Task A_batch_with_an_unknown_entry_is_refused_and_the_log_goes_on(string systemKey, byte type)
    {
        Batch first = await WriteAsync(Store, 2, Put("a", "1"));
        var batch = new Batch(first.Last, [Applied("b", 2), Unknown(systemKey, type, 3)], Time.GetUtcNow());

        AppendResult result = await Store.AppendAsync(2, batch);

        Assert.NotEqual(AppendStatus.Persisted, result.Status);
        await Store.ApplyAsync(batch.Last);
        await WriteAsync(Store, 2, Put("c", "1"));
        Store = await ReopenTrackedAsync(Store);
        await Store.ApplyAsync(Store.State.Last);
        Assert.Equal(["a", "c"], (await Store.ScanAsync(All)).Entries.Select(static entry => entry.Key));
    }

    [Theory]
    [MemberData(nameof(UnknownEntries))]
    public async Task A_page_with_an_unknown_entry_is_refused_until_that_is_deleted(string systemKey, byte type)
    {
        await WriteAsync(Store, 2, Put("a", "1"));
        await Store.StartSyncAsync(2, SyncKind.Full, Timeline);
        StoreState before = Store.State;
        Entry unknown = Unknown(systemKey, type, 2);

        Assert.Equal(PageOutcome.Refused, await Store.WritePageAsync(2, null, Page(2, more: false, unknown)));
        Assert.Equal(before, Store.State);
        Assert.Equal("1", Text(await Store.ReadAsync("a")));

        Assert.Equal(PageOutcome.Written, await Store.WritePageAsync(2, null, Page(1, more: false)));
        before = Store.State;
        Assert.False(await Store.WriteChangesAsync(2, Changes(3, true, 3, unknown, Applied("b", 3))));
        Assert.Equal(before, Store.State);
        Assert.Empty((await Store.ScanAsync(All)).Entries);

        var tombstone = new Entry(unknown.Key, Value: null, Format: default, new LogPosition(2, 4));
        Assert.True(await Store.WriteChangesAsync(2, Changes(4, true, 4, Applied("b", 3), tombstone)));
        Assert.Equal(tombstone.Version, Store.State.Applied);
    }

    // Without a system key, the entry is a user's.
    private Entry Unknown(string systemKey, byte type, long sequence) =>
        Applied(systemKey == "" ? "new" : '\0' + systemKey, sequence) with
        {
            Format = new ValueFormat(type, ContentType: null),
            ExpiresAt = Time.GetUtcNow(),
        };
}
