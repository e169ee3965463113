using Diststore.Core.Model;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;

namespace Diststore.Core.Tests.Cluster.Nodes;

/// <summary>Wrong clocks, small disks and too few voters.</summary>
public sealed class NodeComparisonTests
{
    private const long Plenty = 1L << 40;

    [Theory]
    [InlineData(new[] { 0, 4, -4 }, "")]
    [InlineData(new[] { 0, 3600, 1 }, "n1: its clock is 3,599 s ahead of that of n2")]
    [InlineData(new[] { -10, 0, 0 }, "n0: its clock is 10 s behind that of n1")]
    [InlineData(new[] { 60, 0 }, "n0: its clock is 60 s ahead of that of n1")]
    public void A_clock_that_differs_from_most_is_named(int[] seconds, string expected) =>
        Assert.Equal(
            expected,
            Warnings([.. seconds.Select(static (offset, number) => Node(number, offset))]).Split(", so")[0]
        );

    [Theory]
    [InlineData(1 << 25, 0, true, "n1: its disk has less room than the masters' data takes")]
    [InlineData(1 << 25, 1 << 30, true, "")] // it has the data already
    [InlineData(1 << 25, 0, false, "")]
    public void A_node_without_a_role_needs_room_for_one(long free, long own, bool isEligible, string expected) =>
        Assert.Equal(
            expected,
            Warnings([
                    Node(0) with
                    {
                        Role = NodeRole.Primary,
                        Details = Node(0).Details with { LiveBytes = 1 << 30 },
                    },
                    Node(1) with
                    {
                        Details = Node(1).Details with { FreeBytes = free, LiveBytes = own },
                        IsEligible = isEligible,
                    },
                    Node(2) with
                    {
                        Details = Node(2).Details with { FreeBytes = null },
                    },
                ])
                .Split(", so")[0]
        );

    [Theory]
    [InlineData(999L, 0, true, "n0: its disk has less room than Data:MaxBytes allows")]
    [InlineData(400L, 600, true, "")] // the data itself takes the room
    [InlineData(999L, 0, false, "")]
    [InlineData(null, 0, true, "")]
    public void A_possible_master_needs_room_for_the_quota(long? free, long own, bool isEligible, string expected)
    {
        PingReply node = Node(0) with { IsEligible = isEligible, Details = new(FreeBytes: free, LiveBytes: own) };
        Assert.Equal(expected, string.Concat(NodeComparison.WarningsOf([node], quota: 1000)).Split(", so")[0]);
    }

    [Theory]
    [InlineData(DiskSpace.Enough, "")]
    [InlineData(DiskSpace.Low, "n0: its disk is nearly full")]
    [InlineData(DiskSpace.Full, "n0: its disk is full")]
    public void A_node_below_its_reserve_is_named(DiskSpace space, string expected) =>
        Assert.Equal(expected, Warnings([Node(0) with { Disk = new DiskReport(Space: space) }]).Split(", so")[0]);

    [Theory]
    [InlineData(3, 1, 0, "n0: this is the only voter of 3 nodes")]
    [InlineData(3, 1, 2, "n0: this is the only voter of 3 nodes")]
    [InlineData(2, 1, 1, "")]
    [InlineData(4, 3, 0, "")]
    public void Three_nodes_need_more_than_one_voter(int nodes, int voters, int primary, string expected)
    {
        VoterStatus[] statuses = [.. Enumerable.Range(0, voters).Select(static n => new VoterStatus($"v{n}", true))];
        IEnumerable<PingReply> replies = Enumerable
            .Range(0, nodes)
            .Select(number =>
                Node(number) with
                {
                    Role = number == primary ? NodeRole.Primary : NodeRole.Cache,
                    Voters = number < voters ? new VoterReport(1, statuses) : null,
                }
            );

        Assert.Equal(expected, Warnings([.. replies]).Split(", so")[0]);
    }

    private static string Warnings(PingReply[] all) => string.Join('\n', NodeComparison.WarningsOf(all));

    private static PingReply Node(int number, int seconds = 0) =>
        new(
            new MasterId($"n{number}", Guid.NewGuid(), Guid.NewGuid()),
            null,
            0,
            default,
            default,
            0,
            false,
            null,
            NodeRole.Cache
        )
        {
            Details = new(Clock: DateTimeOffset.UnixEpoch.AddSeconds(seconds), FreeBytes: Plenty),
        };
}
