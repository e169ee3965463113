using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;
using Diststore.Simulation.Harness;

namespace Diststore.Simulation.Scenarios;

/// <summary>One registry that runs on a node, uses that node's links, and moves as the grain does.</summary>
public sealed class RegistryHostTests
{
    private const int Primary = 0;
    private const int Secondary = 1;
    private const int Third = 2;

    private static readonly TimeSpan Settling = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan ChangesAllowed = TimeSpan.FromSeconds(20);
    private static readonly TimeSpan CutDuration = TimeSpan.FromMinutes(2);
    private static readonly TimeSpan WritePeriod = TimeSpan.FromSeconds(10);

    [Theory]
    [InlineData(Primary)]
    [InlineData(Secondary)]
    public void The_registry_leaves_both_masters(int start)
    {
        SimCluster cluster = Start(nodes: 3);
        string[] names = NamesByRole(cluster);
        cluster.Registries[0].MoveTo(names[start]);

        cluster.RunFor(Settling);

        Assert.Equal(names[Third], PlaceOfRegistry(cluster));
    }

    [Theory]
    [InlineData(Primary)]
    [InlineData(Secondary)]
    public void The_registry_stays_on_the_secondary_while_the_third_node_is_cut_off_from_a_master(int master)
    {
        SimCluster cluster = Start(nodes: 3);
        string[] names = NamesByRole(cluster);
        int views = cluster.Views;
        cluster.Network.Separate(names[Third], [names[master]]);
        cluster.RunFor(Settling);
        cluster.Registries[0].MoveTo(names[Primary]);

        cluster.RunFor(Settling);
        Assert.Equal(names[Secondary], PlaceOfRegistry(cluster));

        cluster.Network.HealLinks();
        cluster.RunFor(Settling);
        Assert.Equal(names[Third], PlaceOfRegistry(cluster));
        Assert.Equal(views, cluster.Views);
    }

    [Theory]
    [InlineData("a master")]
    [InlineData("node-0")]
    public void The_registry_prefers_an_eligible_node_to_one_with_a_lower_name(string start)
    {
        SimCluster cluster = Start(nodes: 4, ineligible: "node-0");
        string[] names = NamesByRole(cluster);
        cluster.Registries[0].MoveTo(start == "a master" ? names[Secondary] : start);

        cluster.RunFor(Settling);

        Assert.Equal(names[Third..].Single(static name => name != "node-0"), PlaceOfRegistry(cluster));
    }

    [Theory]
    [InlineData(Primary)]
    [InlineData(Third)]
    public void A_bad_link_of_a_cache_only_node_replaces_no_master(int start)
    {
        SimCluster cluster = Start(nodes: 3, ineligible: "node-2");
        string[] names = NamesByRole(cluster);
        int views = cluster.Views;
        cluster.Registries[0].MoveTo(names[start]);
        cluster.RunFor(Settling);

        cluster.Network.Separate(names[Third], [names[Primary]]);
        cluster.RunFor(ChangesAllowed);

        Assert.Equal(views, cluster.Views);
        Assert.Equal(names[Secondary], PlaceOfRegistry(cluster));
    }

    [Theory]
    [Trait("Category", "long")]
    [InlineData(3)]
    [InlineData(4)]
    [InlineData(5)]
    public void No_cut_link_causes_a_loop_of_views(int nodes)
    {
        // The registry begins on each master too, as if it had had no time to move.
        IEnumerable<Cut> cuts =
            from one in Enumerable.Range(0, nodes)
            from other in Enumerable.Range(0, nodes)
            from isOneWay in new[] { false, true }
            from registry in new[] { Primary, Secondary, Third }
            where isOneWay ? one != other : one < other
            select new Cut(one, other, isOneWay, registry);

        string[] problems = [.. cuts.AsParallel().Select(cut => FindProblem(Start(nodes), cut)).OfType<string>()];

        Assert.True(problems.Length == 0, string.Join('\n', problems));
    }

    [Theory]
    [InlineData(Primary)]
    [InlineData(Secondary)]
    public void Two_masters_return_if_the_registry_is_on_an_ineligible_node_that_is_cut_off_from_one(int master)
    {
        SimCluster cluster = Start(nodes: 3, ineligible: "node-2");

        Assert.Null(FindProblem(cluster, new Cut(Third, master, IsOneWay: false, Registry: Third)));
    }

    [Fact, Trait("Category", "long")]
    public void A_master_that_is_cut_off_from_the_primary_does_not_interrupt_the_full_sync_of_its_successor()
    {
        SimCluster cluster = Start(nodes: 3);
        string[] names = NamesByRole(cluster);
        for (int i = 0; i < 300; i++)
        {
            Assert.True(Write(cluster, $"key-{i}"));
        }

        // The sync then takes longer than the back-off of a dropped master.
        cluster.Network.SlowHost = names[Third];
        cluster.Network.SlowdownMilliseconds = (100, 150);

        Assert.Null(FindProblem(cluster, new Cut(Primary, Secondary, IsOneWay: false, Registry: Third)));
    }

    private static string? FindProblem(SimCluster cluster, Cut cut)
    {
        string[] names = NamesByRole(cluster);
        cluster.Registries[0].MoveTo(names[cut.Registry]);
        string from = names[cut.From];
        string to = names[cut.To];
        cluster.Network.Cut(from, to);
        if (!cut.IsOneWay)
        {
            cluster.Network.Cut(to, from);
        }

        TimeSpan began = cluster.Elapsed;
        cluster.RunFor(ChangesAllowed);
        int views = cluster.Views;
        string place = PlaceOfRegistry(cluster);
        bool isWritable = true;
        while (cluster.Elapsed < began + CutDuration)
        {
            isWritable &= Write(cluster, "key");
            cluster.RunFor(WritePeriod);
        }

        MasterView view = cluster.Storage.View!;
        bool isSettled = cluster.Views == views && PlaceOfRegistry(cluster) == place;
        return isSettled && isWritable && view.OtherInSync
            ? null
            : $"{cut}: {cluster.Views - views} late views, writable: {isWritable}, "
                + $"the registry went from {place} to {PlaceOfRegistry(cluster)}; {view}";
    }

    // Returns a cluster with two masters in sync. The registry runs on no node yet.
    private static SimCluster Start(int nodes, params string[] ineligible)
    {
        var options = new SimOptions
        {
            Nodes = nodes,
            Registries = 1,
            Ineligible = ineligible,
        };
        var cluster = new SimCluster(seed: 1, options);
        cluster.RunFor(Settling);
        cluster.Call(cluster.Nodes[0], static node => node.WriteAsync(new Write("first", [1])));
        cluster.RunFor(Settling);
        cluster.RequireTwoMasters();
        return cluster;
    }

    // The primary, the secondary, and then the other nodes.
    private static string[] NamesByRole(SimCluster cluster) =>
        [.. cluster.Masters.Union(cluster.Nodes).Select(static node => node.Name)];

    private static bool Write(SimCluster cluster, string key) =>
        cluster.Call(cluster.Masters[0], node => node.WriteAsync(new Write(key, [1]))).IsAcknowledged;

    private static string PlaceOfRegistry(SimCluster cluster) => cluster.Network.MachineOf(cluster.Registries[0].Name);

    // The nodes at both ends of the link, and the node with the registry, as indexes of NamesByRole.
    private sealed record Cut(int From, int To, bool IsOneWay, int Registry);
}
