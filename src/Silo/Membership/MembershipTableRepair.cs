using Diststore.Core.Concurrency;

namespace Diststore.Silo.Membership;

/// <summary>
/// Rebuilds the membership table after the voters have lost their disks. Orleans cannot do that itself: it inserts the
/// row of a silo only when the silo joins, and ignores a stored table whose version is lower than the <em>known</em>
/// version, which each silo has in memory. So each silo inserts its row again. When all rows are there, one silo raises
/// the stored version above the known version, and all silos accept the stored table again. No silo has to leave, and
/// the masters keep their roles.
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
    public static readonly TimeSpan WaitForRowsTimeout = TimeSpan.FromSeconds(15);

    // The maximum number of attempts to raise the version in one check. The next check tries again.
    private const int MaxAttempts = 10;

    // Fills the field RoleName of a new row. MetadataMembershipTable overwrites the field with the voter's address.
    private const string PlaceholderRoleName = nameof(Diststore);

    private static readonly TimeSpan CheckPeriod = TimeSpan.FromSeconds(10);

    private readonly DateTime _startTime = time.GetUtcNow().UtcDateTime;
    private long _lostAt; // when the loss was detected; 0 if the table is fine
    private readonly RetryLog _failureLogFilter = new(); // a repeated reason is logged only once

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        using var timer = new PeriodicTimer(CheckPeriod, time);
        while (await timer.WaitForNextTickAsync(stoppingToken))
        {
            try
            {
                await CheckAsync().WaitAsync(stoppingToken);
                if (_failureLogFilter.OnSuccess())
                {
                    LogReadable();
                }
            }
            catch (Exception exception) when (!stoppingToken.IsCancellationRequested)
            {
                // The next check tries again.
                string reason = ExceptionText.ReasonOf(exception.GetBaseException());
                if (_failureLogFilter.OnFailure(reason))
                {
                    LogUnreadable(reason);
                }
            }
        }
    }

    /// <summary>Checks the table once and takes the next step of the repair.</summary>
    internal async Task CheckAsync()
    {
        MembershipTableData stored = await table.ReadAllAsync();
        MembershipEntry? ownRow = stored.TryGet(local.SiloAddress)?.Item1;
        ClusterMembershipSnapshot known = membership.CurrentSnapshot; // the membership in Orleans' memory
        bool isActive = known.GetSiloStatus(local.SiloAddress) == SiloStatus.Active;
        if (!isActive || !IsLost(stored, known))
        {
            _lostAt = 0;

            // Another silo may have completed the repair. Make Orleans read the newer table now.
            if (stored.Version.Version > known.Version.Value)
            {
                await membership.Refresh(new MembershipVersion(stored.Version.Version));
            }

            return;
        }

        if (_lostAt == 0)
        {
            _lostAt = time.GetTimestamp();
            LogLost(stored.Version.Version, known.Version.Value);
        }

        if (ownRow is null)
        {
            // If another silo has changed the table since the read, the insert fails, and the next check tries again.
            await table.InsertRowAsync(CreateOwnRow(), stored.Version.Next());
        }
        else if (ShouldRaiseVersion(stored, known))
        {
            await RaiseVersionAsync(known.Version.Value);
        }
    }

    private static bool IsLost(MembershipTableData stored, ClusterMembershipSnapshot known)
    {
        // After a loss, the stored version can equal the known version by chance. Orleans then ignores the stored table
        // too. Only a difference in the active silos reveals such a loss.
        if (stored.Version.Version == known.Version.Value)
        {
            return !ActiveSilos(known).ToHashSet().SetEquals(ActiveSilos(stored));
        }

        // A stored table with a higher version never counts as lost. If such a table lacks this silo, the silo was
        // declared dead, and Orleans handles that itself.
        return stored.Version.Version < known.Version.Value;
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
            RoleName = PlaceholderRoleName,
            SuspectTimes = [],
            StartTime = _startTime,
            IAmAliveTime = time.GetUtcNow().UtcDateTime,
        };

    // The silo with the lowest address raises the version when all live silos have written their rows. After
    // WaitForRowsTimeout, any silo may raise the version.
    private bool ShouldRaiseVersion(MembershipTableData stored, ClusterMembershipSnapshot known)
    {
        if (time.GetElapsedTime(_lostAt) > WaitForRowsTimeout)
        {
            return true;
        }

        SiloAddress[] silos = [.. ActiveSilos(known).Order()];
        bool hasLowestAddress = silos[0].Equals(local.SiloAddress);
        return hasLowestAddress && silos.All(silo => stored.TryGet(silo) is not null);
    }

    private static IEnumerable<SiloAddress> ActiveSilos(ClusterMembershipSnapshot known) =>
        known
            .Members.Values.Where(static member => member.Status == SiloStatus.Active)
            .Select(static member => member.SiloAddress);

    private static IEnumerable<SiloAddress> ActiveSilos(MembershipTableData stored)
    {
        IEnumerable<MembershipEntry> entries = stored.Members.Select(static row => row.Item1);
        return entries.Where(static row => row.Status == SiloStatus.Active).Select(static row => row.SiloAddress);
    }

    private async Task RaiseVersionAsync(long knownVersion)
    {
        for (int attempt = 0; attempt < MaxAttempts; attempt++)
        {
            MembershipTableData stored = await table.ReadRowAsync(local.SiloAddress);
            if (stored.TryGet(local.SiloAddress) is not { } ownRow)
            {
                return; // the table was lost again
            }

            // Another silo may have raised the version already.
            TableVersion version = stored.Version;
            if (version.Version <= knownVersion)
            {
                // The row stays as it is. MetadataMembershipTable stores any version, not only the next one.
                version = new TableVersion(checked((int)knownVersion + 1), version.VersionEtag);
                (MembershipEntry entry, string etag) = ownRow;
                if (!await table.UpdateRowAsync(entry, etag, version))
                {
                    continue; // another silo has changed the table since the read
                }
            }

            await membership.Refresh(new MembershipVersion(version.Version));
            LogRestored(version.Version);
            return;
        }
    }

    [LoggerMessage(
        3101,
        LogLevel.Warning,
        "The voters have lost the cluster membership: they have version {Version}, this node knows {Known}. "
            + "The nodes restore it"
    )]
    private partial void LogLost(int version, long known);

    [LoggerMessage(3102, LogLevel.Information, "The cluster membership is restored, at version {Version}")]
    private partial void LogRestored(int version);

    [LoggerMessage(3103, LogLevel.Warning, "Cannot access the cluster membership, trying again: {Reason}")]
    private partial void LogUnreadable(string reason);

    [LoggerMessage(3104, LogLevel.Information, "The cluster membership is accessible again")]
    private partial void LogReadable();
}
