using Diststore.Storage.Files;
using Diststore.Storage.Tests.Contract;

namespace Diststore.Storage.Tests;

/// <summary>
/// A log that is missing or cut in the middle is found when the store opens. The end of an honest crash is not.
/// </summary>
[Trait("Category", "long")]
public sealed class LogHoleTests : IDisposable
{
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
    public async Task A_copy_of_an_open_store_opens_although_its_newest_log_is_torn()
    {
        string copy = Path.Combine(_folder.Path, "copy");
        await FillAsync(logs =>
        {
            Directory.CreateDirectory(copy);
            string[] own = Directory.GetFiles(_folder.Options.Path, "diststore.*"); // locked
            foreach (string file in Directory.EnumerateFiles(_folder.Options.Path).Except(own))
            {
                File.Copy(file, Path.Combine(copy, Path.GetFileName(file)));
            }

            using FileStream newest = File.OpenWrite(Path.Combine(copy, Path.GetFileName(logs[^1])));
            newest.SetLength(newest.Length - 5);
        });

        await using RocksStore store = RocksStore.Open(TestFolder.OptionsOf(copy));
        Assert.InRange(store.State.Applied.Sequence, 131_500, 132_000);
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
            await store.FillAsync(30_000);
            await store.FillAsync(30_000);
            await store.FillAsync(6_000);
            logs = [.. Directory.GetFiles(_folder.Options.Path, "*.log").Order(StringComparer.Ordinal)];
            if (round == 1)
            {
                whileOpen?.Invoke(logs);
            }
        }

        Assert.True(logs.Length > 2);
        return logs[^2];
    }
}
