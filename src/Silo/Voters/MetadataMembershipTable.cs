using System.Text.Json;
using System.Text.Json.Serialization;
using Diststore.Cluster.Paxos;
using Diststore.Silo.Membership;

namespace Diststore.Silo.Voters;

/// <summary>
/// Stores Orleans' membership table as a document of the cluster metadata. The document has a <em>tag</em>, a random id
/// that changes with each write. The tag is the ETag of the table and of all rows. Rows need no ETags of their own,
/// because each change of a row changes the table's version anyway. A silo's periodic report that it is alive
/// (<see cref="IAmAlive"/>) does not change the document: the voters keep these reports in memory.
/// </summary>
/// <param name="metadata">The client for the cluster metadata.</param>
/// <param name="storeId">Returns the id of this node's store.</param>
/// <param name="stopping">Cancelled when this silo begins to stop.</param>
/// <param name="roster">Receives each table that is read.</param>
public sealed class MetadataMembershipTable(
    MetadataClient metadata,
    Func<Guid> storeId,
    CancellationToken stopping,
    Roster? roster = null
) : IMembershipTable
{
    // If the whole cluster stops, its last nodes no longer reach a majority of the voters. Without this limit, Orleans
    // would keep trying to update the rows of these nodes until the shutdown timeout.
    private static readonly TimeSpan CallTimeoutWhileStopping = TimeSpan.FromSeconds(1);

    private volatile MembershipTableData? _lastRead;
    private volatile bool _hasLostVoters; // set only while the silo stops

    /// <inheritdoc/>
    /// <remarks>
    /// There is nothing to create. This method does not call the voters, because Orleans would not retry it after a
    /// failure. Orleans does retry its reads of the table.
    /// </remarks>
    public Task InitializeMembershipTable(bool tryInitTableVersion) => Task.CompletedTask;

    /// <inheritdoc/>
    public Task DeleteMembershipTableEntries(string clusterId) => EditAsync(static _ => MembershipDocument.Empty);

    /// <inheritdoc/>
    public Task CleanupDefunctSiloEntries(DateTimeOffset beforeDate) =>
        EditAsync(document =>
        {
            // The rows of nodes that are down stay, because the cluster reports these nodes to operators.
            MembershipRow[] down = [.. document.FindDown(DateTime.UtcNow)];
            MembershipRow[] remaining = [.. document.Rows.Where(row => !IsDefunct(row))];
            return remaining.Length < document.Rows.Length ? document with { Rows = remaining } : null;

            bool IsDefunct(MembershipRow row) =>
                row.Status == SiloStatus.Dead && row.LastAlive < beforeDate.UtcDateTime && !down.Contains(row);
        });

    /// <summary>Removes the rows of a node that is down. Returns false if no node of this name is down.</summary>
    public async Task<bool> ForgetAsync(string node)
    {
        bool wasDown = false;
        await EditAsync(document =>
        {
            bool isDown = document.FindDown(DateTime.UtcNow).Any(row => row.Name == node);
            if (!isDown)
            {
                return null;
            }

            wasDown = true;
            return document with { Rows = [.. document.Rows.Where(row => row.Name != node)] };
        });
        return wasDown;
    }

    /// <summary>Declares a silo dead that has stopped without leaving. Does nothing if it is dead already.</summary>
    public Task DeclareDeadAsync(SiloAddress silo) =>
        EditAsync(document =>
        {
            string address = silo.ToParsableString();
            MembershipRow? row = document.Rows.FirstOrDefault(row => row.Silo == address);
            if (row is null || row.Status == SiloStatus.Dead)
            {
                return null;
            }

            SuspectVote[] votes = [.. row.Votes, new SuspectVote(address, DateTime.UtcNow)];
            MembershipRow dead = row with { Status = SiloStatus.Dead, HasFailed = true, Votes = votes };
            return new MembershipDocument(
                document.Version + 1,
                [.. document.Rows.Select(other => other == row ? dead : other)]
            );
        });

    /// <inheritdoc/>
    public async Task<MembershipTableData> ReadRow(SiloAddress key) =>
        await ReadAsync(row => row.Silo == key.ToParsableString());

    /// <inheritdoc/>
    public async Task<MembershipTableData> ReadAll()
    {
        MembershipTableData table = await CallWithFallbackAsync(() => ReadAsync(static _ => true), fallback: _lastRead);
        _lastRead = table;
        return table;
    }

    /// <inheritdoc/>
    public Task<bool> InsertRow(MembershipEntry entry, TableVersion tableVersion) =>
        WriteAsync(entry, tableVersion, isInsert: true);

    /// <inheritdoc/>
    public Task<bool> UpdateRow(MembershipEntry entry, string etag, TableVersion tableVersion)
    {
        // All rows have the table's ETag. If the row's ETag differs, the row was read from another version of the
        // table.
        if (etag != tableVersion.VersionEtag)
        {
            return Task.FromResult(false);
        }

        // If a stopping silo cannot reach the voters, report success, so that Orleans goes on with the shutdown.
        return CallWithFallbackAsync(() => WriteAsync(entry, tableVersion, isInsert: false), fallback: true);
    }

    /// <inheritdoc/>
    public Task UpdateIAmAlive(MembershipEntry entry)
    {
        var report = new IAmAlive(entry.SiloAddress.ToParsableString(), entry.IAmAliveTime, storeId());
        return metadata.ReportAliveAsync(report);
    }

    // Returns the result of the call. If the silo is stopping and the voters do not answer in time, returns the
    // fallback instead. A null fallback is never used.
    private async Task<T> CallWithFallbackAsync<T>(Func<Task<T>> call, T? fallback)
    {
        if (!stopping.IsCancellationRequested || fallback is null)
        {
            return await call();
        }

        if (_hasLostVoters)
        {
            return fallback;
        }

        try
        {
            return await call().WaitAsync(CallTimeoutWhileStopping, CancellationToken.None);
        }
        catch (Exception exception) when (exception is TimeoutException or MetadataUnavailableException)
        {
            _hasLostVoters = true;
            return fallback;
        }
    }

    private async Task<(MetadataDocument Stored, MembershipDocument Document)> GetDocumentAsync()
    {
        MetadataValue value = await metadata.GetAsync();
        MetadataDocument stored = value.Membership;
        MembershipDocument document =
            stored.Content.Length == 0
                ? MembershipDocument.Empty
                : JsonSerializer.Deserialize(stored.Content, VoterJson.Default.MembershipDocument)!;
        string[] voterAddresses = [.. value.Voters.All.Select(static voter => voter.Address)];
        return (stored, document with { VoterAddresses = voterAddresses });
    }

    private static string ETagOf(MetadataDocument document) => $"{document.Tag:N}";

    private async Task<MembershipTableData> ReadAsync(Func<MembershipRow, bool> isWanted)
    {
        (MetadataDocument stored, MembershipDocument document) = await GetDocumentAsync();
        roster?.OnRead(document);
        IAmAliveTable aliveReports = await metadata.GetIAmAliveTableAsync();
        Dictionary<string, DateTime> reportTimes = aliveReports.Latest.ToDictionary(
            static report => report.Member,
            static report => report.Time
        );
        string etag = ETagOf(stored);
        return new MembershipTableData(
            [.. document.Rows.Where(isWanted).Select(row => Tuple.Create(row.ToEntry(LastAliveOf(row)), etag))],
            new TableVersion(document.Version, etag)
        );

        DateTime LastAliveOf(MembershipRow row)
        {
            if (reportTimes.TryGetValue(row.Silo, out DateTime reportedAt))
            {
                return reportedAt;
            }

            // If no silo has reported, the whole cluster is starting. The time stored in the row is then the newest
            // that is known.
            if (reportTimes.Count == 0)
            {
                return row.Alive;
            }

            // The voter has reports of other silos, but none of the row's silo. A voter loses all reports when it
            // restarts, so the row's silo may have reported just before the restart. So assume that the silo was alive
            // when the voter started.
            DateTime voterStartedAt = aliveReports.Since;
            return row.Alive > voterStartedAt ? row.Alive : voterStartedAt;
        }
    }

    private async Task<bool> WriteAsync(MembershipEntry entry, TableVersion version, bool isInsert)
    {
        (MetadataDocument stored, MembershipDocument document) = await GetDocumentAsync();
        var row = MembershipRow.Of(entry);

        // Orleans sets the status Stopping only if a silo stops without an orderly shutdown. HasFailed records that,
        // and stays set when a later write of the row changes the status to Dead.
        MembershipRow? former = Array.Find(document.Rows, other => other.Silo == row.Silo);
        row = row with { HasFailed = former?.HasFailed == true || row.Status == SiloStatus.Stopping };

        // Orleans' row has no field for the eligibility. A silo inserts only its own row, but any silo may update it.
        row = row with { IsIneligible = former?.IsIneligible ?? roster?.IsEligible == false };

        // Orleans' row has no field for the address of the silo's voter, so the field Role holds that address.
        // Roster.WithNames uses it to find the node name of each voter. A silo inserts only its own row, so the voter
        // is the one in this process.
        if (isInsert && roster?.VoterAddress is { } voterAddress)
        {
            row = row with { Role = voterAddress };
        }

        if (ETagOf(stored) != version.VersionEtag)
        {
            return false;
        }

        // An insert fails if the row exists. An update fails if the row is missing.
        MembershipRow[] others = [.. document.Rows.Where(other => other.Silo != row.Silo)];
        bool isMissing = others.Length == document.Rows.Length;
        if (isMissing != isInsert)
        {
            return false;
        }

        return await TryReplaceAsync(stored, new MembershipDocument(version.Version, [.. others, row]));
    }

    // Reads, edits and replaces the document, and repeats that after a conflict. If the edit returns null, nothing
    // changes.
    private async Task EditAsync(Func<MembershipDocument, MembershipDocument?> edit)
    {
        while (true)
        {
            (MetadataDocument stored, MembershipDocument document) = await GetDocumentAsync();
            MembershipDocument? edited = edit(document);
            if (edited is null)
            {
                return;
            }

            if (await TryReplaceAsync(stored, edited))
            {
                return;
            }
        }
    }

    private async Task<bool> TryReplaceAsync(MetadataDocument stored, MembershipDocument next)
    {
        byte[] content = JsonSerializer.SerializeToUtf8Bytes(next, VoterJson.Default.MembershipDocument);
        var change = new DocumentChange(Guid.NewGuid(), DocumentKind.Membership, stored.Tag, content);
        ProposalReply reply = await metadata.ChangeAsync(change);
        return reply.Outcome == ProposalOutcome.Done;
    }
}

/// <summary>The content of the membership document.</summary>
internal sealed record MembershipDocument(
    [property: JsonPropertyName("version")] int Version,
    [property: JsonPropertyName("rows")] MembershipRow[] Rows
)
{
    /// <summary>
    /// The maximum number of nodes that count as down. The rows of such nodes are not cleaned up, so without this limit
    /// the document could become too large.
    /// </summary>
    public const int MaxDownNodes = 200;

    public static readonly MembershipDocument Empty = new(Version: 0, Rows: []);

    private static readonly TimeSpan MaxDownTime = TimeSpan.FromDays(1);

    /// <summary>The addresses of the voters at the time of the read. They are not stored in this document.</summary>
    [JsonIgnore]
    public string[] VoterAddresses { get; init; } = [];

    /// <summary>
    /// Finds the nodes that have failed or were declared dead within the last day, and have not come back. Returns the
    /// newest row of each. A node has one row for each of its incarnations. A cache-only node is never down, because
    /// the cluster loses nothing with it.
    /// </summary>
    public IEnumerable<MembershipRow> FindDown(DateTime now)
    {
        // A node that is still joining has not come back yet.
        IEnumerable<MembershipRow> joined = Rows.Where(static row => row.Status != SiloStatus.Joining);

        // The rows are in the order in which they were written, so a node's last row is its newest. Sorting them by
        // time would be unreliable, because the times may come from a wrong clock.
        IEnumerable<MembershipRow> lastRowsOfDeadNodes = joined
            .GroupBy(static row => row.Name)
            .Where(static rows => rows.All(static row => row.Status == SiloStatus.Dead))
            .Select(static rows => rows.Last());

        return lastRowsOfDeadNodes
            .Where(row => row.Votes.Length > 0 && now - row.DeadSince < MaxDownTime)
            .Where(row => !HasShutDownOrderly(row) && !IsCacheOnly(row))
            .OrderBy(static row => row.DeadSince)
            .TakeLast(MaxDownNodes);
    }

    private bool IsCacheOnly(MembershipRow row) => row.IsIneligible && !VoterAddresses.Contains(row.Role);

    // Returns true if the silo has shut down in an orderly way. Orleans records such a shutdown as a vote of the silo
    // that the silo itself is dead. A silo that has failed can have such a vote too, so HasFailed must be false.
    private static bool HasShutDownOrderly(MembershipRow row) =>
        !row.HasFailed && row.Votes.Any(vote => vote.Silo == row.Silo);
}

/// <summary>
/// The row of one incarnation of a silo: Orleans' <see cref="MembershipEntry"/> as it is stored in JSON. <c>Silo</c> is
/// the silo's address, and <c>Name</c> the node's name. <c>Role</c> holds no role, but the address of the node's voter.
/// <c>Start</c> is the time of the silo's start. <c>Alive</c> is the time of the silo's last IAmAlive, as of the last
/// write of the row. In <c>Votes</c>, silos declare this silo dead; these votes have nothing to do with the cluster's
/// voters.
/// </summary>
internal sealed record MembershipRow(
    [property: JsonPropertyName("silo")] string Silo,
    [property: JsonPropertyName("status")] SiloStatus Status,
    [property: JsonPropertyName("name")] string Name,
    [property: JsonPropertyName("host")] string Host,
    [property: JsonPropertyName("role")] string? Role,
    [property: JsonPropertyName("proxyPort")] int ProxyPort,
    [property: JsonPropertyName("updateZone")] int UpdateZone,
    [property: JsonPropertyName("faultZone")] int FaultZone,
    [property: JsonPropertyName("start")] DateTime Start,
    [property: JsonPropertyName("alive")] DateTime Alive,
    [property: JsonPropertyName("votes")] SuspectVote[] Votes
)
{
    /// <summary>The last time at which the silo was alive, according to this row alone.</summary>
    [JsonIgnore]
    public DateTime LastAlive => Alive > Start ? Alive : Start;

    /// <summary>True if the silo has stopped itself without an orderly shutdown.</summary>
    [JsonPropertyName("hasFailed")]
    public bool HasFailed { get; init; }

    /// <summary>True if the node has <c>Masters:Eligible=false</c>.</summary>
    [JsonPropertyName("isIneligible")]
    public bool IsIneligible { get; init; }

    /// <summary>The time of the last vote for the silo's death.</summary>
    [JsonIgnore]
    public DateTime DeadSince => DateTime.SpecifyKind(Votes.Max(static vote => vote.Time), DateTimeKind.Utc);

    public static MembershipRow Of(MembershipEntry entry)
    {
        var votes = new List<SuspectVote>();
        foreach ((SiloAddress silo, DateTime time) in entry.SuspectTimes ?? [])
        {
            votes.Add(new SuspectVote(silo.ToParsableString(), time));
        }

        return new MembershipRow(
            entry.SiloAddress.ToParsableString(),
            entry.Status,
            entry.SiloName,
            entry.HostName,
            entry.RoleName,
            entry.ProxyPort,
            entry.UpdateZone,
            entry.FaultZone,
            entry.StartTime,
            entry.IAmAliveTime,
            [.. votes]
        );
    }

    /// <param name="alive">The time of the silo's last IAmAlive.</param>
    public MembershipEntry ToEntry(DateTime alive) =>
        new()
        {
            SiloAddress = SiloAddress.FromParsableString(Silo),
            Status = Status,
            SiloName = Name,
            HostName = Host,
            RoleName = Role,
            ProxyPort = ProxyPort,
            UpdateZone = UpdateZone,
            FaultZone = FaultZone,
            StartTime = Start,
            IAmAliveTime = alive,
            SuspectTimes =
            [
                .. Votes.Select(static vote => Tuple.Create(SiloAddress.FromParsableString(vote.Silo), vote.Time)),
            ],
        };
}

/// <summary>
/// A vote that the silo of a <see cref="MembershipRow"/> is dead. <c>Silo</c> is the silo that has voted.
/// </summary>
internal sealed record SuspectVote(
    [property: JsonPropertyName("silo")] string Silo,
    [property: JsonPropertyName("time")] DateTime Time
);
