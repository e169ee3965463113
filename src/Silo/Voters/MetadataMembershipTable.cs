using System.Text.Json;
using System.Text.Json.Serialization;
using Diststore.Core.Paxos;
using Diststore.Silo.Membership;

namespace Diststore.Silo.Voters;

/// <summary>
/// Orleans' membership table as a document of the register. Its tag is the ETag of the table and of all rows: each
/// change of a row changes the table's version anyway.
/// </summary>
/// <param name="register">The register.</param>
/// <param name="storeId">Returns the id of this node's store.</param>
/// <param name="stopping">Cancelled when this silo begins to stop.</param>
/// <param name="roster">Receives each table that is read.</param>
public sealed class MetadataMembershipTable(
    MetadataClient register,
    Func<Guid> storeId,
    CancellationToken stopping,
    Roster? roster = null
) : IMembershipTable
{
    // The last nodes of a cluster stop without a majority. Orleans would try to sign off until the time for the stop is
    // over.
    private static readonly TimeSpan SignOffTimeout = TimeSpan.FromSeconds(1);

    private volatile MembershipTableData? _last;
    private volatile bool _isAlone;

    /// <inheritdoc/>
    /// <remarks>
    /// There is nothing to create. Orleans repeats the reads that follow until they succeed, but not this call.
    /// </remarks>
    public Task InitializeMembershipTable(bool tryInitTableVersion) => Task.CompletedTask;

    /// <inheritdoc/>
    public Task DeleteMembershipTableEntries(string clusterId) =>
        ReplaceAsync(static _ => new MembershipDocument(0, []));

    /// <inheritdoc/>
    public Task CleanupDefunctSiloEntries(DateTimeOffset beforeDate) =>
        ReplaceAsync(document =>
        {
            MembershipRow[] down = [.. document.FindDown(DateTime.UtcNow)];
            MembershipRow[] kept =
            [
                .. document.Rows.Where(row =>
                    row.Status != SiloStatus.Dead || row.LastAlive >= beforeDate.UtcDateTime || down.Contains(row)
                ),
            ];
            return kept.Length < document.Rows.Length ? document with { Rows = kept } : null;
        });

    /// <summary>Removes the rows of a node that is down. Returns false if there is no such node.</summary>
    public async Task<bool> ForgetAsync(string node)
    {
        bool wasDown = false;
        await ReplaceAsync(document =>
        {
            bool isDown = document.FindDown(DateTime.UtcNow).Any(row => row.Name == node);
            wasDown |= isDown;
            return isDown ? document with { Rows = [.. document.Rows.Where(row => row.Name != node)] } : null;
        });
        return wasDown;
    }

    /// <inheritdoc/>
    public async Task<MembershipTableData> ReadRow(SiloAddress key) =>
        await ReadAsync(row => row.Silo == key.ToParsableString());

    /// <inheritdoc/>
    public async Task<MembershipTableData> ReadAll() =>
        _last = await UnlessAloneAsync(() => ReadAsync(static _ => true), _last);

    /// <inheritdoc/>
    public Task<bool> InsertRow(MembershipEntry entry, TableVersion tableVersion) =>
        WriteAsync(entry, tableVersion, isNew: true);

    /// <inheritdoc/>
    public Task<bool> UpdateRow(MembershipEntry entry, string etag, TableVersion tableVersion) =>
        etag != tableVersion.VersionEtag
            ? Task.FromResult(false)
            : UnlessAloneAsync(() => WriteAsync(entry, tableVersion, isNew: false), true);

    /// <inheritdoc/>
    public Task UpdateIAmAlive(MembershipEntry entry)
    {
        ArgumentNullException.ThrowIfNull(entry);
        return register.ReportAliveAsync(
            new SignOfLife(entry.SiloAddress.ToParsableString(), entry.IAmAliveTime, storeId())
        );
    }

    private async Task<T> UnlessAloneAsync<T>(Func<Task<T>> call, T? alone)
    {
        if (!stopping.IsCancellationRequested || alone is null)
        {
            return await call();
        }

        try
        {
            return _isAlone ? alone : await call().WaitAsync(SignOffTimeout, CancellationToken.None);
        }
        catch (Exception exception) when (exception is TimeoutException or MetadataUnavailableException)
        {
            _isAlone = true;
            return alone;
        }
    }

    private static MembershipDocument Parse(MetadataDocument document) =>
        document.Content.Length == 0
            ? new MembershipDocument(0, [])
            : JsonSerializer.Deserialize(document.Content, VoterJson.Default.MembershipDocument)!;

    private async Task<MembershipTableData> ReadAsync(Func<MembershipRow, bool> isWanted)
    {
        MetadataDocument stored = (await register.GetAsync()).Membership;
        MembershipDocument document = Parse(stored);
        roster?.OnRead(document);
        SignsOfLife signs = await register.GetSignsAsync();
        Dictionary<string, DateTime> alive = signs.Latest.ToDictionary(
            static sign => sign.Member,
            static sign => sign.Time
        );
        string tag = $"{stored.Tag:N}";
        return new MembershipTableData(
            [.. document.Rows.Where(isWanted).Select(row => Tuple.Create(row.ToEntry(AliveAt(row)), tag))],
            new TableVersion(document.Version, tag)
        );

        // If the voters have started just now, the signs of some members may still come. If there are none at all,
        // everything starts.
        DateTime AliveAt(MembershipRow row) =>
            alive.GetValueOrDefault(row.Silo, alive.Count == 0 || row.Alive > signs.Since ? row.Alive : signs.Since);
    }

    private async Task<bool> WriteAsync(MembershipEntry entry, TableVersion version, bool isNew)
    {
        MetadataDocument stored = (await register.GetAsync()).Membership;
        MembershipDocument document = Parse(stored);
        var row = MembershipRow.Of(entry);
        row = row with
        {
            HasFailed =
                row.Status == SiloStatus.Stopping
                || document.Rows.Any(former => former.Silo == row.Silo && former.HasFailed),
        };
        row = isNew && roster?.Voter is { } voter ? row with { Role = voter } : row; // a silo inserts only its own row
        MembershipRow[] others = [.. document.Rows.Where(other => other.Silo != row.Silo)];
        return $"{stored.Tag:N}" == version.VersionEtag
            && others.Length == document.Rows.Length == isNew
            && await TryReplaceAsync(stored, new MembershipDocument(version.Version, [.. others, row]))
                == ChangeOutcome.Done;
    }

    // An edit that returns null changes nothing.
    private async Task ReplaceAsync(Func<MembershipDocument, MembershipDocument?> edit)
    {
        MetadataDocument stored;
        do
        {
            stored = (await register.GetAsync()).Membership;
        } while (edit(Parse(stored)) is { } next && await TryReplaceAsync(stored, next) != ChangeOutcome.Done);
    }

    private async Task<ChangeOutcome> TryReplaceAsync(MetadataDocument stored, MembershipDocument next)
    {
        byte[] content = JsonSerializer.SerializeToUtf8Bytes(next, VoterJson.Default.MembershipDocument);
        return (
            await register.ChangeAsync(new DocumentChange(Guid.NewGuid(), DocumentKind.Membership, stored.Tag, content))
        ).Outcome;
    }
}

/// <summary>The content of the membership document.</summary>
internal sealed record MembershipDocument(int Version, MembershipRow[] Rows)
{
    /// <summary>The most nodes that count as down. Their rows stay in the table, whose size is limited.</summary>
    public const int MaxDownNodes = 200;

    private static readonly TimeSpan MaxDownTime = TimeSpan.FromDays(1);

    /// <summary>
    /// Returns the last row of each node that failed or was declared dead within a day. A silo that leaves votes for
    /// its own death.
    /// </summary>
    public IEnumerable<MembershipRow> FindDown(DateTime now) =>
        Rows.Where(static row => row.Status != SiloStatus.Joining) // such a row stays for ever if its process is killed
            .GroupBy(static row => row.Name)
            .Where(static rows => rows.All(static row => row.Status == SiloStatus.Dead))
            .Select(static rows => rows.Last()) // the one that was written last; its clock may be wrong
            .Where(row => row.Votes.Length > 0 && now - row.DeadSince < MaxDownTime)
            .Where(static row => row.HasFailed || row.Votes.All(vote => vote.Silo != row.Silo))
            .OrderBy(static row => row.DeadSince)
            .TakeLast(MaxDownNodes);
}

/// <summary>The row of a silo. <c>Role</c> has the address of its voter.</summary>
internal sealed record MembershipRow(
    string Silo,
    SiloStatus Status,
    string Name,
    string Host,
    string? Role,
    int ProxyPort,
    int UpdateZone,
    int FaultZone,
    DateTime Start,
    DateTime Alive,
    SuspectVote[] Votes
)
{
    public DateTime LastAlive => Alive > Start ? Alive : Start;

    /// <summary>Whether the silo has ended itself without an orderly shutdown.</summary>
    public bool HasFailed { get; init; }

    /// <summary>The time of the last vote for the silo's death.</summary>
    [JsonIgnore]
    public DateTime DeadSince => DateTime.SpecifyKind(Votes.Max(static vote => vote.Time), DateTimeKind.Utc);

    public static MembershipRow Of(MembershipEntry entry) =>
        new(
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
            [
                .. (entry.SuspectTimes ?? []).Select(static vote => new SuspectVote(
                    vote.Item1.ToParsableString(),
                    vote.Item2
                )),
            ]
        );

    /// <param name="alive">When the silo reported last that it is alive.</param>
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

/// <summary>A silo's vote that another one is dead.</summary>
internal sealed record SuspectVote(string Silo, DateTime Time);
