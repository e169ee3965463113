using System.Text.Json.Serialization;

namespace Diststore.Cluster.Paxos;

/// <summary>Identifies a voter. A process that lost its disk gets a new id, and so is another voter.</summary>
/// <param name="Address">The address at which others reach the voter, as the settings name that address.</param>
/// <param name="Id">A random id that was created with its state on disk.</param>
public sealed record VoterId(
    [property: JsonPropertyName("address")] string Address,
    [property: JsonPropertyName("id")] Guid Id
)
{
    /// <inheritdoc/>
    public override string ToString() => $"{Id.ToString()[..4]} at {Address}";
}

/// <summary>
/// The voters that keep the cluster metadata. While the set changes, each decision needs a majority of the members and
/// a majority of the leaving voters, as with joint consensus in Raft.
/// </summary>
/// <param name="Number">
/// Numbers the sets. It rises by one when a change of the voters begins, and again when the change is complete.
/// </param>
/// <param name="Members">The voters.</param>
/// <param name="Leaving">
/// All members of the former set, including those that stay, until the change is complete; empty otherwise.
/// </param>
public sealed record VoterSet(
    [property: JsonPropertyName("number")] long Number,
    [property: JsonPropertyName("members")] VoterId[] Members,
    [property: JsonPropertyName("leaving")] VoterId[] Leaving
)
{
    /// <summary>All voters to ask, each once.</summary>
    [JsonIgnore]
    public IEnumerable<VoterId> All => Members.Union(Leaving);

    /// <summary>
    /// The set that completes a change of the voters: the same members, without the leaving voters. It is
    /// <see langword="null"/> if no change is in progress.
    /// </summary>
    [JsonIgnore]
    public VoterSet? AfterChange => Leaving.Length == 0 ? null : new VoterSet(Number + 1, Members, []);

    /// <summary>Returns whether these voters suffice to change the cluster metadata.</summary>
    public bool HasMajority(IReadOnlySet<Guid> voters) =>
        IsMajority(Members, voters) && (Leaving.Length == 0 || IsMajority(Leaving, voters));

    /// <summary>Returns whether both name the same voters at the same stage of a change.</summary>
    public bool Equals(VoterSet? other) =>
        other is not null
        && Number == other.Number
        && Members.SequenceEqual(other.Members)
        && Leaving.SequenceEqual(other.Leaving);

    /// <inheritdoc/>
    public override int GetHashCode() => HashCode.Combine(Number, Members.Length, Leaving.Length);

    private static bool IsMajority(VoterId[] group, IReadOnlySet<Guid> voters) =>
        group.Count(voter => voters.Contains(voter.Id)) * 2 > group.Length;
}
