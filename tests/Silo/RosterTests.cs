using System.Net;
using Diststore.Cluster.Paxos;
using Diststore.Core.Model;
using Diststore.Silo.Membership;
using Diststore.Silo.Voters;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Silo.Tests;

/// <summary>Which rows of the membership table mean that a node is down.</summary>
public sealed class RosterTests
{
    private static readonly SiloAddress Other = SiloAddress.New(IPAddress.Loopback, 2, 1);

    private readonly Roster _roster = new(static () => "db-3:12111");
    private readonly MetadataClient _metadata = new StandaloneVoter(NullLoggerFactory.Instance).Metadata;
    private readonly MetadataMembershipTable _table;
    private int _generation;

    public RosterTests() => _table = TableOf(_roster);

    [Theory]
    [InlineData("killed", true)]
    [InlineData("failed", true)]
    [InlineData("left", false)]
    [InlineData("killed long ago", false)]
    [InlineData("killed,runs", false)]
    [InlineData("killed,left", false)]
    [InlineData("killed,joins", true)]
    [InlineData("left,killed", true)]
    public async Task The_last_incarnation_of_a_node_decides(string runs, bool isDown)
    {
        foreach (string run in runs.Split(','))
        {
            await RunAsync(run);
        }

        await _table.ReadAll();
        Assert.Equal(isDown ? ["c"] : [], _roster.Down.Select(static node => node.Name));

        await _table.CleanupDefunctSiloEntries(DateTimeOffset.MaxValue);
        Assert.Equal(isDown, await _table.ForgetAsync("c"));
        await _table.ReadAll();
        Assert.Empty(_roster.Down);
    }

    [Theory]
    [InlineData(false, false, false)]
    [InlineData(false, true, true)]
    [InlineData(true, false, true)]
    public async Task Only_a_cache_only_node_may_vanish(bool isEligible, bool isVoter, bool isDown)
    {
        string address = isVoter ? (await _metadata.GetAsync()).Voters.Members[0].Address : "web:12111";
        await RunAsync("killed", ownTable: TableOf(new Roster(() => address, isEligible)));

        await _table.CleanupDefunctSiloEntries(DateTimeOffset.MaxValue);

        Assert.Equal(isDown ? 1 : 0, (await _table.ReadAll()).Members.Count);
        Assert.Equal(isDown ? ["c"] : [], _roster.Down.Select(static node => node.Name));
    }

    [Theory]
    [InlineData(false, true)]
    [InlineData(true, false)]
    public async Task The_roster_knows_a_cache_only_node_without_asking_it(bool isEligible, bool isCacheOnly)
    {
        await RunAsync("runs", ownTable: TableOf(new Roster(static () => "web:12111", isEligible)));
        await _table.ReadAll();

        Assert.Equal(isCacheOnly, _roster.IsCacheOnly("c"));
    }

    [Theory]
    [InlineData(SiloStatus.Joining, 60, 1)]
    [InlineData(SiloStatus.Joining, 0, 0)]
    [InlineData(SiloStatus.Active, 60, 0)]
    public async Task Only_a_long_join_causes_a_warning(SiloStatus status, int seconds, int warnings)
    {
        var entry = new MembershipEntry
        {
            SiloAddress = Other,
            SiloName = "c",
            HostName = "",
            Status = status,
            StartTime = DateTime.UtcNow.AddSeconds(-seconds),
        };
        Assert.True(await _table.InsertRow(entry, (await _table.ReadAll()).Version.Next()));
        await _table.ReadAll();

        Assert.Equal(warnings, _roster.Warnings.Count());
    }

    [Fact]
    public async Task A_voter_has_the_name_of_its_node()
    {
        await RunAsync("killed");
        await _table.ReadAll();

        VoterReport report = _roster.WithNames(
            new VoterReport(1, [new VoterStatus("db-3:12111", false), new VoterStatus("db-4:12111", true)])
        );

        Assert.Equal(["c", "db-4:12111"], report.Voters.Select(static voter => $"{voter}"));
    }

    [Fact, Trait("Category", "long")]
    public async Task Only_the_latest_down_nodes_stay_in_the_table()
    {
        for (int number = 0; number <= MembershipDocument.MaxDownNodes; number++)
        {
            await RunAsync("killed", $"n{number}");
        }

        await _table.CleanupDefunctSiloEntries(DateTimeOffset.MaxValue);

        Assert.Equal(MembershipDocument.MaxDownNodes, (await _table.ReadAll()).Members.Count);
        Assert.Equal("n1", _roster.Down[0].Name);
    }

    private MetadataMembershipTable TableOf(Roster roster) =>
        new(_metadata, static () => Guid.Empty, CancellationToken.None, roster);

    // Each run has an earlier clock than the one before. The node inserts its row through ownTable.
    private async Task RunAsync(string end, string name = "c", MetadataMembershipTable? ownTable = null)
    {
        var silo = SiloAddress.New(IPAddress.Loopback, 1, ++_generation);
        var entry = new MembershipEntry
        {
            SiloAddress = silo,
            SiloName = name,
            HostName = "",
            StartTime = DateTime.UtcNow.AddYears(-_generation),
        };
        entry.Status = end == "joins" ? SiloStatus.Joining : SiloStatus.Active;
        Assert.True(await (ownTable ?? _table).InsertRow(entry, (await _table.ReadAll()).Version.Next()));
        SiloStatus[] statuses = end switch
        {
            "joins" or "runs" => [],
            "left" => [SiloStatus.ShuttingDown, SiloStatus.Dead],
            "failed" => [SiloStatus.Stopping, SiloStatus.Dead],
            _ => [SiloStatus.Dead],
        };
        foreach (SiloStatus status in statuses)
        {
            MembershipTableData rows = await _table.ReadAll();
            (entry, string tag) = rows.TryGet(silo)!;
            entry.Status = status;
            entry.SuspectTimes =
            [
                Tuple.Create(
                    statuses.Length == 1 ? Other : silo,
                    DateTime.UtcNow.AddHours(end == "killed long ago" ? -25 : 0)
                ),
            ];
            Assert.True(await _table.UpdateRow(entry, tag, rows.Version.Next()));
        }
    }
}
