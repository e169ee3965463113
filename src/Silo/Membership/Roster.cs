using Diststore.Core.Model;
using Diststore.Silo.Voters;

namespace Diststore.Silo.Membership;

/// <summary>
/// Facts about the nodes that Orleans does not keep, from the last read of the membership table. Thread-safe.
/// </summary>
/// <param name="voterAddress">Returns the address of the voter in this process, or null.</param>
/// <param name="isEligible">The setting <c>Masters:Eligible</c> of this process.</param>
public sealed class Roster(Func<string?>? voterAddress = null, bool isEligible = true)
{
    // A join takes a few seconds. After a restart of all nodes, it can also wait 15 s for the removal of former silos.
    private static readonly TimeSpan LongJoin = TimeSpan.FromSeconds(20);

    private volatile MembershipDocument _table = MembershipDocument.Empty;

    /// <summary>
    /// The address of the voter in this process. <see cref="MetadataMembershipTable"/> stores it in the silo's row.
    /// </summary>
    public string? VoterAddress => voterAddress?.Invoke();

    /// <summary>
    /// True if this node may become a master. <see cref="MetadataMembershipTable"/> stores that in the silo's row.
    /// </summary>
    public bool IsEligible => isEligible;

    /// <summary>The nodes that are down.</summary>
    public IReadOnlyList<DownNode> Down =>
        [.. _table.FindDown(DateTime.UtcNow).Select(static row => new DownNode(row.Name, row.DeadSince))];

    /// <summary>A warning for each node that has been joining for too long.</summary>
    public IEnumerable<string> Warnings =>
        _table
            .Rows.Where(static row => row.Status == SiloStatus.Joining && DateTime.UtcNow - row.Start > LongJoin)
            .Select(static row =>
                $"{row.Name}: this node cannot join, because it must first reach all other nodes; "
                + "its log names the missing ones"
            );

    /// <summary>Returns whether the live node of that name is a cache-only node.</summary>
    public bool IsCacheOnly(string node) =>
        _table.Rows.Any(row =>
            row.Name == node && row.Status == SiloStatus.Active && _table.RankOf(row) == NodeRank.CacheOnly
        );

    /// <summary>
    /// Returns the report with the node name of each voter, as far as the membership table has the names.
    /// </summary>
    public VoterReport WithNames(VoterReport report)
    {
        MembershipRow[] rows = _table.Rows;
        return report with { Voters = [.. report.Voters.Select(voter => voter with { Name = NameAt(voter.Address) })] };

        // Orleans' table has no field for a voter's address, so each silo stores that address in the field Role of its
        // row. A node has a row for each incarnation, and the last one is the newest.
        string? NameAt(string addressOfVoter) => rows.LastOrDefault(row => row.Role == addressOfVoter)?.Name;
    }

    /// <summary>Keeps the membership table that was just read from the voters.</summary>
    internal void OnRead(MembershipDocument table) => _table = table;
}

/// <summary>
/// Reads the membership table when a silo has died, which updates the <see cref="Roster"/>. Orleans learns of the death
/// from other silos, and reads the table only every few seconds. Until such a read, the dead node would be missing from
/// Orleans' live nodes, but not yet be among the roster's nodes that are down.
/// </summary>
internal sealed class RosterRefresh(IMembershipTable table, IClusterMembershipService membership) : BackgroundService
{
    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        int previousDeadCount = 0;
        IAsyncEnumerable<ClusterMembershipSnapshot> updates = membership.MembershipUpdates;
        await foreach (ClusterMembershipSnapshot snapshot in updates.WithCancellation(stoppingToken))
        {
            int deadCount = snapshot.Members.Values.Count(static member => member.Status == SiloStatus.Dead);
            if (deadCount > previousDeadCount)
            {
                // The read updates the roster. A failure is ignored here, because MembershipTableRepair also reads the
                // table periodically, and logs failures.
                Task reading = table.ReadAllAsync(stoppingToken);
                await reading.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }

            previousDeadCount = deadCount;
        }
    }
}
