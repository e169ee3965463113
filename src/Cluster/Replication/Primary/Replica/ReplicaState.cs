namespace Diststore.Cluster.Replication.Primary.Replica;

/// <summary>The other master's state, as the primary sees it. See <see cref="ReplicaProgress"/>.</summary>
internal enum ReplicaState
{
    /// <summary>There is no other master, or it has not started to sync. Writes do not wait for it.</summary>
    None = 0,

    /// <summary>A learner fetches pages. Writes do not wait for it.</summary>
    Syncing = 1,

    /// <summary>A learner receives batches. Its acknowledgement is required.</summary>
    Streaming = 2,

    /// <summary>
    /// The learner has caught up, and the primary is asking the registry to add it to the in-sync set. The registry may
    /// have done so already, so the learner's acknowledgement is required.
    /// </summary>
    Admitting = 3,

    /// <summary>The other master is in the in-sync set. Its acknowledgement is required.</summary>
    InSync = 4,

    /// <summary>
    /// The other master has failed, and the primary is asking the registry to remove it. Until a new view arrives, the
    /// other master may still be in the in-sync set, so its acknowledgement is required.
    /// </summary>
    Dropping = 5,
}
