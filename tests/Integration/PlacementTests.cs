using System.Collections.Concurrent;
using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes;
using Diststore.Contracts;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;
using Diststore.Grains;
using Diststore.Tests.Common;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Runtime.Placement;
using Orleans.TestingHost;

namespace Diststore.Integration.Tests;

public sealed class PlacementTests(ITestOutputHelper output)
{
    [Fact]
    [Trait("Category", "long")]
    public async Task A_node_grain_runs_in_its_own_silo_and_survives_the_loss_of_others()
    {
        await using TestNodes nodes = await TestNodes.StartAsync(output);
        string[] names = [.. nodes.Silos.Select(silo => silo.Name)];
        foreach (string name in names)
        {
            foreach (InProcessSiloHandle silo in nodes.Silos)
            {
                var grain = silo.SiloHost.Services.GetRequiredService<IGrainFactory>().GetGrain<INodeGrain>(name);
                Assert.Equal(name, (await grain.GetKeysAsync(null)).Node);
            }

            Assert.Equal(name, (await nodes.Client.GetGrain<IAdminGrain>(name).GetStatusAsync()).Node);
        }

        IGrainContext kept = Activation(nodes, names[0]);
        await nodes.KillAsync(names[2]);
        await Eventually.TrueAsync("the dead node is no member", async () =>
            !(await nodes.Client.GetGrain<IMembersGrain>(0).PollAsync(-1)).Members.Any(member =>
                member.Name == names[2]
            )
        );
        Assert.Same(kept, Activation(nodes, names[0]));
        Assert.False(kept.Deactivated.IsCompleted);
    }

    [Fact]
    [Trait("Category", "long")]
    public async Task The_registry_moves_to_the_node_without_a_role()
    {
        await using TestNodes nodes = await TestNodes.StartAsync(output);
        MasterView view = await nodes.ElectAsync();
        await WaitForRegistryApartAsync(nodes);

        // The node with the registry takes the secondary's place.
        await nodes.Nodes[0].Admin.StepDownAsync(view.Other!.Name);
        await Eventually.TrueAsync(() => nodes.Nodes[0].KnownView!.Epoch > view.Epoch);

        await WaitForRegistryApartAsync(nodes);
    }

    [Fact]
    public async Task The_first_registry_is_not_placed_on_a_cache_only_node()
    {
        await using TestNodes nodes = await TestNodes.StartAsync(output);
        var director = ActivatorUtilities.CreateInstance<RegistryPlacementDirector>(
            nodes.Silos[0].SiloHost.Services,
            new HostServices { IsCacheOnly = static name => name != "node-1" }
        );
        var context = new AllSilos([.. nodes.Silos.Select(static silo => silo.SiloAddress)]);
        var target = new PlacementTarget(MasterRegistryGrain.Id, [], default, 0);
        await Eventually.TrueAsync(async () => (await nodes.Nodes[0].Admin.GetStatusAsync()).Nodes.Length == 3);

        for (int attempt = 0; attempt < 30; attempt++) // the choice is random
        {
            SiloAddress chosen = await director.OnAddActivation(new RegistryPlacement(), target, context);
            Assert.Equal("node-1", nodes.Silos.Single(silo => silo.SiloAddress.Equals(chosen)).Name);
        }
    }

    [Fact]
    public async Task All_nodes_share_one_registry_grain()
    {
        await using TestNodes nodes = await TestNodes.StartAsync(output);
        foreach (InProcessSiloHandle silo in nodes.Silos)
        {
            IRegistry registry = silo.SiloHost.Services.GetRequiredService<ITransport>().Registry;
            Assert.Equal(MasterRegistryGrain.Id, ((IAddressable)registry).GetGrainId());
            await registry.ReadAsync();
        }

        IGrainFactory grains = nodes.Silos[0].SiloHost.Services.GetRequiredService<IGrainFactory>();
        Assert.Single(await grains.GetGrain<IManagementGrain>(0).GetActiveGrains(MasterRegistryGrain.Id.Type));
    }

    [Fact]
    public async Task A_poll_that_names_the_current_version_gets_no_members()
    {
        await using TestNodes nodes = await TestNodes.StartAsync(output, 1);
        var grain = nodes.Client.GetGrain<IMembersGrain>(0);
        MemberList first = await grain.PollAsync(knownEpoch: -1);

        Assert.Empty((await grain.PollAsync(knownEpoch: -1, first.KnownVersion)).Members);
        Assert.Single((await grain.PollAsync(knownEpoch: -1, first.Version - 1)).Members);

        // The node can learn an endpoint without a new version.
        MemberList incomplete = first with { Members = [first.Members[0] with { Endpoint = null }] };
        Assert.Single((await grain.PollAsync(knownEpoch: -1, incomplete.KnownVersion)).Members);
    }

    [Fact]
    public async Task Calls_to_an_unknown_node_fail_at_once()
    {
        var placed = new ConcurrentQueue<string>();
        await using TestNodes nodes = await TestNodes.StartAsync(output, 2, configure: builder =>
            builder.AddPlacementDirector<NodePlacement>(services => new RecordingDirector(services, placed))
        );
        IGrainFactory silo = nodes.Silos[0].SiloHost.Services.GetRequiredService<IGrainFactory>();
        foreach (IGrainFactory caller in new[] { silo, nodes.Client })
        {
            string name = $"unknown-{Guid.NewGuid()}";
            NodeNotFoundException exception = await Assert.ThrowsAsync<NodeNotFoundException>(() =>
                caller.GetGrain<INodeGrain>(name).GetKeysAsync(null)
            );
            Assert.Contains(name, exception.Message, StringComparison.Ordinal);
            Assert.Single(placed, name); // Orleans has not retried
        }
    }

    [Fact]
    public async Task Multi_key_reads_are_bounded()
    {
        await using TestNodes nodes = await TestNodes.StartAsync(output, 1);
        Node node = nodes.Nodes[0];
        for (int i = 0; i < 3; i++)
        {
            await node.WriteAsync(new Write($"k{i}", new byte[700_000]));
        }

        INodeGrain grain = nodes.Client.GetGrain<INodeGrain>(node.Name);
        ReadResult?[] results = await grain.ReadBatchAsync(["k0", "k1", "nope"]);
        Assert.Equal([true, false, false], results.Select(result => result is not null));
        await Assert.ThrowsAnyAsync<ArgumentException>(() =>
            grain.ReadBatchAsync(new string[BatchLimits.MaxRequests + 1])
        );
    }

    [Fact, Trait("Category", "long")]
    public async Task A_snapshot_of_several_messages_is_consistent()
    {
        await using TestNodes nodes = await TestNodes.StartAsync(output);
        await nodes.ElectAsync();
        string[] keys = [.. Enumerable.Range(0, 5).Select(static i => $"k{i}"), "none"];
        for (int i = 0; i < 5; i++)
        {
            await nodes
                .Nodes[0]
                .WriteAsync(new Write(keys[i], new byte[700_000 + i], "text/plain", TimeSpan.FromHours(1)));
        }

        foreach (Node node in nodes.Nodes)
        {
            foreach (bool isStrong in new[] { true, false, false })
            {
                MultiGetResult result = await node.ReadManyAsync(
                    new MultiGetRequest(keys, new ReadOptions(IsStrong: isStrong))
                );
                Assert.Equal((ReadOutcome.Found, null), (result.Read.Outcome, result.Next));
                Assert.Equal(
                    [700_000, 700_001, 700_002, 700_003, 700_004, null],
                    result.Entries.Select(static entry => entry?.Value!.Length)
                );
                Assert.All(result.Entries.OfType<Entry>(), static entry => Assert.NotNull(entry.ExpiresAt));
            }

            INodeGrain grain = nodes.Client.GetGrain<INodeGrain>(node.Name);
            Reply<Entry?[]> snapshot = await grain.ReadSnapshotAsync(new MultiGetRequest(keys));
            Assert.Equal(6, snapshot.Value?.Length);
            ReadResult[] some = await grain.ReadFirstAsync(new MultiGetRequest(["none", .. keys]));
            Assert.Equal([ReadOutcome.NotFound, ReadOutcome.Found], some.Select(static result => result.Outcome));
            Assert.InRange(some[1].RemainingTimeToLive!.Value, TimeSpan.FromMinutes(50), TimeSpan.FromHours(1));
            await Assert.ThrowsAnyAsync<ArgumentException>(() =>
                grain.ReadFirstAsync(new MultiGetRequest(new string[BatchLimits.MaxRequests + 1]))
            );
            var tooMany = new MultiGetRequest(new string[MultiGetRequest.MaxKeys + 1]);
            await Assert.ThrowsAnyAsync<ArgumentException>(() => grain.ReadSnapshotAsync(tooMany));
        }
    }

    private static Task WaitForRegistryApartAsync(TestNodes nodes) =>
        Eventually.TrueAsync("the registry runs on neither master", async () =>
        {
            MasterView view = await nodes.TwoMastersAsync();
            SiloAddress? place = nodes.ActivationOf(MasterRegistryGrain.Id)?.Address.SiloAddress;
            return nodes.Silos.Single(silo => view.RoleOf(silo.Name) == NodeRole.Cache).SiloAddress.Equals(place);
        });

    private static IGrainContext Activation(TestNodes nodes, string name)
    {
        IGrainContext? activation = nodes.ActivationOf(nodes.Client.GetGrain<INodeGrain>(name).GetGrainId());
        Assert.NotNull(activation);
        Assert.Equal(nodes.Silos.Single(silo => silo.Name == name).SiloAddress, activation.Address.SiloAddress);
        return activation;
    }

    private sealed class AllSilos(SiloAddress[] silos) : IPlacementContext
    {
        public SiloAddress LocalSilo => silos[0];

        public SiloStatus LocalSiloStatus => SiloStatus.Active;

        public SiloAddress[] GetCompatibleSilos(PlacementTarget target) => silos;

        public IReadOnlyDictionary<ushort, SiloAddress[]> GetCompatibleSilosWithVersions(PlacementTarget target) =>
            throw new NotSupportedException();
    }

    // Records the key of the grain at each attempt to place one.
    private sealed class RecordingDirector(IServiceProvider services, ConcurrentQueue<string> keys) : IPlacementDirector
    {
        private readonly NodePlacementDirector _inner = ActivatorUtilities.CreateInstance<NodePlacementDirector>(
            services
        );

        public Task<SiloAddress> OnAddActivation(
            PlacementStrategy strategy,
            PlacementTarget target,
            IPlacementContext context
        )
        {
            keys.Enqueue(target.GrainIdentity.Key.ToString()!);
            return _inner.OnAddActivation(strategy, target, context);
        }
    }
}
