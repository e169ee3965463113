using System.Buffers.Binary;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Files;
using Diststore.Tests.Common;

namespace Diststore.Storage.Tests;

/// <summary>The rules that the file and the log in memory both follow.</summary>
public abstract class WitnessLogContract
{
    protected const long Id = 7;

    protected abstract IWitnessLog Log { get; }

    [Fact]
    public async Task It_returns_its_batches_in_the_order_of_their_arrival()
    {
        Batch[] batches = [BatchAt(1, 1), BatchAt(1, 2), BatchAt(2, 2), BatchAt(2, 3)];
        foreach (Batch batch in batches)
        {
            await Log.AppendAsync(Id, batch, commit: new LogPosition(1, 1));
        }

        Assert.Equal(batches.SelectMany(static batch => batch.WholeEntries()), await ReadAllAsync());
        Assert.Equal((Id, 3, new LogPosition(1, 1)), (Log.State.Id, Log.State.End, Log.State.Commit));
    }

    [Fact]
    public async Task A_page_leaves_out_what_the_reader_has_and_names_a_committed_position()
    {
        await AppendAsync(count: 5);

        WitnessPage page = await Log.ReadAsync(Id, offset: 0, after: 3);

        Assert.Equal([4, 5], page.Batches.Select(static batch => batch.Last.Sequence));
        Assert.Equal((new LogPosition(1, 4), true), (page.Commit, page.IsComplete));
    }

    [Fact]
    public async Task A_long_log_comes_in_pages()
    {
        await AppendAsync(count: 30, valueBytes: 100 << 10);

        WitnessPage first = await Log.ReadAsync(Id, offset: 0, after: 0);

        Assert.False(first.IsComplete);
        Assert.InRange(first.Batches.Length, 1, 11);
        Assert.Equal(
            Enumerable.Range(1, 30),
            (await ReadAllAsync()).Select(static entry => (int)entry.Version.Sequence)
        );
    }

    [Fact]
    public async Task A_patch_counts_with_the_value_that_it_restores()
    {
        await AppendPatchesAsync(count: 3, valueBytes: 1 << 30);
        Assert.False(Log.State.IsFull);

        await AppendPatchesAsync(count: 1, valueBytes: 1 << 30);

        Assert.True(Log.State.IsFull);
    }

    [Fact]
    public async Task A_log_of_another_id_is_empty_and_replaces_the_former_one()
    {
        await AppendAsync(count: 3);
        Assert.Empty(await ReadAllAsync(Id + 1));

        await Log.AppendAsync(Id + 1, BatchAt(2, 9), default);

        Assert.Equal(BatchAt(2, 9).WholeEntries(), await ReadAllAsync(Id + 1));
        Assert.Empty(await ReadAllAsync());
    }

    [Fact]
    public async Task A_write_without_a_batch_keeps_the_log_and_clearing_drops_it()
    {
        await AppendAsync(count: 2);
        await Log.AppendAsync(Id, batch: null, default);
        Assert.Equal(2, (await ReadAllAsync()).Count);

        await Log.ClearAsync(setsAside: false);

        Assert.Equal(WitnessLogState.None, Log.State);
        Assert.Empty(await ReadAllAsync());
    }

    protected static Batch BatchAt(long epoch, long sequence, int valueBytes = 10) =>
        new(
            new LogPosition(1, sequence - 1),
            [new Entry($"key-{sequence}", new byte[valueBytes], null, new LogPosition(epoch, sequence))],
            DateTimeOffset.UnixEpoch
        );

    // Each batch has a patch without steps, as after a new expiry.
    protected async Task AppendPatchesAsync(int count, int valueBytes)
    {
        byte[] patch = new byte[sizeof(long) + sizeof(int)];
        BinaryPrimitives.WriteInt32BigEndian(patch.AsSpan(sizeof(long)), valueBytes);
        for (int sequence = 1; sequence <= count; sequence++)
        {
            var entry = new Entry("key", patch, null, new LogPosition(1, sequence));
            Batch batch = BatchAt(1, sequence) with { Entries = [LoggedEntry.Read(entry, isPatch: true)] };
            await Log.AppendAsync(Id, batch, commit: batch.Before);
        }
    }

    protected async Task AppendAsync(int count, int valueBytes = 10)
    {
        for (int sequence = 1; sequence <= count; sequence++)
        {
            Batch batch = BatchAt(1, sequence, valueBytes);
            await Log.AppendAsync(Id, batch, commit: batch.Before);
        }
    }

    protected async Task<List<Entry>> ReadAllAsync(long id = Id)
    {
        List<Entry> entries = [];
        var page = new WitnessPage([], NextOffset: 0, default, IsComplete: false);
        while (!page.IsComplete)
        {
            page = await Log.ReadAsync(id, page.NextOffset, after: 0);
            entries.AddRange(page.Batches.SelectMany(static batch => batch.WholeEntries()));
        }

        return entries;
    }
}

public sealed class MemoryWitnessLogTests : WitnessLogContract
{
    protected override IWitnessLog Log { get; } = new MemoryWitnessLog();
}

/// <summary>The file after crashes and damage.</summary>
public sealed class WitnessFileTests : WitnessLogContract, IDisposable
{
    private readonly TempDirectory _folder = new();
    private WitnessFile _log;

    public WitnessFileTests() => _log = new WitnessFile(_folder.Path, "test", isWitness: false);

    protected override IWitnessLog Log => _log;

    private string FilePath => _folder[DataDirectory.WitnessName];

    public void Dispose()
    {
        _log.Dispose();
        _folder.Dispose();
    }

    [Fact]
    public async Task A_crash_during_an_append_costs_only_that_batch()
    {
        await AppendAsync(count: 2);
        byte[] before = await File.ReadAllBytesAsync(FilePath);
        await Log.AppendAsync(Id, BatchAt(1, 3), default);
        byte[] whole = await File.ReadAllBytesAsync(FilePath);

        for (int length = before.Length; length <= whole.Length; length++)
        {
            await File.WriteAllBytesAsync(FilePath, [.. before, .. whole[before.Length..length]]);
            Reopen();
            Assert.Equal(length == whole.Length ? 3 : 2, (await ReadAllAsync()).Count);
        }

        await Log.AppendAsync(Id, BatchAt(1, 3), default);
        await Log.AppendAsync(Id, BatchAt(1, 4), default);
        Reopen();
        Assert.Equal(4, Log.State.End);
    }

    [Fact]
    public async Task A_page_ends_when_its_patches_restore_many_bytes()
    {
        await AppendPatchesAsync(count: 6, valueBytes: 128 << 20);

        WitnessPage page = await Log.ReadAsync(Id, offset: 0, after: 0);

        Assert.Equal((4, false), (page.Batches.Length, page.IsComplete));
    }

    [Fact]
    public async Task The_restored_bytes_survive_a_restart()
    {
        await AppendPatchesAsync(count: 2, valueBytes: 1 << 20);
        WitnessLogState before = Log.State;

        Reopen();

        Assert.Equal(before, Log.State);
    }

    [Fact]
    public async Task A_log_of_format_11_is_continued_with_its_short_header_and_the_next_log_gets_the_long_one()
    {
        string frozen = FrozenFiles.PathOf($"witness/{DataDirectory.WitnessName}", FrozenFiles.ThirdRelease);
        File.Copy(frozen, FilePath, overwrite: true);
        Reopen();
        long id = Log.State.Id;
        List<Entry> before = await ReadAllAsync(id);

        await Log.AppendAsync(id, BatchAt(6, 13), default);
        Reopen();
        Assert.Equal([.. before, .. BatchAt(6, 13).WholeEntries()], await ReadAllAsync(id));

        await AppendPatchesAsync(count: 1, valueBytes: 1 << 20);
        WitnessLogState next = Log.State;
        Reopen();
        Assert.Equal(next, Log.State);
    }

    [Fact]
    public async Task No_changed_byte_goes_unnoticed()
    {
        await AppendAsync(count: 3);
        byte[] whole = await File.ReadAllBytesAsync(FilePath);

        for (int i = 0; i < whole.Length; i++)
        {
            await File.WriteAllBytesAsync(FilePath, [.. whole[..i], (byte)~whole[i], .. whole[(i + 1)..]]);
            Reopen();
            await Assert.ThrowsAsync<IOException>(() => ReadAllAsync());
        }
    }

    [Theory]
    [InlineData(null)]
    [InlineData(0)]
    [InlineData(100)]
    [InlineData(-10)] // from the end
    public async Task A_missing_or_shortened_file_is_damage_and_no_empty_log(int? length)
    {
        await AppendAsync(count: 5);
        byte[] whole = await File.ReadAllBytesAsync(FilePath);
        File.Delete(FilePath);
        await Assert.ThrowsAnyAsync<IOException>(() => Log.AppendAsync(Id, BatchAt(1, 6), default));
        if (length is { } kept)
        {
            await File.WriteAllBytesAsync(FilePath, whole[..(kept < 0 ? whole.Length + kept : kept)]);
        }

        Reopen();
        await Assert.ThrowsAsync<IOException>(() => ReadAllAsync());
        await Assert.ThrowsAsync<IOException>(() => Log.AppendAsync(Id, BatchAt(1, 6), default));

        Reopen(isWitness: false);
        Assert.Equal(WitnessLogState.None, Log.State);
    }

    [Fact]
    public async Task The_remains_of_an_earlier_log_do_not_count()
    {
        await AppendAsync(count: 5);
        await Log.AppendAsync(Id + 1, BatchAt(1, 1), default);

        Reopen();

        Assert.Single(await ReadAllAsync(Id + 1));
    }

    [Fact]
    public async Task A_log_that_is_set_aside_keeps_its_bytes()
    {
        await AppendAsync(count: 2);
        byte[] before = await File.ReadAllBytesAsync(FilePath);

        await Log.ClearAsync(setsAside: true);

        Assert.Equal(before, await File.ReadAllBytesAsync(_folder[DataDirectory.SetAsideWitnessName]));
        Assert.Empty(await ReadAllAsync());
    }

    private void Reopen(bool isWitness = true)
    {
        _log.Dispose();
        _log = new WitnessFile(_folder.Path, "test", isWitness);
    }
}
