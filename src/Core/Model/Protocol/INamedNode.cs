using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;

namespace Diststore.Core.Model.Protocol;

/// <summary>
/// The calls that must go to one particular node: requests that name the node, and requests that continue its
/// backup. Both nodes and gateways make these calls.
/// </summary>
[Alias("diststore.INamedNode")]
public interface INamedNode
{
    /// <summary>Starts a backup of this node, if it is an in-sync master. Returns its id.</summary>
    [Alias("StartOwnBackup"), OperatorCall, ResponseTimeout(CallTimeouts.Limit)]
    Task<Reply<Guid>> StartOwnBackupAsync();

    /// <summary>Returns the next part of a backup that this node has started.</summary>
    [Alias("ReadBackup"), ResponseTimeout(CallTimeouts.Limit)]
    Task<BackupPart> ReadBackupAsync(Guid id);

    /// <summary>Ends a backup. Returns false if the backup had already ended.</summary>
    [Alias("EndBackup"), ResponseTimeout(CallTimeouts.Limit)]
    Task<bool> EndBackupAsync(Guid id);

    /// <summary>Hands this node's role as a master to another node.</summary>
    [Alias("StepDown"), OperatorCall, ResponseTimeout(CallTimeouts.Limit)]
    Task<RoleResult> StepDownAsync();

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
