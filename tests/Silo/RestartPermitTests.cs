using System.Text;
using Diststore.Cluster.Paxos;
using Diststore.Server.Settings;
using Diststore.Silo.Hosting;
using Diststore.Silo.Settings;
using Diststore.Silo.Voters;
using Diststore.Tests.Common;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Silo.Tests;

public sealed class RestartPermitTests
{
    private readonly TestTime _time = new();
    private readonly StandaloneVoter _voter = new(NullLoggerFactory.Instance);
    private readonly FaultyVoter _faulty;

    public RestartPermitTests() => _faulty = new FaultyVoter(_voter.At(""));

    [Fact]
    public async Task Nodes_that_ask_at_once_get_the_permit_one_after_the_other()
    {
        string[] nodes = ["a", "b", "c"];
        Dictionary<string, Task> waiting = nodes.ToDictionary(static node => node, TakeAsync);
        while (waiting.Count > 0)
        {
            await SettleAsync([.. waiting.Values]);
            (string holder, Task taken) = Assert.Single(waiting, static pair => pair.Value.IsCompleted);
            await taken;
            Assert.Equal(holder, await HolderAsync(_voter.Metadata));
            waiting.Remove(holder);
            await PermitOf(holder).ReleaseAsync();
            _time.AdvanceSeconds(1);
        }
    }

    [Fact]
    public async Task A_waiter_takes_over_15_minutes_after_the_last_take_and_the_former_holder_cannot_release()
    {
        await TakeAsync("a");
        Task waiter = TakeAsync("b");
        Assert.False(await EndsAfterAsync(waiter, seconds: 899));
        await TakeAsync("a");
        Assert.False(await EndsAfterAsync(waiter, seconds: 1));
        Assert.False(await EndsAfterAsync(waiter, seconds: 899));
        Assert.True(await EndsAfterAsync(waiter, seconds: 1));
        await waiter;

        await PermitOf("a").ReleaseAsync();
        Assert.Equal("b", await HolderAsync(_voter.Metadata));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_change_with_an_unknown_outcome_is_completed(bool wasStored)
    {
        await CompleteAsync(() => TakeAsync("a"));
        Assert.Equal("a", await HolderAsync(_voter.Metadata));
        await CompleteAsync(PermitOf("a").ReleaseAsync);
        Assert.Equal("", await HolderAsync(_voter.Metadata));

        async Task CompleteAsync(Func<Task> start)
        {
            _faulty.OnChange = async change =>
            {
                _faulty.OnChange = null;
                MetadataChange sent = wasStored ? change : (DocumentChange)change with { Expected = Guid.NewGuid() };
                return await _voter.Metadata.ChangeAsync(sent) with { Outcome = ProposalOutcome.Unknown };
            };
            Task task = start();
            Assert.True(await EndsAfterAsync(task, seconds: 1));
            await task;
        }
    }

    [Fact]
    public async Task Voters_may_fail_for_two_minutes_after_any_time_in_the_queue()
    {
        await TakeAsync("a");
        Task waiter = TakeAsync("b");
        Assert.False(await EndsAfterAsync(waiter, seconds: 600));
        await PermitOf("a").ReleaseAsync();
        _faulty.OnChange = static _ => throw new MetadataUnavailableException("no majority");

        Assert.False(await EndsAfterAsync(waiter, seconds: 119));
        Assert.True(await EndsAfterAsync(waiter, seconds: 1));
        await Assert.ThrowsAsync<MetadataUnavailableException>(() => waiter);
    }

    [Theory, Trait("Category", "long")]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_voter_must_not_stop_while_another_one_is_down(bool isPortEdited)
    {
        await using VoterGroup voters = await VoterGroup.StartAsync();
        await voters.StopAsync(2);
        SiloSettings settings = voters.SettingsOf(0);
        settings.Cluster.Port = voters.SettingsOf(isPortEdited ? 2 : 0).Cluster.Port;
        using var operate = new VoterOperator(settings.Voter, settings);

        Task take = operate.TakeRestartPermitAsync(isEligible: false, static _ => { }, _time);
        Assert.False(await EndsAfterAsync(take, seconds: 119));
        Assert.Equal("node-0", await HolderAsync(voters.Register()));
        Assert.True(await EndsAfterAsync(take, seconds: 1));
        var refused = await Assert.ThrowsAsync<ConfigurationException>(() => take);
        Assert.Contains($"do not vote: {settings.Cluster.Join[2]}", refused.Message, StringComparison.Ordinal);
        Assert.Equal("", await HolderAsync(voters.Register()));
    }

    [Fact]
    public async Task Only_voters_and_eligible_nodes_of_a_cluster_need_the_permit()
    {
        Assert.Equal("not-needed", await RunAsync("take", new SiloSettings()));

        await using VoterGroup voters = await VoterGroup.StartAsync();
        SiloSettings voter = voters.SettingsOf(0);
        SiloSettings other = voters.SettingsOf(1);
        using var operate = new VoterOperator(voter.Voter, voter);
        await operate.RunAsync($"remove {voter.Cluster.Join[1]} {voter.Cluster.Join[2]}");
        await voters.StopAsync(1);
        await voters.StartAsync(1);
        Assert.Equal("taken", await RunAsync("take", other));
        await RunAsync("release", other);

        voter.Masters.Eligible = false;
        other.Masters.Eligible = false;
        Assert.Equal("taken", await RunAsync("take", voter));
        await voters.StopAsync(0);
        Assert.Equal("not-needed", await RunAsync("take", other));
        await voters.StartAsync(0);
        Assert.Equal("node-0", await HolderAsync(voters.Register()));

        static Task<string> RunAsync(string request, SiloSettings settings) =>
            OfflineOperations
                .RunAsync(new OfflineRequest(OfflineAction.RestartPermit, request), settings)
                .WaitAsync(Eventually.Timeout);
    }

    [Fact]
    public async Task A_permit_that_is_kept_is_reported_until_its_release()
    {
        var monitor = new RestartPermitMonitor(_voter.Metadata, _time);
        await TakeAsync("b");

        string warning = Assert.Single(await WarningsAfterAsync(monitor, seconds: 60));
        Assert.EndsWith("run 'diststore release-permit b'", warning, StringComparison.Ordinal);

        await PermitOf("b").ReleaseAsync();
        Assert.Empty(await WarningsAfterAsync(monitor, seconds: 0));
        Assert.Empty(await WarningsAfterAsync(monitor, seconds: 60));
    }

    [Fact]
    public async Task A_rolling_restart_is_not_reported()
    {
        var monitor = new RestartPermitMonitor(_voter.Metadata, _time);
        foreach (string node in (string[])["a", "b", "b", "c"])
        {
            await TakeAsync(node);
            Assert.Empty(await WarningsAfterAsync(monitor, seconds: 59));
            await PermitOf(node).ReleaseAsync();
        }
    }

    [Fact]
    public async Task An_operator_releases_the_permit_of_the_named_node_and_of_no_other()
    {
        await using VoterGroup voters = await VoterGroup.StartAsync();
        SiloSettings holder = voters.SettingsOf(1);
        await OfflineOperations.RunAsync(new OfflineRequest(OfflineAction.RestartPermit, "take"), holder);

        var refused = await Assert.ThrowsAsync<ConfigurationException>(() => ReleaseAsync("node-2"));
        Assert.Contains("node-1 has the restart permit", refused.Message, StringComparison.Ordinal);
        Assert.Equal("node-1", await HolderAsync(voters.Register()));

        await ReleaseAsync("node-1");
        Assert.Equal("", await HolderAsync(voters.Register()));
        await ReleaseAsync("node-1"); // a repeat is harmless

        Task<string> ReleaseAsync(string node) =>
            OfflineOperations.RunAsync(new OfflineRequest(OfflineAction.ReleasePermit, node), voters.SettingsOf(0));
    }

    private async Task<IReadOnlyList<string>> WarningsAfterAsync(RestartPermitMonitor monitor, int seconds)
    {
        await _voter.Metadata.GetAsync();
        _time.AdvanceSeconds(seconds);
        await _voter.Metadata.GetAsync();
        return monitor.Warnings;
    }

    private static async Task<string> HolderAsync(MetadataClient metadata) =>
        Encoding.UTF8.GetString((await metadata.GetAsync()).Get(DocumentKind.RestartPermit).Content);

    private RestartPermit PermitOf(string node) =>
        new(node, new MetadataClient(_faulty, static () => ["voter"], TimeProvider.System), _voter, _time);

    private Task TakeAsync(string node) => PermitOf(node).TakeAsync(ownVoter: null, static _ => { });

    // Waits until each task has ended, or waits for the clock.
    private Task SettleAsync(params Task[] tasks) =>
        Eventually.TrueAsync(() => _time.TimersSet == tasks.Count(static task => !task.IsCompleted));

    private async Task<bool> EndsAfterAsync(Task task, int seconds)
    {
        await SettleAsync(task);
        _time.AdvanceAndFire(TimeSpan.FromSeconds(seconds));
        await SettleAsync(task);
        return task.IsCompleted;
    }

    private sealed class FaultyVoter(IVoter inner) : IVoterTransport, IVoter
    {
        public Func<MetadataChange, Task<ProposalReply>>? OnChange { get; set; }

        public IVoter At(string address) => this;

        public Task<MetadataValue> GetAsync() => inner.GetAsync();

        public Task<ProposalReply> ChangeAsync(MetadataChange change) => (OnChange ?? inner.ChangeAsync)(change);

        public Task<VoterInfo> DescribeAsync(Guid askingVoterId) => throw new NotSupportedException();

        public Task<VoterInfo> ProbeAsync(Guid voter) => throw new NotSupportedException();

        public Task<VoterReply> ReadAcceptedAsync(Guid voter) => throw new NotSupportedException();

        public Task<VoterReply> PrepareAsync(Guid voter, Ballot ballot) => throw new NotSupportedException();

        public Task<VoterReply> AcceptAsync(
            Guid voter,
            Ballot ballot,
            MetadataValue value,
            IReadOnlyDictionary<Guid, long> writeCounts
        ) => throw new NotSupportedException();

        public Task<VoterReply> SaveWriteCountsAsync(Guid voter, IReadOnlyDictionary<Guid, long> writeCounts) =>
            throw new NotSupportedException();

        public Task<IAmAliveTable> ReportAliveAsync(IAmAlive? own) => throw new NotSupportedException();

        public Task<VoterInfo> ResetToGenerationAsync(long generation) => throw new NotSupportedException();
    }
}
