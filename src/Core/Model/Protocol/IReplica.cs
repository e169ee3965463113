namespace Diststore.Core.Model.Protocol;

/// <summary>The calls to the nodes that store the batches of the primary: the other master, and the witness.</summary>
[Alias("diststore.IReplica")]
public interface IReplica
{
    /// <summary>Persists a batch of the primary, and applies the committed batches.</summary>
    [Alias("Replicate"), ResponseTimeout(CallTimeouts.Limit)]
    Task<ReplicateReply> ReplicateAsync(ReplicateRequest request);

    /// <summary>Compares logs in a new view. The secondary drops entries that the primary lacks.</summary>
    [Alias("ReconcileLog"), ResponseTimeout(CallTimeouts.Limit)]
    Task<ReplicateReply> ReconcileLogAsync(ReconcileLogRequest request);

    /// <summary>Asks whether the epoch is still the newest.</summary>
    [Alias("ConfirmEpoch"), ResponseTimeout(CallTimeouts.Limit)]
    Task<MasterReply> ConfirmEpochAsync(ConfirmRequest request);

    /// <summary>
    /// Reads the witness's log, for the former master. A damaged log is <see cref="RefusalCode.Gone"/>.
    /// </summary>
    [Alias("ReadWitnessLog"), ResponseTimeout(CallTimeouts.Limit)]
    Task<Reply<WitnessPage>> ReadWitnessLogAsync(WitnessRead request);
}
