using System.Text.Json.Serialization;

namespace Diststore.Cluster.Paxos;

/// <summary>The newest voters that a process has seen.</summary>
/// <param name="Ballot">The ballot at which these voters were seen first.</param>
/// <param name="Voters">The voters.</param>
public sealed record KnownVoters(
    [property: JsonPropertyName("ballot")] Ballot Ballot,
    [property: JsonPropertyName("voters")] VoterSet Voters
);

/// <summary>The state that a voter keeps on disk.</summary>
/// <param name="Id">The voter's id.</param>
/// <param name="WriteCount">
/// The voter's write count: how often this state was written (fsynced). If another voter remembers a higher count for
/// this voter, this voter's disk was restored.
/// </param>
/// <param name="Promised">The highest ballot that it promised.</param>
/// <param name="Accepted">The ballot of the value that it accepted last.</param>
/// <param name="Value">The value that it accepted last.</param>
/// <param name="ChosenVoters">
/// The voters of the newest value that the process knows a majority to have accepted. This field is kept if the process
/// becomes a new voter.
/// </param>
/// <param name="Generation">
/// How often an operator has started new cluster metadata, because the former voters were lost.
/// </param>
/// <param name="MetadataId">
/// The id of the cluster metadata (<see cref="MetadataValue.MetadataId"/>). The id is kept if the voters change, so
/// that the process can recognize another cluster.
/// </param>
/// <param name="WriteCounts">
/// The highest write count that the process has seen of each voter.
/// </param>
public sealed record VoterState(
    [property: JsonPropertyName("id")] Guid Id,
    [property: JsonPropertyName("writeCount")] long WriteCount = 0,
    [property: JsonPropertyName("promised")] Ballot Promised = default,
    [property: JsonPropertyName("accepted")] Ballot Accepted = default,
    [property: JsonPropertyName("value")] MetadataValue? Value = null,
    [property: JsonPropertyName("chosenVoters")] KnownVoters? ChosenVoters = null,
    [property: JsonPropertyName("generation")] long Generation = 0,
    [property: JsonPropertyName("metadataId")] Guid MetadataId = default,
    [property: JsonPropertyName("writeCounts")] IReadOnlyDictionary<Guid, long>? WriteCounts = null
)
{
    /// <summary>The format that this version writes.</summary>
    public const int CurrentFormat = 4;

    /// <summary>The oldest format that this version reads. It has only the membership and the view.</summary>
    public const int OldestFormat = 1;

    /// <summary>
    /// The format of the JSON. It must rise if a name or a meaning changes. Otherwise a stored value would silently be
    /// read as its default, and the voter would forget a promise or its write count.
    /// </summary>
    [JsonPropertyName("format"), JsonPropertyOrder(-1)]
    public int Format { get; } = CurrentFormat;
}

/// <summary>Keeps the state of a voter.</summary>
public interface IVoterStorage
{
    /// <summary>Replaces the state. When the task has completed, the state is on disk.</summary>
    Task SaveAsync(VoterState state);
}
