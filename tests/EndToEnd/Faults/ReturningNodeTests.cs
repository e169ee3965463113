using Diststore.EndToEnd.Tests.Failovers;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.EndToEnd.Tests.Workloads;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Faults;

/// <summary>Nodes that return after keys were deleted.</summary>
[Trait("Category", "nightly")]
[Trait("Part", "faults")]
public sealed class ReturningNodeTests
{
    private const int Keys = 30;

    private static readonly TimeSpan Bound = TimeSpan.FromSeconds(1); // the default of LocalCache:MaxStaleness

    // The masters purge tombstones while the node is away.
    private static readonly string[] ShortRetention = ["Masters:TombstoneRetention=00:00:01"];

    [Fact]
    public async Task A_stale_cache_node_returns_and_no_deleted_key_comes_back()
    {
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 4 });
        ClusterView view = await RestartTests.FillAsync(cluster, Keys);
        SiloProcess[] cacheNodes = [.. cluster.Nodes.Where(node => !view.Masters.Contains(node.Name))];
        SiloProcess away = cacheNodes[0];
        foreach (string key in RestartTests.Keys(Keys))
        {
            await Eventually.TrueAsync( // a node caches entries only after its first poll of the primary
                async () =>
                {
                    Answer read = await away.Http.GetAsync(key);
                    Answer cached = await away.Http.GetLocalAsync(key);
                    return read.Status == 200 && cached.Status == 200
                        ? null
                        : $"{key} at {away.Name}: {read}, then {cached}";
                },
                Eventually.Timeout,
                cluster.Tails
            );
        }

        away.Process.Pause();
        await Task.WhenAll(
            RestartTests
                .Keys(Keys)
                .Select(key => cluster[view.Primary!].Http.PutUntilDoneAsync(key, null, cluster.Tails))
        );
        await Task.Delay(Bound, TimeProvider.System); // until then, a read may return the value from before the delete
        away.Process.Resume();

        // The paused node missed the invalidations and kept its cached entries. No other node may return one.
        await CheckStayDeletedAsync(cluster, [cacheNodes[1], away], () => Task.FromResult(true));
        await cluster.WaitUntilCompleteAsync();
        await CheckStayDeletedAsync(cluster, cluster.Nodes, () => Task.FromResult(true));
    }

    [Fact]
    public async Task An_old_master_returns_and_no_deleted_key_comes_back()
    {
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(
            new ClusterShape { Nodes = 2, Settings = ShortRetention }
        );
        ClusterView view = await RestartTests.FillAsync(cluster, Keys);
        SiloProcess away = cluster[view.Secondary!];
        SiloProcess stays = cluster[view.Primary!];
        away.Kill();
        await DeleteAndPurgeAsync(cluster, stays);

        away.Start();
        await away.WaitUntilReadyAsync();
        await CheckStayDeletedAsync(cluster, cluster.Nodes, async () =>
            (await stays.Http.ClusterAsync()).HasTwoMasters
        );
        stays.Kill();
        await away.Http.PostUntilDoneAsync("after", "1", cluster.Tails);
        await CheckStayDeletedAsync(cluster, [away], () => Task.FromResult(true));
    }

    // A response of 410 shows that the tombstones are purged.
    private static async Task DeleteAndPurgeAsync(ProcessCluster cluster, SiloProcess primary)
    {
        await primary.Http.PutUntilDoneAsync("stays", "1", cluster.Tails);
        string since = (await ChangeFollower.ListAsync(primary.Http, "before the deletes")).Id;
        foreach (string key in RestartTests.Keys(Keys))
        {
            await primary.Http.PutUntilDoneAsync(key, null, cluster.Tails);
        }

        await Eventually.TrueAsync(
            async () =>
                (await primary.Http.FetchAsync($"/v1/changes?since={since}&live=false")).Status == 410
                    ? null
                    : "the tombstones are not purged yet",
            Eventually.Timeout,
            cluster.Tails
        );
    }

    // Reads each key at each node until the condition holds. 404 and 503 are allowed, a value is not.
    private static async Task CheckStayDeletedAsync(
        ProcessCluster cluster,
        IEnumerable<SiloProcess> nodes,
        Func<Task<bool>> condition
    )
    {
        foreach (SiloProcess node in nodes)
        {
            foreach (string key in RestartTests.Keys(Keys))
            {
                await Eventually.TrueAsync(
                    async () =>
                    {
                        Answer[] answers = await Task.WhenAll(node.Http.GetAsync(key), node.Http.ReadStrongAsync(key));
                        Assert.All(answers, answer =>
                            Assert.True(
                                answer.Status is 404 or 503,
                                $"{key} at {node.Name}: {answer}\n{cluster.Tails()}"
                            )
                        );
                        return answers.All(static answer => answer.Status == 404) && await condition()
                            ? null
                            : $"{key} at {node.Name}: {answers[0]}, {answers[1]}";
                    },
                    Eventually.Timeout,
                    cluster.Tails
                );
            }
        }
    }
}
