using Diststore.Cluster.Paxos;
using Diststore.Server.Settings;
using Diststore.Silo.Settings;
using Diststore.Silo.Voters;
using Diststore.Tests.Common;

namespace Diststore.Silo.Tests;

/// <summary>A voter is who it is, at whatever address and under whatever name.</summary>
public sealed class VoterAddressTests
{
    [Theory, Trait("Category", "long")]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Voters_keep_their_places_when_their_addresses_become_names_and_other_addresses(bool atOnce)
    {
        await using VoterGroup voters = await VoterGroup.StartAsync(hasKey: atOnce);
        Guid[] ids = [.. (await voters.Register().GetAsync()).Voters.Members.Select(static voter => voter.Id)];
        (string, string)[] moves =
        [
            ("localhost", "127.0.0.1"),
            ("127.0.0.1", "127.0.0.1"),
            ("127.0.0.2", "127.0.0.2"),
            ("localhost", "127.0.0.1"),
        ];
        foreach ((string host, string address) in moves)
        {
            (voters.Host, voters.Address) = (host, address);
            foreach (
                int[] together in atOnce
                    ? new int[][] { [0, 1, 2] }
                    :
                    [
                        [0],
                        [1],
                        [2],
                    ]
            )
            {
                await Task.WhenAll(together.Select(number => voters.StopAsync(number)));
                await Task.WhenAll(together.Select(number => voters.StartAsync(number)));
            }

            VoterId[] now = (await voters.Register().GetAsync()).Voters.Members;
            Assert.Equal(voters.SettingsOf(0).Cluster.Join.Zip(ids, static (at, id) => new VoterId(at, id)), now);
        }
    }

    [Fact]
    public async Task A_voter_at_an_address_that_is_not_listed_gives_up_its_former_one()
    {
        Needs.LoopbackAliases();
        await using VoterGroup voters = await VoterGroup.StartAsync();
        await voters.StopAsync(0);
        voters.Address = "127.0.0.2";
        await voters.StartAsync(0);
        Assert.Contains((await voters.Register(1).GetAsync()).Voters.Members, static voter =>
            voter.Address.StartsWith("127.0.0.2:", StringComparison.Ordinal)
        );
    }

    [Fact]
    public async Task A_voter_does_not_count_while_its_name_leads_the_others_elsewhere()
    {
        Needs.LoopbackAliases();
        await using VoterGroup voters = await VoterGroup.StartAsync(host: "localhost");
        await voters.StopAsync(0);
        voters.Address = "127.0.0.2";
        await voters.StartAsync(0);
        await Eventually.TrueAsync("the voter says why it does not count", () =>
            Task.FromResult(
                ProblemOf(0).EndsWith("cannot reach it; localhost resolves to 127.0.0.1", StringComparison.Ordinal)
            )
        );

        await voters.StopAsync(0);
        voters.Address = "127.0.0.1";
        await voters.StartAsync(0);
        await Eventually.TrueAsync("the voter counts", () => Task.FromResult(ProblemOf(0) == ""));

        string ProblemOf(int number) => voters.ClusteringOf(number).VoterProblem ?? "";
    }

    [Fact]
    public async Task A_voter_is_not_replaced_by_itself()
    {
        await using VoterGroup voters = await VoterGroup.StartAsync();
        SiloSettings settings = voters.SettingsOf(0);
        voters.Host = "localhost";
        string[] names = [.. voters.SettingsOf(0).Cluster.Join];
        using var operate = new VoterOperator(settings.Voter, settings) { StartTimeout = TimeSpan.Zero };
        string before = ""; // on a busy machine, the first connections take too long
        await Eventually.TrueAsync(async () =>
            !(before = await operate.RunAsync("show")).Contains("false", StringComparison.Ordinal)
        );
        string refused = await FailAsync($"replace {settings.Cluster.Join[0]} {names[0]}");
        Assert.Contains(
            $"{settings.Cluster.Join[0]} and {names[0]} are the same voter",
            refused,
            StringComparison.Ordinal
        );
        Assert.Contains(
            "are the same voter",
            await FailAsync($"replace {names[0]} {settings.Cluster.Join[0]}"),
            StringComparison.Ordinal
        );
        Assert.Contains(
            "There would be 2 voters",
            await FailAsync($"replace {names[0]} {names[1]}"),
            StringComparison.Ordinal
        );
        Assert.Equal(before, await operate.RunAsync($"add {names[1]}")); // it is one already

        // With the names in the settings, the same voters are shown.
        SiloSettings named = voters.SettingsOf(0);
        using var other = new VoterOperator(named.Voter, named);
        Assert.Equal(before, await other.RunAsync("show"));

        async Task<string> FailAsync(string request) =>
            (await Assert.ThrowsAsync<ConfigurationException>(() => operate.RunAsync(request))).Message;
    }

    [Fact]
    public async Task Two_names_of_one_node_are_no_copied_folder()
    {
        await using VoterGroup voters = await VoterGroup.StartAsync();
        string[] join = [.. voters.SettingsOf(0).Cluster.Join];
        string name = join[2].Replace("127.0.0.1", "localhost", StringComparison.Ordinal);
        await voters.StopAsync(2, losesDisk: true);
        await voters.StopAsync(1);
        await voters.StopAsync(0);
        var failure = await Assert.ThrowsAsync<MetadataUnavailableException>(() =>
            voters.JoinAsync(2, [join[2], name])
        );
        Assert.Contains($"{join[2]} and {name} lead to the same node", failure.Message, StringComparison.Ordinal);
    }
}
