using System.Text.Json;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Disks;

/// <summary>
/// Damaged tables that a sync, a backup or a watch reads. <see cref="DiskTests"/> covers plain reads and the last
/// master.
/// </summary>
[Trait("Category", "nightly")]
public sealed class DamageTests
{
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(60);

    [Fact]
    public async Task When_a_sync_finds_damage_of_the_last_master_its_data_is_quarantined_and_no_node_replaces_it()
    {
        await using ProcessCluster cluster = await StartAsync();
        ClusterView view = await cluster.WaitForTwoMastersAsync(cluster[1], Deadline);
        SiloProcess alone = cluster[view.Primary!];
        SiloProcess learner = cluster[view.Secondary!];
        learner.Kill();
        Directory.Delete(cluster.DataOf(learner), recursive: true);
        await alone.Http.PutUntilDoneAsync("alone", "1", cluster.Tails);
        await Damage.FlipBytesAsync(cluster.DataOf(alone));

        learner.Start();
        await learner.WaitUntilReadyAsync();
        await alone.WaitForLogAsync("quarantines its damaged store");
        await learner.WaitForLogAsync("Full, from");
        await alone.WaitForLogAsync("is repaired without");
        Assert.NotEmpty(
            Directory.EnumerateFiles(
                Path.Combine(cluster.DataOf(alone), "quarantine"),
                "*.sst",
                SearchOption.AllDirectories
            )
        );

        // The learner has a part of the data, the other node none. They must return neither a value nor 404.
        foreach (SiloProcess node in new[] { alone, learner })
        {
            foreach (string key in Damage.LargeKeys.Take(2).Append("nobody's"))
            {
                Answer answer = await AnswerAsync(() => node.Http.FetchAsync($"/v1/kv/{key}"), cluster);
                Assert.True(answer.Status == 503, $"{key}: {answer}\n{cluster.Tails()}");
            }

            await Eventually.TrueAsync(
                async () =>
                {
                    Answer write = await AnswerAsync(() => node.Http.PostAsync("after", "1"), cluster);
                    Assert.True(write.Status == 503, $"{write}\n{cluster.Tails()}");
                    return write.Text.Contains($"the data of {alone.Name} is damaged", StringComparison.Ordinal)
                        ? null
                        : $"{write}";
                },
                Deadline,
                cluster.Tails
            );
        }

        Assert.False(learner.HasLogged("Secondary in view"), learner.Output);
        Assert.False(learner.HasLogged("Primary in view"), learner.Output);
    }

    [Fact]
    public async Task A_backup_that_meets_damage_breaks_off_and_the_master_syncs_in_full()
    {
        await using ProcessCluster cluster = await StartAsync();
        ClusterView view = await cluster.WaitForTwoMastersAsync(cluster[1], Deadline);
        SiloProcess damaged = cluster[view.Secondary!]; // backups read from the secondary
        SiloProcess other = cluster[view.Primary!];
        await Damage.FlipBytesAsync(cluster.DataOf(damaged));

        // If RocksDB merges tables just now, the node finds the damage first. Then the other master may give the
        // backup.
        Answer? broken = await other.Http.SendAsync(HttpMethod.Post, "/v1/cluster/backup").OrNothingAsync();
        Assert.True(
            broken is null or { Status: 503 } || broken.Node == other.Name,
            $"{broken} by {broken?.Node}\n{cluster.Tails()}"
        );

        await WaitForFullSyncAsync(cluster, damaged, other, view);
        Answer backup = await HttpCalls.SteadyAsync(() => other.Http.SendAsync(HttpMethod.Post, "/v1/cluster/backup"));
        Assert.True(
            backup.Status == 200 && backup.Body.Length > Damage.LargeKeys.Length * 150_000,
            $"{backup}\n{cluster.Tails()}"
        );
        other.Kill();
        await Damage.CheckAllAsync(damaged.Http, cluster.Tails);
    }

    [Fact]
    public async Task A_watch_that_reads_damage_is_never_incomplete_and_the_other_master_takes_over()
    {
        await using ProcessCluster cluster = await StartAsync();
        ClusterView view = await cluster.WaitForTwoMastersAsync(cluster[1], Deadline);
        SiloProcess damaged = cluster[view.Primary!];
        SiloProcess other = cluster[view.Secondary!];
        await Damage.FlipBytesAsync(cluster.DataOf(damaged));

        await Eventually.TrueAsync(
            async () =>
            {
                Answer page = await other.Http.FetchAsync("/v1/kv?prefix=large-&limit=1000");
                Assert.True(page.Status is 200 or 503, $"{page}\n{cluster.Tails()}");
                Assert.True(
                    page.Status == 503 || KeysOf(page).SequenceEqual(Damage.LargeKeys),
                    $"{page}\n{cluster.Tails()}"
                );

                // A listing reads no values, so it may miss the damage. The change feed reads all values.
                await ReadChangesAsync(other, cluster);
                return damaged.HasLogged("quarantines its damaged store")
                    ? null
                    : $"it has not found the damage: {page.Status}";
            },
            Deadline,
            cluster.Tails
        );

        await WaitForFullSyncAsync(cluster, damaged, other, view);
        await Damage.CheckAllAsync(other.Http, cluster.Tails);
    }

    // A node with a repaired store starts again, and refuses connections for a moment.
    private static Task<Answer> AnswerAsync(Func<Task<Answer>> send, ProcessCluster cluster) =>
        Eventually.GetAsync<Answer>(
            async () => await send().OrNothingAsync() is { } answer ? (answer, null) : (null, "no answer"),
            Deadline,
            cluster.Tails
        );

    // The response is complete or breaks off.
    private static async Task ReadChangesAsync(SiloProcess node, ProcessCluster cluster)
    {
        try
        {
            Answer all = await node.Http.SendAsync(HttpMethod.Get, "/v1/changes?live=false");
            Assert.True(all.Status is 200 or 503, $"{all.Status}\n{cluster.Tails()}");
            Assert.True(
                all.Status == 503
                    || Damage.LargeKeys.All(key => all.Text.Contains($"\"{key}\"", StringComparison.Ordinal)),
                cluster.Tails()
            );
        }
        catch (HttpRequestException)
        {
            // The response breaks off where the node finds the damage.
        }
    }

    private static IEnumerable<string?> KeysOf(Answer page) =>
        JsonDocument
            .Parse(page.Body)
            .RootElement.GetProperty("keys")
            .EnumerateArray()
            .Select(static key => key.GetProperty("key").GetString());

    private static async Task<ProcessCluster> StartAsync()
    {
        ProcessCluster cluster = await ProcessCluster.StartAsync(
            new ClusterShape { Nodes = 2, Settings = [Damage.SmallCache, HttpCalls.ShortWait] }
        );
        await cluster[1].Http.PostUntilDoneAsync("first", "1", cluster.Tails);
        await cluster.WaitForTwoMastersAsync(cluster[1], Deadline);
        await Damage.FillAsync(cluster[1].Http, cluster.Tails);
        return cluster;
    }

    // The damaged node must continue with a new store and a full sync from the other one.
    private static async Task WaitForFullSyncAsync(
        ProcessCluster cluster,
        SiloProcess damaged,
        SiloProcess other,
        ClusterView before
    )
    {
        await Eventually.TrueAsync(
            async () =>
            {
                ClusterView now = await other.Http.ClusterAsync();
                return now.HasTwoMasters && now.Epoch > before.Epoch && now.Primary == other.Name
                    ? null
                    : $"{now}, after {before}";
            },
            Deadline,
            cluster.Tails
        );
        Assert.True(damaged.IsRunning, damaged.Tail);
        await damaged.WaitForLogAsync("quarantines its damaged store");
        await damaged.WaitForLogAsync("Full, from");
    }
}
