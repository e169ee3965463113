using System.Text.Json.Serialization;

namespace Diststore.Silo.Membership;

/// <summary>Orders the nodes by what the cluster loses with them.</summary>
internal enum NodeRank
{
    CacheOnly,
    Eligible,
    VoterOrMaster,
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
    /// The names of the primary, the other master and a master with a restart grace, or null for each that is missing.
    /// They are not stored in this document.
    /// </summary>
    [JsonIgnore]
    public string?[] MasterNames { get; init; } = [];

    /// <summary>The silos that have stopped reporting to the voters. They are not stored in this document.</summary>
    [JsonIgnore]
    public string[] SilentSilos { get; init; } = [];

    public bool IsVoter(MembershipRow row) => VoterAddresses.Contains(row.Role);

    public bool IsSilent(MembershipRow row) => SilentSilos.Contains(row.Silo);

    public IEnumerable<MembershipRow> FindActive(ICollection<string> silos) =>
        Rows.Where(row => row.Status == SiloStatus.Active && silos.Contains(row.Silo));

    public NodeRank RankOf(MembershipRow row)
    {
        if (IsVoter(row) || MasterNames.Contains(row.Name))
        {
            return NodeRank.VoterOrMaster;
        }

        return row.IsIneligible ? NodeRank.CacheOnly : NodeRank.Eligible;
    }

    /// <summary>
    /// Returns the next version, in which the silos of these rows have failed. Returns null if there are no rows.
    /// </summary>
    public MembershipDocument? WithDead(MembershipRow[] rows)
    {
        MembershipRow[] next = [.. Rows.Select(row => rows.Contains(row) ? AsDead(row) : row)];
        return rows.Length == 0 ? null : new MembershipDocument(Version + 1, next);

        static MembershipRow AsDead(MembershipRow row) =>
            row with
            {
                Status = SiloStatus.Dead,
                HasFailed = true,
                Votes = [.. row.Votes, new SuspectVote(row.Silo, DateTime.UtcNow)],
            };
    }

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
            .Where(row => !HasShutDownOrderly(row) && RankOf(row) != NodeRank.CacheOnly)
            .OrderBy(static row => row.DeadSince)
            .TakeLast(MaxDownNodes);
    }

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
