using Diststore.Core.Concurrency;

namespace Diststore.Silo.Membership;

/// <summary>
/// Restores the membership table if the voters have lost it together with their disks. Orleans writes the row of a silo
/// only when it joins, and ignores a table with a lower version than before. So each silo writes its row again. When
/// all rows are there, one silo raises the version above the former one, and all read the table. No silo has to leave,
/// and no role moves.
/// </summary>
internal sealed partial class MembershipTableRepair(
    IMembershipTable table,
    IClusterMembershipService membership,
    LocalSilo local,
    TimeProvider time,
    ILogger<MembershipTableRepair> logger
) : BackgroundService
{
    /// <summary>The limit for waiting for the rows of other silos, which may have died.</summary>
    public static readonly TimeSpan Timeout = TimeSpan.FromSeconds(15);

    /// <summary>
    /// The limit of increments by which the repair raises the version. Each start of a silo has added about five.
    /// </summary>
    public const int MaxSteps = 1_000_000;

    private static readonly TimeSpan Period = TimeSpan.FromSeconds(10);

    private readonly DateTime _startTime = time.GetUtcNow().UtcDateTime;
    private long _lostAt; // when the loss was detected; 0 if the table is fine
    private readonly RetryLog _checks = new();

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        using var timer = new PeriodicTimer(Period, time);
        while (await timer.WaitForNextTickAsync(stoppingToken))
        {
            try
            {
                await CheckAsync().WaitAsync(stoppingToken);
                if (_checks.OnSuccess())
                {
                    LogReadable();
                }
            }
            catch (Exception exception) when (!stoppingToken.IsCancellationRequested)
            {
                // The next check tries again.
                string reason = exception.GetBaseException().Message.Split('\n')[0];
                if (_checks.OnFailure(reason))
                {
                    LogUnreadable(reason);
                }
            }
        }
    }

    /// <summary>Checks the table once and takes the next step of the repair.</summary>
    internal async Task CheckAsync()
    {
        MembershipTableData rows = await table.ReadAllAsync();
        MembershipEntry? ownRow = rows.TryGet(local.SiloAddress)?.Item1;
        ClusterMembershipSnapshot known = membership.CurrentSnapshot;
        bool isActive = known.GetSiloStatus(local.SiloAddress) == SiloStatus.Active;
        if (!isActive || !IsLost(rows, known))
        {
            _lostAt = 0;
            if (rows.Version.Version > known.Version.Value)
            {
                await membership.Refresh(new MembershipVersion(rows.Version.Version));
            }

            return;
        }

        if (_lostAt == 0)
        {
            _lostAt = time.GetTimestamp();
            LogLost(rows.Version.Version, known.Version.Value);
        }

        if (ownRow is null)
        {
            // If another silo was faster, the next check tries again.
            await table.InsertRowAsync(CreateOwnRow(), rows.Version.Next());
        }
        else if (ShouldRaiseVersion(rows, known))
        {
            await RaiseVersionAsync(known.Version.Value);
        }
    }

    private static bool IsLost(MembershipTableData rows, ClusterMembershipSnapshot known)
    {
        // After a loss, the new table can reach the version of the old one. Then it has other silos, and Orleans
        // ignores it too.
        if (rows.Version.Version == known.Version.Value)
        {
            return !ActiveSilos(known).ToHashSet().SetEquals(ActiveSilos(rows));
        }

        // A newer table without this silo means that the silo was declared dead. Orleans handles that.
        return rows.Version.Version < known.Version.Value;
    }

    // Creates the same row that Orleans writes when a silo joins.
    private MembershipEntry CreateOwnRow() =>
        new()
        {
            SiloAddress = local.SiloAddress,
            HostName = local.DnsHostName,
            SiloName = local.Name,
            Status = SiloStatus.Active,
            ProxyPort = local.GatewayAddress?.Endpoint.Port ?? 0,
            RoleName = nameof(Diststore),
            SuspectTimes = [],
            StartTime = _startTime,
            IAmAliveTime = time.GetUtcNow().UtcDateTime,
        };

    // The silo with the lowest address raises the version when all live silos have written their rows. After the
    // timeout, any silo may do it.
    private bool ShouldRaiseVersion(MembershipTableData rows, ClusterMembershipSnapshot known)
    {
        if (time.GetElapsedTime(_lostAt) > Timeout)
        {
            return true;
        }

        SiloAddress[] silos = [.. ActiveSilos(known).Order()];
        bool hasLowestAddress = silos[0].Equals(local.SiloAddress);
        return hasLowestAddress && silos.All(silo => rows.TryGet(silo) is not null);
    }

    private static IEnumerable<SiloAddress> ActiveSilos(ClusterMembershipSnapshot known) =>
        known
            .Members.Values.Where(static member => member.Status == SiloStatus.Active)
            .Select(static member => member.SiloAddress);

    private static IEnumerable<SiloAddress> ActiveSilos(MembershipTableData rows)
    {
        IEnumerable<MembershipEntry> entries = rows.Members.Select(static row => row.Item1);
        return entries.Where(static row => row.Status == SiloStatus.Active).Select(static row => row.SiloAddress);
    }

    private async Task RaiseVersionAsync(long known)
    {
        for (int steps = 0; steps < MaxSteps; steps++)
        {
            MembershipTableData row = await table.ReadRowAsync(local.SiloAddress);
            if (row.TryGet(local.SiloAddress) is not { } own)
            {
                return; // the table was lost again
            }

            if (row.Version.Version > known)
            {
                await membership.Refresh(new MembershipVersion(row.Version.Version));
                LogRestored(row.Version.Version);
                return;
            }

            // Writing the row unchanged raises the table's version by one.
            (MembershipEntry entry, string etag) = own;
            await table.UpdateRowAsync(entry, etag, row.Version.Next());
        }

        throw new InvalidOperationException(
            $"the version of the membership table is still not above {known} after {MaxSteps} steps"
        );
    }

    [LoggerMessage(
        EventId = 3101,
        Level = LogLevel.Warning,
        Message = "The voters have lost the cluster membership: they have version {Version}, this node knows {Known}. "
            + "The nodes restore it"
    )]
    private partial void LogLost(int version, long known);

    [LoggerMessage(
        EventId = 3102,
        Level = LogLevel.Information,
        Message = "The cluster membership is restored, at version {Version}"
    )]
    private partial void LogRestored(int version);

    [LoggerMessage(
        EventId = 3103,
        Level = LogLevel.Warning,
        Message = "Cannot access the cluster membership, trying again: {Reason}"
    )]
    private partial void LogUnreadable(string reason);

    [LoggerMessage(
        EventId = 3104,
        Level = LogLevel.Information,
        Message = "The cluster membership is accessible again"
    )]
    private partial void LogReadable();
}
