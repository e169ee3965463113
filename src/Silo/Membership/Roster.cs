using Diststore.Core.Model;
using Diststore.Silo.Voters;

namespace Diststore.Silo.Membership;

/// <summary>
/// The nodes that are down and the names of the voters, from the last read of the membership table. Thread-safe.
/// </summary>
/// <param name="voter">Returns the address of this process as a voter, if it is one.</param>
public sealed class Roster(Func<string?>? voter = null)
{
    private volatile MembershipDocument _table = new(0, []);

    /// <summary>The address of this process as a voter. Its row in the table has it.</summary>
    public string? Voter => voter?.Invoke();

    /// <summary>The nodes that are down.</summary>
    public IReadOnlyList<DownNode> Down =>
        [.. _table.FindDown(DateTime.UtcNow).Select(static row => new DownNode(row.Name, row.DeadSince))];

    /// <summary>Adds the names of the nodes to the voters, where the table has them.</summary>
    public VoterReport WithNames(VoterReport report)
    {
        ArgumentNullException.ThrowIfNull(report);
        MembershipRow[] rows = _table.Rows;
        return report with
        {
            Voters =
            [
                .. report.Voters.Select(one =>
                    one with
                    {
                        Name = rows.LastOrDefault(row => row.Role == one.Address)?.Name,
                    }
                ),
            ],
        };
    }

    internal void OnRead(MembershipDocument table) => _table = table;
}

/// <summary>
/// Reads the membership table when a silo has died. Orleans learns that from other silos, and reads the table only
/// every few seconds. Meanwhile the node would be neither live nor down.
/// </summary>
internal sealed class RosterRefresh(IMembershipTable table, IClusterMembershipService membership) : BackgroundService
{
    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        int known = 0;
        await foreach (
            ClusterMembershipSnapshot snapshot in membership.MembershipUpdates.WithCancellation(stoppingToken)
        )
        {
            int dead = snapshot.Members.Values.Count(static member => member.Status == SiloStatus.Dead);
            if (dead > known)
            {
                // If this fails, MembershipTableRepair reads the table again and logs why.
                await ((Task)table.ReadAllAsync(stoppingToken)).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }

            known = dead;
        }
    }
}
