using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;

namespace Diststore.Core.Model.Protocol;

/// <summary>The calls for the entries that one particular node holds. Both nodes and gateways make them.</summary>
[Alias("diststore.INodeEntries")]
public interface INodeEntries
{
    /// <summary>Writes a local-only entry on this node.</summary>
    [Alias("PutLocal"), ResponseTimeout(CallTimeouts.Limit)]
    Task<WriteResult> PutLocalAsync(string key, byte[] value, string? contentType);

    /// <summary>Deletes a local-only entry of this node.</summary>
    [Alias("DeleteLocal"), ResponseTimeout(CallTimeouts.Limit)]
    Task<WriteResult> DeleteLocalAsync(string key);

    /// <summary>Reads a key from what this node holds.</summary>
    [Alias("GetLocal"), ResponseTimeout(CallTimeouts.Limit)]
    Task<ReadResult> GetLocalAsync(string key);

    /// <summary>Returns a page of the keys that this node holds, in order, after <paramref name="after"/>.</summary>
    [Alias("GetKeys"), ResponseTimeout(CallTimeouts.Limit)]
    Task<Reply<KeysResult>> GetKeysAsync(string? after);
}
