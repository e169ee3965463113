namespace Diststore.Core.Nodes.Discovery;

/// <summary>
/// Selects the who-has queries that a node handles. Masters handle all queries; of the other nodes, a random sample
/// handles each. The selection is a hash of the query's random id and the node, so it is always the same for a query.
/// </summary>
/// <param name="Self">The node's id as a sender.</param>
/// <param name="MaxHash">The node handles queries with at most this hash; <see cref="uint.MaxValue"/> for all.</param>
/// <param name="HoldsLocalOnly">True if the node handles all queries that include local-only entries.</param>
internal readonly record struct QuerySampler(ulong Self, uint MaxHash, bool HoldsLocalOnly)
{
    /// <summary>
    /// The average number of nodes in a sample, without the masters. Masters handle every query, so it is harmless if a
    /// sample has no holder.
    /// </summary>
    public const int SampleSize = 4;

    /// <summary>Returns whether queries are sampled in a cluster of this size.</summary>
    public static bool IsSampling(int members) => members > SampleSize;

    /// <summary>Creates the sampler of a node.</summary>
    public static QuerySampler Of(ulong self, int members, bool isMaster, bool holdsLocalOnly)
    {
        if (isMaster || !IsSampling(members))
        {
            return new QuerySampler(self, MaxHash: uint.MaxValue, holdsLocalOnly);
        }

        // The fraction SampleSize / members of all 2^32 hashes.
        uint maxHash = (uint)(((ulong)SampleSize << 32) / (ulong)members);
        return new QuerySampler(self, maxHash, holdsLocalOnly);
    }

    /// <summary>Returns whether the node is in the sample of a query. Masters always are.</summary>
    public bool IsSampled(ulong requestId)
    {
        // The finalizer of MurmurHash3 without its last shift, which hardly changes the upper bits.
        uint hash = (uint)(requestId ^ Self);
        hash = (hash ^ (hash >> 16)) * 0x85ebca6b;
        hash = (hash ^ (hash >> 13)) * 0xc2b2ae35;
        return hash <= MaxHash;
    }

    /// <summary>Returns whether the node handles a who-has query.</summary>
    public bool Accepts(in Datagram query)
    {
        bool mayHoldLocalOnly = HoldsLocalOnly && query.IncludingLocalOnly;
        return query.AsksEveryNode || mayHoldLocalOnly || IsSampled(query.RequestId);
    }
}
