using System.Globalization;
using System.Text;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Disks;

/// <summary>Masters whose disks are damaged at different places.</summary>
[Trait("Category", "nightly")]
public sealed class RepairTests
{
    private const int Keys = 2000;
    private const int Concurrency = 16;
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(120);

    [Fact]
    public async Task One_flipped_byte_on_each_master_loses_nothing()
    {
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(
            new ClusterShape { Nodes = 3, Settings = [Damage.SmallCache] }
        );
        await ForEachKeyAsync((key, i) => cluster[1].Http.PutUntilDoneAsync(key, ValueOf(i, "first"), cluster.Tails));
        await ForEachKeyAsync(
            (key, i) =>
                i % 3 == 0
                    ? cluster[1].Http.PutUntilDoneAsync(key, i % 9 == 0 ? null : ValueOf(i, "last"), cluster.Tails)
                    : Task.CompletedTask
        );
        await RestartAsync(cluster, static _ => { }); // RocksDB moves its WAL to tables

        ClusterView view = await cluster.WaitForTwoMastersAsync(cluster[1], Deadline);
        await RestartAsync(cluster, node =>
        {
            if (view.Masters.Contains(node.Name))
            {
                string table = Directory
                    .EnumerateFiles(cluster.DataOf(node), "*.sst")
                    .MaxBy(static file => new FileInfo(file).Length)!;
                StoreFile.Harm(table, FileDamage.Flipped, node.Name == view.Primary ? 0.3 : 0.7);
            }
        });

        await ForEachKeyAsync(
            (key, i) =>
                Eventually.TrueAsync(
                    async () =>
                    {
                        Answer? answer = await cluster[1 + (i % 3)].Http.ReadStrongAsync(key).OrNothingAsync();
                        string? expected = i % 9 == 0 ? null : ValueOf(i, i % 3 == 0 ? "last" : "first");
                        bool isRight = expected is null
                            ? answer?.Status == 404
                            : answer?.Status == 200 && answer.Text == expected;
                        Assert.True(
                            isRight || answer is null or { Status: 503 },
                            $"{key}: {answer}\n{cluster.Tails()}"
                        );
                        return isRight ? null : $"{key}: {answer}";
                    },
                    Deadline,
                    cluster.Tails
                )
        );
        await Eventually.TrueAsync(
            () => cluster.Nodes.Any(static node => node.HasLogged("is repaired, and nothing is missing")),
            cluster.Tails,
            "no node has logged a repair"
        );
    }

    [Fact]
    public async Task A_damaged_redo_log_of_the_primary_and_log_of_RocksDB_on_the_secondary_lose_nothing()
    {
        const string Quarantined = "quarantines its damaged store";
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 3 });
        await cluster[1].Http.PutUntilDoneAsync("first", "1", cluster.Tails);
        List<string> keys = [];
        SiloProcess primary;
        int rounds = 0;

        // Right after a fold, the primary needs no record of its redo log.
        do
        {
            Assert.True(rounds++ < 3, $"the damage is not found\n{cluster.Tails()}");
            ClusterView view = await cluster.WaitForTwoMastersAsync(cluster[1], Deadline);
            primary = cluster[view.Primary!];
            for (int i = 0; i < 40; i++)
            {
                keys.Add($"key-{keys.Count:0000}");
                await primary.Http.PutUntilDoneAsync(keys[^1], "written", cluster.Tails);
            }

            Parallel.ForEach(cluster.Nodes, static node => node.Kill());
            FlipInRedoLog(cluster.DataOf(primary), keys[^2]);
            StoreFile.Harm(StoreFile.Logs(cluster.DataOf(cluster[view.Secondary!])).Last(), FileDamage.Flipped, 0.5);
            await cluster.StartAgainAsync();

            await Eventually.TrueAsync(
                async () =>
                    (await cluster[1].Http.ReadStrongAsync(keys[^2]).OrNothingAsync())?.Status == 200
                        ? null
                        : "no service",
                Deadline,
                cluster.Tails
            );
            foreach (string key in keys)
            {
                Answer answer = await HttpCalls.UntilKnownAsync(
                    () => cluster[1].Http.ReadStrongAsync(key),
                    cluster.Tails
                );
                Assert.Equal("written", answer.Text);
            }
        } while (!primary.HasLogged(Quarantined));

        Assert.Equal(2, cluster.Nodes.Count(static node => node.HasLogged(Quarantined)));
        await cluster.WaitForTwoMastersAsync(cluster[1], Deadline);
    }

    private static void FlipInRedoLog(string data, string key)
    {
        foreach (string log in Directory.GetFiles(data, "diststore.redo.?"))
        {
            byte[] bytes = File.ReadAllBytes(log);
            if (bytes.IndexOf(Encoding.UTF8.GetBytes(key)) is >= 0 and var at)
            {
                bytes[at] ^= 1;
                File.WriteAllBytes(log, bytes);
            }
        }
    }

    private static Task ForEachKeyAsync(Func<string, int, Task> action) =>
        Parallel.ForEachAsync(
            Enumerable.Range(0, Keys),
            new ParallelOptions { MaxDegreeOfParallelism = Concurrency },
            async (i, _) => await action(string.Create(CultureInfo.InvariantCulture, $"key-{i:0000}"), i)
        );

    // From 20 bytes to 20 KiB, so that some values have rows of their own.
    private static string ValueOf(int i, string round)
    {
        char[] text = new char[i % 20 == 0 ? 20_000 : 20 + (i % 900)];
        var random = new Random(i);
        for (int at = 0; at < text.Length; at++)
        {
            text[at] = (char)random.Next('a', 'z' + 1);
        }

        return $"{round}-{i}-{new string(text)}";
    }

    private static async Task RestartAsync(ProcessCluster cluster, Action<SiloProcess> whileDown)
    {
        foreach (SiloProcess node in cluster.Nodes)
        {
            node.Kill();
        }

        foreach (SiloProcess node in cluster.Nodes)
        {
            whileDown(node);
        }

        await cluster.StartAgainAsync();
    }
}
