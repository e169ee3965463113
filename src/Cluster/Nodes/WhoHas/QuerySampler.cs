namespace Diststore.Cluster.Nodes.WhoHas;

/// <summary>
/// Selects the who-has queries that a node handles. In-sync masters handle all queries. Of the other nodes, only a few
/// handle each query; they are the query's <em>sample</em>. A hash of the query's random id and the node's id decides
/// whether the node is in the sample, so a repeated query has the same sample.
/// </summary>
/// <param name="Self">The id that this node has in datagrams, see <see cref="DatagramCodec.SenderOf"/>.</param>
/// <param name="MaxHash">The node handles queries with at most this hash; <see cref="uint.MaxValue"/> for all.</param>
internal readonly record struct QuerySampler(ulong Self, uint MaxHash)
{
    /// <summary>
    /// The average number of nodes in a sample, without the masters. It is harmless if no node of a sample has the key,
    /// because the masters handle every query.
    /// </summary>
    public const int SampleSize = 4;

    /// <summary>Returns whether queries are sampled in a cluster of this size.</summary>
    public static bool IsSampling(int memberCount) => memberCount > SampleSize;

    public static QuerySampler Of(ulong self, int memberCount, bool isMaster)
    {
        if (isMaster || !IsSampling(memberCount))
        {
            return new QuerySampler(self, MaxHash: uint.MaxValue);
        }

        // The fraction SampleSize / memberCount of all 2^32 hashes.
        uint maxHash = (uint)(((ulong)SampleSize << 32) / (ulong)memberCount);
        return new QuerySampler(self, maxHash);
    }

    /// <summary>Returns whether the node is in the sample of a query. Masters always are.</summary>
    private bool IsSampled(ulong requestId)
    {
        // Mixes the bits as the finalizer of MurmurHash3 does, but without its last step (hash ^= hash >> 16). That
        // step changes only the lower bits, which hardly affect the comparison with MaxHash.
        uint hash = (uint)(requestId ^ Self);
        hash = (hash ^ (hash >> 16)) * 0x85ebca6b;
        hash = (hash ^ (hash >> 13)) * 0xc2b2ae35;
        return hash <= MaxHash;
    }

    public bool Accepts(in Datagram query) => query.AsksEveryNode || IsSampled(query.RequestId);
}
