using System.Globalization;
using System.Net;
using Diststore.Silo.Membership;

namespace Diststore.Silo.Tests;

/// <summary>
/// A letter is a silo. <c>a</c>, <c>b</c> and <c>c</c> are voters, <c>m</c> and <c>n</c> masters that are no voters,
/// <c>e</c> and <c>f</c> eligible, and <c>w</c> and <c>x</c> cache-only. After a letter, <c>~</c> means silent,
/// <c>+</c> joining, and <c>!</c> dead. A number is the age of a vote in seconds.
/// </summary>
public sealed class DeathVotesTests
{
    private static readonly DateTime Now = new(2030, 1, 1, 0, 0, 0, DateTimeKind.Utc);

    // Each case: the table, whose first silo is the target; its stored votes; the votes that Orleans proposes, of which
    // the first is the writer's; the result.
    [Theory]
    // Two votes of peers within 10 s.
    [InlineData("a b c", "", "b", "suspected by b")]
    [InlineData("a b c", "", "b c", "dead")]
    [InlineData("a b c", "c9", "b", "dead")]
    [InlineData("a b c", "c11", "b c11", "suspected by b")]
    [InlineData("a b c", "b5", "b", "refused")]
    [InlineData("a b c", "b11", "b", "suspected by b")]
    [InlineData("a m c", "", "m c", "dead")]
    [InlineData("e a f", "", "f a", "dead")]
    [InlineData("a b c+", "b1", "c", "dead")]
    // An intermediary that is no peer does not count, and does not erase the stored vote.
    [InlineData("a b c w", "", "b w", "suspected by b")]
    [InlineData("a b c w", "c1", "b w", "dead")]
    [InlineData("a b c w", "w1", "b w1", "suspected by b")]
    [InlineData("a b c!", "c1", "b", "dead")]
    [InlineData("a b c! m", "c1", "b", "suspected by b")]
    // One vote is enough.
    [InlineData("a b w x", "", "b", "dead")]
    [InlineData("a b c~", "", "b", "dead")]
    [InlineData("a b c+", "", "b", "dead")]
    [InlineData("a~ b c", "", "b", "dead")]
    // Other nodes only store a suspicion, once in a minute.
    [InlineData("a b c w x", "", "w x", "suspected by w")]
    [InlineData("a b c w x", "x59", "w x59", "refused")]
    [InlineData("a b c w x", "x61", "w x61", "suspected by w")]
    [InlineData("a b c w", "b1", "w b1", "refused")]
    [InlineData("a b c w", "", "w b", "suspected by w")]
    [InlineData("a b c e f", "", "e f", "suspected by e")]
    [InlineData("m n e f", "", "e f", "suspected by e")]
    [InlineData("e a w x", "", "w x", "suspected by w")]
    // All silos seem silent to a node whose clock is ahead.
    [InlineData("a~ b~ c~ w", "", "w", "suspected by w")]
    [InlineData("a~ b~ c~ e", "", "e", "suspected by e")]
    // Both masters have died, and the voters run without nodes.
    [InlineData("m~ n~ e", "", "e", "dead")]
    [InlineData("m~ n~ w", "", "w", "suspected by w")]
    // Orleans' own rules.
    [InlineData("w a x", "", "x", "as proposed")]
    [InlineData("w a x", "x1", "a x1", "as proposed")]
    [InlineData("a b c", "", "a", "as proposed")]
    public void Only_the_votes_of_peers_count(string silos, string storedVotes, string votes, string expected)
    {
        MembershipDocument table = TableOf(silos, storedVotes);
        MembershipRow proposed = table.Rows[0] with { Votes = VotesOf(votes) };
        if (proposed.Votes.Length > 1)
        {
            proposed = proposed with { Status = SiloStatus.Dead };
        }

        MembershipRow? row = DeathVotes.Apply(table, table.Rows[0], proposed, AddressOf(votes[0]), Now);

        string result = row switch
        {
            null => "refused",
            _ when ReferenceEquals(row, proposed) => "as proposed",
            { Status: SiloStatus.Dead } => "dead",
            _ => $"suspected by {table.Rows.Single(voter => voter.Silo == Assert.Single(row.Votes).Silo).Name}",
        };
        Assert.Equal(expected, result);
    }

    [Fact]
    public void A_silo_declares_its_former_incarnation_dead_alone()
    {
        MembershipDocument table = TableOf("a b c");
        MembershipRow dead = table.Rows[0] with { Status = SiloStatus.Dead };

        Assert.Same(dead, DeathVotes.Apply(table, table.Rows[0], dead, AddressOf('a', generation: 2), Now));
    }

    // The first silo is the one that asks.
    [Theory]
    [InlineData("a+ b c w x", "w", "w", "w")]
    [InlineData("m+ a e w", "ew", "ew", "ew")]
    [InlineData("a+ b c w x", "wx", "w", "w")]
    [InlineData("a+ b c w! x+", "wx", "wx", "")]
    [InlineData("a+ b c w", "bw", "w", "")]
    [InlineData("a+ b m w", "mw", "mw", "")]
    [InlineData("a+ b~ c+ w", "bcw", "bcw", "w")]
    [InlineData("a b c w", "w", "w", "")]
    [InlineData("e+ a w", "w", "w", "")]
    [InlineData("x+ a w", "w", "w", "")]
    public void A_joining_voter_or_master_removes_only_lower_nodes(
        string silos,
        string missing,
        string overdue,
        string removed
    )
    {
        MembershipDocument table = TableOf(silos);

        MembershipRow[] rows = DeathVotes.FindObstacles(
            table,
            table.Rows[0].Silo,
            [.. missing.Select(SiloOf)],
            [.. overdue.Select(SiloOf)]
        );

        Assert.Equal(removed, string.Concat(rows.Select(static row => row.Name)));
    }

    [Theory]
    [InlineData("e+ m w", "w", "w")]
    [InlineData("e+ m f w", "fw", "")]
    [InlineData("e+ m w", "mw", "")]
    [InlineData("x+ m w", "w", "")]
    public void An_eligible_node_may_remove_cache_only_nodes_if_the_cluster_lacks_a_second_master(
        string silos,
        string missing,
        string removed
    )
    {
        MembershipDocument table = TableOf(silos) with { MasterNames = ["m", null, null] };
        string[] overdue = [.. missing.Select(SiloOf)];

        MembershipRow[] rows = DeathVotes.FindObstacles(table, table.Rows[0].Silo, overdue, overdue);

        Assert.Equal(removed, string.Concat(rows.Select(static row => row.Name)));
    }

    private static MembershipDocument TableOf(string silos, string votesOfFirst = "")
    {
        string[] words = silos.Split(' ');
        MembershipRow[] rows = [.. words.Select(RowOf)];
        rows[0] = rows[0] with { Votes = VotesOf(votesOfFirst) };
        return new MembershipDocument(1, rows)
        {
            VoterAddresses = ["a:12111", "b:12111", "c:12111"],
            MasterNames = ["m", "n", null],
            SilentSilos = [.. words.Where(static word => word.EndsWith('~')).Select(static word => SiloOf(word[0]))],
        };
    }

    private static MembershipRow RowOf(string word)
    {
        SiloStatus status = word[^1] switch
        {
            '+' => SiloStatus.Joining,
            '!' => SiloStatus.Dead,
            _ => SiloStatus.Active,
        };
        char name = word[0];
        return new MembershipRow(SiloOf(name), status, $"{name}", "", $"{name}:12111", 0, 0, 0, Now, Now, [])
        {
            IsIneligible = name is 'c' or 'w' or 'x',
        };
    }

    private static SuspectVote[] VotesOf(string votes) =>
        [
            .. from word in votes.Split(' ', StringSplitOptions.RemoveEmptyEntries)
            let age = int.Parse($"0{word[1..]}", CultureInfo.InvariantCulture)
            select new SuspectVote(SiloOf(word[0]), Now.AddSeconds(-age)),
        ];

    private static string SiloOf(char name) => AddressOf(name).ToParsableString();

    private static SiloAddress AddressOf(char name, int generation = 1) =>
        SiloAddress.New(IPAddress.Loopback, name, generation);
}
