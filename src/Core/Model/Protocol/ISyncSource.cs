using Diststore.Core.Model.Stores;

namespace Diststore.Core.Model.Protocol;

/// <summary>The calls of a learner to the primary. After a refusal, the learner starts its sync again.</summary>
[Alias("diststore.ISyncSource")]
public interface ISyncSource
{
    /// <summary>Starts a sync, and returns its kind.</summary>
    [Alias("StartSync"), ResponseTimeout(CallTimeouts.Limit)]
    Task<Reply<SyncKind>> StartSyncAsync(SyncStartRequest request);

    /// <summary>Returns the next page of a full sync.</summary>
    [Alias("ReadPage"), ResponseTimeout(CallTimeouts.Limit)]
    Task<Reply<KeyPage>> ReadPageAsync(SyncPageRequest request);

    /// <summary>
    /// Returns the next page of changes. Refuses with <see cref="RefusalCode.Gone"/> if tombstones that the learner
    /// needs were purged.
    /// </summary>
    [Alias("ReadSyncChanges"), ResponseTimeout(CallTimeouts.Limit)]
    Task<Reply<ChangePage>> ReadSyncChangesAsync(SyncChangesRequest request);

    /// <summary>Makes the primary send all batches after the learner's applied position.</summary>
    [Alias("StartStream"), ResponseTimeout(CallTimeouts.Limit)]
    Task<Reply<bool>> StartStreamAsync(StreamRequest request);

    /// <summary>Refuses unless the primary still sends batches to the learner.</summary>
    [Alias("CheckStream"), ResponseTimeout(CallTimeouts.Limit)]
    Task<Reply<bool>> CheckStreamAsync(StreamRequest request);
}
