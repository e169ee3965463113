using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;

namespace Diststore.Core.Model;

/// <summary>The entries that one node holds. A node name of <see langword="null"/> means the called node.</summary>
public interface INamedNodeEntries
{
    /// <summary>Reads a key from what the node holds: as a master, in its cache, or local-only.</summary>
    ValueTask<ReadResult> GetLocalAsync(string? node, string key, CancellationToken cancellationToken = default);

    /// <summary>Writes an entry on the node only.</summary>
    ValueTask<WriteResult> PutLocalAsync(
        string? node,
        string key,
        byte[] value,
        string? contentType,
        CancellationToken cancellationToken = default
    );

    /// <summary>Deletes a local-only entry of the node.</summary>
    ValueTask<WriteResult> DeleteLocalAsync(string? node, string key, CancellationToken cancellationToken = default);

    /// <summary>
    /// Returns a page of the keys that the node holds, in order, after <paramref name="after"/>. Request the next pages
    /// from the node that the first result names.
    /// </summary>
    ValueTask<Reply<KeysResult>> GetKeysAsync(
        string? node,
        string? after,
        CancellationToken cancellationToken = default
    );
}

/// <summary>
/// A page of a node's keys, in order; at most about 1 MiB. It may be empty although more keys follow.
/// </summary>
/// <param name="Keys">The keys.</param>
/// <param name="Next">Continue after this key; <see langword="null"/> if no keys follow.</param>
[GenerateSerializer, Immutable, Alias("diststore.keysresult")]
public sealed record KeysResult([property: Id(0)] string[] Keys, [property: Id(1)] string? Next);
