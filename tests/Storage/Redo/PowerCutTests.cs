using System.Security.Cryptography;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Tests.Contract;
using Diststore.Tests.Common;

namespace Diststore.Storage.Tests.Redo;

/// <summary>
/// Traces the writes and fsyncs of a store, and opens what a crash after each of them leaves.
/// <c>DISTSTORE_CRASH_SEED</c> chooses other sectors that are lost.
/// </summary>
[Trait("Category", "long")]
public sealed class PowerCutTests(ITestOutputHelper output)
{
    private readonly PowerCutScript _script = new();

    [Fact]
    public async Task A_crash_at_any_call_leaves_all_completed_operations_and_no_part_of_another()
    {
        Needs.Linux("strace");
        Assert.SkipWhen(Programs.Find("strace") is null, "strace is not installed (Debian: apt-get install strace)");
        using var directory = new TempDirectory(inMemory: true);
        string[] trace = Trace(directory);
        var disk = new TracedDisk(directory["data"], directory["first"]);
        var random = new Random(LongRun.Number("DISTSTORE_CRASH_SEED", 1));
        string progress = Path.Combine(directory["data"], PowerCutScript.ProgressFile);
        List<Outcome[]> allowed = await RunInMemoryAsync();
        Dictionary<string, Outcome> opened = []; // by the hash of the files
        int completed = -1;

        foreach (string line in trace.SkipWhile(line => TracedDisk.PathIn(line) != progress))
        {
            if (TracedDisk.PathIn(line) == progress)
            {
                completed += line.Contains("openat", StringComparison.Ordinal) ? 0 : 1;
            }
            else if (!disk.Follow(line))
            {
                continue;
            }

            Outcome[] expected = allowed[Math.Max(0, completed)];
            Outcome killed = await CheckAsync(static states => states - 1);
            Assert.True(killed.Applied >= expected[0].Applied, $"a kill undoes the apply of {expected[0].Applied}");
            await CheckAsync(static _ => 0);
            await CheckAsync(random.Next);

            async Task<Outcome> CheckAsync(Func<int, int> choose)
            {
                Dictionary<string, byte[]> files = disk.Crash(choose);
                string hash = Convert.ToHexString(SHA256.HashData([.. files.Values.SelectMany(SHA256.HashData)]));
                Outcome found = opened.GetValueOrDefault(hash) ?? await OpenAsync(files);
                opened[hash] = found;
                Assert.True(
                    found.Applied <= expected[^1].Applied && expected.Any(one => one.Content == found.Content),
                    $"after {completed} groups, the store has {found} instead of {expected[0]}"
                );
                return found;
            }
        }

        Assert.Equal(_script.Groups.Count, completed);
        output.WriteLine($"{opened.Count} different folders");
    }

    // Only RocksDB uses the call "write". Its delay makes the folds lag behind the log.
    private static string[] Trace(TempDirectory directory)
    {
        string[] script =
        [
            "dotnet",
            typeof(Program).Assembly.Location,
            "script",
            directory["data"],
            directory["first"],
        ];
        Programs.Run(
            "strace",
            [.. TracedDisk.Arguments, "-e", "inject=write:delay_enter=5000", "-o", directory["trace"], .. script]
        );
        return File.ReadAllText(directory["trace"])
            .Replace(" <unfinished ...>\n", "", StringComparison.Ordinal)
            .Split('\n');
    }

    private static async Task<Outcome> OpenAsync(Dictionary<string, byte[]> files)
    {
        using var folder = new TestFolder(inMemory: true);
        Directory.CreateDirectory(folder.Options.Path);
        foreach ((string name, byte[] content) in files)
        {
            await File.WriteAllBytesAsync(Path.Combine(folder.Options.Path, name), content);
        }

        await using RocksStore store = folder.Open();
        Outcome outcome = await DescribeAsync(store);
        Assert.Null((await StoreContract.ScrubAsync(store)).Difference);
        return outcome;
    }

    // A crash may undo the purge of a tombstone, and so tombstones are left out.
    private static async Task<Outcome> DescribeAsync(IStore store)
    {
        LogPosition applied = store.State.Applied;
        StoreState state = await store.ApplyAsync(store.State.Last);
        IEnumerable<string> entries = (await PatchingLog.ReadAllAsync(store))
            .Where(static entry => !entry.IsTombstone)
            .Select(static entry => $"{entry.Key} {entry.Version}");
        bool hasLocal = await store.ReadLocalOnlyAsync(PowerCutScript.LocalKey) is not null;
        string numbers = $"{state.Last} {state.HighestEpoch} {state.SyncedThrough} {state.Digest} {hasLocal}";
        return new Outcome(applied, $"{numbers}: {string.Join(", ", entries)}");
    }

    // Returns, for each number of completed groups, the outcomes before and after each operation of the next group.
    private async Task<List<Outcome[]>> RunInMemoryAsync()
    {
        Func<IStore, Task>[] operations = [.. _script.Groups.SelectMany(static group => group)];
        var outcomes = new Outcome[operations.Length + 1];
        for (int count = 0; count < outcomes.Length; count++)
        {
            await using var store = new MemoryStore(Guid.Empty, TimeProvider.System);
            await Task.WhenAll(operations[..count].Select(operation => operation(store)));
            outcomes[count] = await DescribeAsync(store);
        }

        List<Outcome[]> allowed = [];
        foreach (Func<IStore, Task>[] group in _script.Groups.Append([]))
        {
            allowed.Add(outcomes[..(group.Length + 1)]);
            outcomes = outcomes[group.Length..];
        }

        return allowed;
    }

    /// <summary>How far a store had applied its log, and its content with the whole log.</summary>
    private sealed record Outcome(LogPosition Applied, string Content);
}
