using Diststore.Cluster.Paxos;
using Diststore.Core.Concurrency;
using Diststore.Tests.Common;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Core.Tests.Cluster.Paxos;

/// <summary>Voters in given states. The simulation has the random faults.</summary>
public sealed class VoterTests
{
    private static readonly Guid MetadataId = Guid.NewGuid();

    [Fact, Trait("Category", "long")]
    public async Task A_voter_that_cannot_write_its_state_does_not_vote_until_it_can()
    {
        ProposalOutcome outcome = await NodeScheduler.RunAsync(new NodeScheduler(), static async () =>
        {
            var world = new World();
            var voter = new Voter(
                new VoterContext("a", ["a"], world, world, TimeProvider.System, new Random(1), NullLogger.Instance),
                state: null
            );
            MetadataValue value = await voter.GetAsync();
            world.IsFull = true;
            await Assert.ThrowsAsync<MetadataUnavailableException>(() => voter.ChangeAsync(ChangeOf(value)));
            world.IsFull = false;
            return (await voter.ChangeAsync(ChangeOf(await voter.GetAsync()))).Outcome;
        });
        Assert.Equal(ProposalOutcome.Done, outcome);
    }

    [Fact]
    public async Task A_first_view_that_was_decided_in_a_lost_register_is_not_stored_in_the_next_one()
    {
        ProposalOutcome outcome = await NodeScheduler.RunAsync(new NodeScheduler(), static async () =>
            (await VoterOf(seed: 2).ChangeAsync(ChangeOf(await VoterOf(seed: 1).GetAsync()))).Outcome
        );
        Assert.NotEqual(ProposalOutcome.Done, outcome);

        static Voter VoterOf(int seed) =>
            new(
                new VoterContext(
                    "a",
                    ["a"],
                    new World(),
                    new World(),
                    TimeProvider.System,
                    new Random(seed),
                    NullLogger.Instance
                ),
                state: null
            );
    }

    [Fact]
    public Task A_restored_voter_does_not_vote_by_a_majority_of_former_voters() =>
        NodeScheduler.RunAsync(new NodeScheduler(), async () =>
        {
            VoterId[] all = [.. "abcde".Select(static name => new VoterId($"{name}", Guid.NewGuid()))];
            var present = new VoterSet(3, all[..3], []);
            var world = new World();
            Voter restored = Start(world, all[0], new VoterSet(1, all, []));
            Start(world, all[3], present);
            Start(world, all[4], present);
            Assert.False((await restored.ReadAcceptedAsync(all[0].Id)).IsGranted);

            Start(world, all[1], present);
            Assert.True((await restored.ReadAcceptedAsync(all[0].Id)).IsGranted);
            return true;
        });

    [Fact]
    public Task A_restored_voter_does_not_become_the_only_one_under_its_former_id() =>
        NodeScheduler.RunAsync(new NodeScheduler(), async () =>
        {
            VoterId a = new("a", Guid.NewGuid()),
                b = new("b", Guid.NewGuid());
            var voters = new VoterSet(1, [a], []);
            var world = new World();
            Voter only = Start(world, a, voters, writeCounts: new() { [b.Id] = 5 }),
                restored = Start(world, b, voters);

            await Assert.ThrowsAsync<MetadataUnavailableException>(() =>
                only.ChangeAsync(new VotersChange(Guid.NewGuid(), 1, [b]))
            );
            Assert.Equal(voters, (await only.GetAsync()).Voters);

            b = b with { Id = (await restored.DescribeAsync(Guid.Empty)).Id };
            await only.ChangeAsync(new VotersChange(Guid.NewGuid(), 1, [b]));
            Assert.Equal([b], (await restored.GetAsync()).Voters.Members);
            return true;
        });

    [Theory]
    [InlineData(2, true)] // a change that it has not accepted yet
    [InlineData(3, false)]
    public Task The_only_voter_knows_that_it_was_restored_if_the_voters_have_changed_without_it(
        int number,
        bool keepsId
    ) => NodeScheduler.RunAsync(new NodeScheduler(), async () =>
        {
            VoterId a = new("a", Guid.NewGuid()),
                b = new("b", Guid.NewGuid());
            var world = new World();
            Start(world, a, new VoterSet(number, [a], keepsId ? [b] : []));
            Voter former = Start(world, b, new VoterSet(1, [b], []));

            Assert.Equal(keepsId, (await former.ReadAcceptedAsync(b.Id)).IsGranted);
            return true;
        });

    /// <summary>Ballots of different clusters or generations say nothing about which voters are newer.</summary>
    [Theory]
    [InlineData("another cluster")]
    [InlineData("an older generation")]
    public Task A_high_ballot_of_other_metadata_does_not_hide_the_present_voters(string other) =>
        NodeScheduler.RunAsync(new NodeScheduler(), async () =>
        {
            VoterId[] all = [.. "abcde".Select(static name => new VoterId($"{name}", Guid.NewGuid()))];
            var world = new World();
            var stranger = new VoterId("a", Guid.NewGuid());
            Guid metadataId = other == "another cluster" ? Guid.NewGuid() : MetadataId;
            long generation = other == "an older generation" ? 0 : 1;
            Start(world, stranger, new VoterSet(99, [stranger], []), generation: generation, metadataId: metadataId);

            // b has missed a change. It needs an answer from d, and only c knows of d.
            var present = new VoterSet(3, [all[1], all[3], all[4]], []);
            Voter b = Start(world, all[1], new VoterSet(1, all[..3], []), generation: 1);
            Start(world, all[2], present, generation: 1);
            Start(world, all[3], present, generation: 1);

            Assert.True((await b.ReadAcceptedAsync(all[1].Id)).IsGranted);
            return true;
        });

    [Fact]
    public Task A_voter_that_is_asked_at_two_addresses_promises_at_both() =>
        NodeScheduler.RunAsync(new NodeScheduler(), async () =>
        {
            var a = new VoterId("a", Guid.NewGuid());
            Voter voter = Start(new World(), a, new VoterSet(1, [a], []));
            var ballot = new Ballot(5, Guid.NewGuid());

            Assert.True((await voter.PrepareAsync(a.Id, ballot)).IsGranted);
            Assert.True((await voter.PrepareAsync(a.Id, ballot)).IsGranted);
            Assert.False((await voter.PrepareAsync(a.Id, ballot with { Number = 4 })).IsGranted);
            return true;
        });

    // Starts a voter that has written its state once, with a value of these voters.
    private static Voter Start(
        World world,
        VoterId own,
        VoterSet voters,
        Dictionary<Guid, long>? writeCounts = null,
        long generation = 0,
        Guid? metadataId = null
    )
    {
        var ballot = new Ballot(voters.Number, Guid.Empty);
        var value = new MetadataValue(metadataId ?? MetadataId, voters, MetadataDocument.None, MetadataDocument.None);
        return world.Voters[own.Address] = new Voter(
            new VoterContext(own.Address, ["a"], world, world, new TestTime(), new Random(), NullLogger.Instance),
            new VoterState(
                own.Id,
                WriteCount: 1,
                ballot,
                ballot,
                value,
                new KnownVoters(ballot, voters),
                generation,
                value.MetadataId,
                writeCounts
            )
        );
    }

    private static DocumentChange ChangeOf(MetadataValue value) =>
        new(Guid.NewGuid(), DocumentKind.View, value.View.Tag, [1]);

    // The disks and the network.
    private sealed class World : IVoterStorage, IVoterTransport
    {
        public bool IsFull { get; set; }

        /// <summary>The voters that run, by address.</summary>
        public Dictionary<string, Voter> Voters { get; } = [];

        public Task SaveAsync(VoterState state) =>
            IsFull ? Task.FromException(new IOException("no space left")) : Task.CompletedTask;

        public IVoter At(string address) =>
            Voters.GetValueOrDefault(address) ?? throw new IOException($"{address} is down");
    }
}
