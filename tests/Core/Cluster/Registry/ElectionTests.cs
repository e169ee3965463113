using Diststore.Cluster.Registry;
using Diststore.Core.Model;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;

namespace Diststore.Core.Tests.Cluster.Registry;

/// <summary>The reasons that an election gives.</summary>
public sealed class ElectionTests
{
    [Theory]
    [InlineData("a is the only candidate, with 1 key", 1)]
    [InlineData("b is the candidate with the most keys (b: 1,200 keys, a: 3 keys)", 3, 1200)]
    [InlineData("a is the first by name of the candidates with the most keys (a: 2 keys, b: 2 keys)", 2, 2)]
    [InlineData("(g: 7 keys, f: 6 keys, e: 5 keys, d: 4 keys, c: 3 keys, and 2 more)", 1, 2, 3, 4, 5, 6, 7)]
    public void A_learner_wins_by_its_keys(string reason, params int[] keys)
    {
        PingReply[] ranked = Rank(keys.Select(static (count, i) => Node($"{(char)('a' + i)}", count)));
        Assert.EndsWith(reason, Election.Explain(ranked), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(3)]
    public void The_node_that_stepped_down_last_is_a_candidate_only_if_it_is_alone(long epochOfOther)
    {
        PingReply last = Node("a", 9) with { StepDownEpoch = 7 };
        PingReply other = Node("b", 0) with { StepDownEpoch = epochOfOther };
        Assert.Equal([other], Rank([last, other]));
        Assert.Equal([last], Rank([last]));
    }

    [Fact]
    public void A_node_with_a_low_disk_is_a_candidate_only_if_no_other_has_room()
    {
        PingReply low = Node("a", 9) with { Disk = new DiskReport(Space: DiskSpace.Low) };
        PingReply other = Node("b", 0) with { StepDownEpoch = 7 };
        Assert.Equal([other], Rank([low, other]));
        Assert.Equal([low], Rank([low]));
    }

    [Fact]
    public void A_node_without_room_for_the_primarys_files_is_a_candidate_only_if_no_other_has_it()
    {
        PingReply small = Node("a", 9) with { Details = new(FreeBytes: 120) };
        PingReply large = Node("b", 0) with { Details = new(FreeBytes: 121) };
        Assert.Equal([large], Rank([small, large]));
        Assert.Equal([small], Rank([small]));
    }

    // The master has files of 400 on a disk of 1000, and a reserve of 125.
    [Theory]
    [InlineData(600, 400, 125, 125, true)] // a former master with an equal disk
    [InlineData(250, 400, 125, 125, false)] // the same, with other files
    [InlineData(700, 0, 30, 125, true)] // an equal disk with other files
    [InlineData(700, 0, 30, 10_000, false)] // a large disk, whose reserve would grow to 430
    [InlineData(1000, 0, 30, 10_000, true)]
    public void A_node_has_room_if_the_files_fit_in_place_of_its_own_and_beside_its_later_reserve(
        long free,
        long files,
        long reserve,
        long maxReserve,
        bool expected
    )
    {
        PingReply node = Node("a", 0) with
        {
            Details = new(FreeBytes: free),
            Disk = new DiskReport(FileBytes: files, ReserveBytes: reserve, MaxReserveBytes: maxReserve),
        };
        Assert.Equal(expected, node.HasRoomFor(new DiskReport(FileBytes: 400, ReserveBytes: 125)));
    }

    [Theory]
    [InlineData(50, 100)]
    [InlineData(500, 1000)]
    public void Among_nodes_that_all_have_room_or_all_lack_it_the_keys_decide(long less, long more)
    {
        PingReply withKeys = Node("a", 9) with { Details = new(FreeBytes: less) };
        PingReply empty = Node("b", 0) with { Details = new(FreeBytes: more) };
        Assert.Equal([withKeys, empty], Rank([empty, withKeys]));
    }

    [Theory]
    [InlineData(0, false)]
    [InlineData(1000, true)]
    public void A_node_with_a_low_disk_becomes_the_learner_only_if_a_sync_replaces_its_data(int bytes, bool expected)
    {
        PingReply node = Node("a", 9) with { Disk = new DiskReport(Space: DiskSpace.Low) };
        node = node with { Details = node.Details with { LiveBytes = bytes } };
        Assert.Equal(expected, FailureDetector.None.CanBecomeLearner(node));
    }

    [Fact]
    public void The_first_write_counts_as_a_key()
    {
        ViewChange first = Elect(writer: "b", Node("a", 0), Node("b", 0));
        Assert.EndsWith("most keys (b: 1 key with its first write, a: 0 keys)", first.Reason, StringComparison.Ordinal);
        Assert.Equal("a is the only candidate, with 0 keys", first.LearnerReason);
    }

    [Fact]
    public void Replicated_data_wins_over_more_keys()
    {
        ViewChange first = Elect(
            writer: null,
            Node("a", 9),
            Node("b", 0) with
            {
                HasReplicatedData = true,
                Details = new(StoredKeys: 2),
            }
        );
        Assert.EndsWith("only b has data on its disk: 2 keys", first.Reason, StringComparison.Ordinal);
    }

    private static PingReply[] Rank(IEnumerable<PingReply> nodes) =>
        Election.RankLearners(nodes, new DiskReport(FileBytes: 100, ReserveBytes: 10));

    private static ViewChange Elect(string? writer, params PingReply[] nodes) =>
        Election.CreateFirstView(nodes, writer, Guid.NewGuid(), Guid.NewGuid())!;

    private static PingReply Node(string name, long keys) =>
        new(
            new MasterId(name, Guid.NewGuid(), Guid.NewGuid()),
            null,
            0,
            default,
            default,
            keys,
            false,
            null,
            NodeRole.Cache
        );
}
