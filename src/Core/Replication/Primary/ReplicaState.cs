namespace Diststore.Core.Replication.Primary;

/// <summary>The other master's state, as the primary sees it. See <see cref="ReplicaProgress"/>.</summary>
internal enum ReplicaState
{
    /// <summary>There is no other master, or it has not started to sync. Nothing depends on it.</summary>
    None = 0,

    /// <summary>A learner fetches pages. Nothing depends on it.</summary>
    Syncing = 1,

    /// <summary>A learner receives batches. Its acknowledgement is required.</summary>
    Streaming = 2,

    /// <summary>The learner has caught up, and the registry is asked to add it. It may be in the in-sync set.</summary>
    Admitting = 3,

    /// <summary>It is in the in-sync set.</summary>
    InSync = 4,

    /// <summary>It has failed, and the registry is asked to remove it. It is, or may be, in the in-sync set.</summary>
    Dropping = 5,
}
