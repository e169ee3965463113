namespace Diststore.Core.Model.Protocol;

/// <summary>The calls of operators that must go to one particular node. Both nodes and gateways make them.</summary>
[Alias("diststore.INodeAdmin")]
public interface INodeAdmin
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
}
