using Diststore.Core.Model.Entries;
using Diststore.Storage.Files;
using Diststore.Storage.Tests.Contract;

namespace Diststore.Storage.Tests;

/// <summary>
/// A log of RocksDB that is missing or cut in the middle is found when the store opens. The end of an honest crash is not.
/// </summary>
[Trait("Category", "long")]
public sealed class LogHoleTests : IDisposable
{
    private const int Logs = 3;
    private const int WritesPerLog = 1000;

    private readonly TestFolder _folder = new();

    public void Dispose() => _folder.Dispose();

    [Fact]
    public async Task The_second_newest_log_is_missing()
    {
        string log = await FillAsync();
        File.Delete(log);
        Refused();
    }

    [Fact]
    public async Task The_second_newest_log_ends_at_an_earlier_record()
    {
        const int Block = 32 << 10; // of RocksDB's log
        string log = await FillAsync();
        using (FileStream file = File.OpenWrite(log))
        {
            file.SetLength(file.Length / 2 / Block * Block);
        }

        Refused();
    }

    [Fact]
    public async Task Older_logs_disappear_while_the_store_is_open()
    {
        await FillAsync(static logs => logs[..^1].ToList().ForEach(File.Delete));
        Refused();
    }

    [Fact]
    public async Task After_a_power_cut_the_redo_log_replaces_a_torn_fold()
    {
        TestFolder? copy = null;
        await FillAsync(_ => copy = _folder.CopyAsKilled());
        using TestFolder killed = copy!;
        using (var watermark = new WatermarkFile(killed.Options.Path))
        {
            watermark.Open(watermark.Read() with { Sequence = 0 }); // a fold is recorded only after its fsync
        }

        using (FileStream newest = File.OpenWrite(killed.NewestLog()))
        {
            newest.SetLength(newest.Length - 5);
        }

        await using RocksStore store = killed.Open();
        Assert.Equal(2 * Logs * WritesPerLog, store.State.Last.Sequence);
        Assert.Null((await StoreContract.ScrubAsync(store)).Difference);
    }

    private void Refused() =>
        Assert.Equal(StoreOpenProblem.Corrupt, Assert.Throws<StoreOpenException>(_folder.Open).Problem);

    // Leaves several logs, the first of which begins after the store was created. Returns the second newest one.
    private async Task<string> FillAsync(Action<string[]>? whileOpen = null)
    {
        string[] logs = [];
        for (int round = 0; round < 2; round++)
        {
            await using RocksStore store = _folder.Open();
            await store.FillAsync(WritesPerLog);
            for (int log = 1; log < Logs; log++)
            {
                await BeginLogAsync(store);
                await store.FillAsync(WritesPerLog);
            }

            await store.FoldAsync();
            logs = [.. Directory.GetFiles(_folder.Options.Path, "*.log").Order(StringComparer.Ordinal)];
            if (round == 1)
            {
                whileOpen?.Invoke(logs);
            }
        }

        Assert.True(logs.Length > 2);
        return logs[^2];
    }

    // The local-only entries fill their buffer. RocksDB still needs the earlier log for all other rows.
    private async Task BeginLogAsync(RocksStore store)
    {
        string before = _folder.NewestLog();
        while (_folder.NewestLog() == before)
        {
            await store.PutLocalOnlyAsync(new Entry("ballast", new byte[1 << 20], null, LogPosition.Zero));
        }
    }
}
