using System.Text.Json.Serialization;

namespace Diststore.Cluster.Paxos;

/// <summary>The number of one attempt to change the cluster metadata, as in Paxos. The higher one wins.</summary>
/// <param name="Number">WriteCounts from 1; 0 is below every attempt.</param>
/// <param name="Proposer">A random id of the process that made the attempt. It makes ballots unique.</param>
public readonly record struct Ballot(
    [property: JsonPropertyName("number")] long Number,
    [property: JsonPropertyName("proposer")] Guid Proposer
) : IComparable<Ballot>
{
    /// <inheritdoc/>
    public int CompareTo(Ballot other) =>
        Number != other.Number ? Number.CompareTo(other.Number) : Proposer.CompareTo(other.Proposer);

    /// <summary>Returns whether the left ballot is lower.</summary>
    public static bool operator <(Ballot left, Ballot right) => left.CompareTo(right) < 0;

    /// <summary>Returns whether the left ballot is higher.</summary>
    public static bool operator >(Ballot left, Ballot right) => left.CompareTo(right) > 0;

    /// <summary>Returns whether the left ballot is not higher.</summary>
    public static bool operator <=(Ballot left, Ballot right) => left.CompareTo(right) <= 0;

    /// <summary>Returns whether the left ballot is not lower.</summary>
    public static bool operator >=(Ballot left, Ballot right) => left.CompareTo(right) >= 0;
}
