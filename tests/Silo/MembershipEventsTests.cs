using System.Collections.Immutable;
using System.Net;
using Diststore.Cluster.Nodes;
using Diststore.Core.Model.Monitoring;
using Diststore.Grains.Events;
using Diststore.Tests.Common;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Silo.Tests;

/// <summary>The events of a node that has restarted. The last one must tell its present state.</summary>
public sealed class MembershipEventsTests
{
    private static readonly IPEndPoint Own = new(IPAddress.Loopback, 1);

    [Fact]
    public async Task A_loss_comes_before_the_join_that_follows_it()
    {
        foreach (int port in Enumerable.Range(2, 20)) // a snapshot is in the order of its hash codes
        {
            Assert.Equal(["lost", "joined"], await RecordAsync(port, [SiloStatus.Dead]));
        }
    }

    [Fact]
    public async Task A_node_that_has_joined_again_is_not_lost() =>
        Assert.Equal(["joined"], await RecordAsync(2, [SiloStatus.Active, SiloStatus.Dead]));

    // Each snapshot has the new silo of b as active, and its former one with the next of the statuses.
    private static async Task<List<string>> RecordAsync(int port, SiloStatus[] formerStatuses)
    {
        var endpoint = new IPEndPoint(IPAddress.Loopback, port);
        var membership = new FakeMembership(("a", Own), ("b", endpoint));
        membership.MembershipUpdates = formerStatuses.Select(Snapshot).ToAsyncEnumerable();
        await using var store = new MemoryStore(Guid.NewGuid(), TimeProvider.System);
        Node node = new NodeBuilder(store, new SingleNodeTransport("a", TimeProvider.System, new Random(1))).Build();
        var kinds = new List<string>();
        var recorder = new EventRecorder("a", draft => kinds.Add(draft.Kind));
        using var events = new MembershipEvents(
            membership,
            membership,
            node,
            recorder,
            NullLogger<MembershipEvents>.Instance
        );

        await events.StartAsync(CancellationToken.None);
        await events.ExecuteTask!;
        return kinds;

        ClusterMembershipSnapshot Snapshot(SiloStatus former, int index)
        {
            ClusterMember[] members =
            [
                new(SiloAddress.New(endpoint, 1), former, "b"),
                new(SiloAddress.New(endpoint, 2), SiloStatus.Active, "b"),
            ];
            return new(members.ToImmutableDictionary(member => member.SiloAddress), new MembershipVersion(2 + index));
        }
    }
}
