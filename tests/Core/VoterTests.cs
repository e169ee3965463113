using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Core.Tests;

/// <summary>The only voter of a register. The simulation has several.</summary>
public sealed class VoterTests
{
    [Fact]
    public async Task A_voter_that_cannot_write_its_state_does_not_vote_until_it_can()
    {
        ChangeOutcome outcome = await NodeScheduler.RunAsync(new NodeScheduler(usesCallers: false), static async () =>
        {
            var disk = new Disk();
            var voter = new Voter(new VoterContext("a", ["a"], disk, disk, TimeProvider.System, new Random(1), NullLogger.Instance), state: null);
            RegisterValue value = await voter.GetAsync();
            disk.IsFull = true;
            await Assert.ThrowsAsync<RegisterUnavailableException>(() => voter.ChangeAsync(ChangeOf(value)));
            disk.IsFull = false;
            return (await voter.ChangeAsync(ChangeOf(await voter.GetAsync()))).Outcome;
        });
        Assert.Equal(ChangeOutcome.Done, outcome);
    }

    [Fact]
    public async Task A_first_view_that_was_decided_in_a_lost_register_is_not_stored_in_the_next_one()
    {
        ChangeOutcome outcome = await NodeScheduler.RunAsync(new NodeScheduler(usesCallers: false), static async () =>
            (await VoterOf(seed: 2).ChangeAsync(ChangeOf(await VoterOf(seed: 1).GetAsync()))).Outcome);
        Assert.NotEqual(ChangeOutcome.Done, outcome);

        static Voter VoterOf(int seed) =>
            new(new VoterContext("a", ["a"], new Disk(), new Disk(), TimeProvider.System, new Random(seed), NullLogger.Instance), state: null);
    }

    private static DocumentChange ChangeOf(RegisterValue value) => new(Guid.NewGuid(), DocumentKind.View, value.View.Tag, [1]);

    private sealed class Disk : IVoterStorage, IVoterTransport
    {
        public bool IsFull { get; set; }

        public Task SaveAsync(VoterState state) => IsFull ? Task.FromException(new IOException("no space left")) : Task.CompletedTask;

        public IVoter At(string address) => throw new NotSupportedException("there is no other voter");
    }
}
