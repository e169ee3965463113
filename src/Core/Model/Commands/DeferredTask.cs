namespace Diststore.Core.Model.Commands;

/// <summary>
/// Work that the primary does later, in steps. A system key stores it, with the due time as the expiry time.
/// </summary>
/// <param name="Kind">The kind of the work.</param>
/// <param name="Id">A name that is unique within the kind.</param>
/// <param name="State">The rest of the work, in a format of the <see cref="ICommandEngine"/>.</param>
public sealed record DeferredTask(TaskKind Kind, string Id, byte[] State);

/// <summary>
/// The kinds of deferred tasks. The store has an index for each, so a backlog of one kind delays no other.
/// </summary>
public enum TaskKind : byte
{
    /// <summary>No task. The index of this kind has the user keys with an expiry time.</summary>
    None = 0,

    /// <summary>
    /// Deletes the pages of a tree that no entry refers to. The id is the tree's, and the first state is empty.
    /// </summary>
    DropTree = 1,

    /// <summary>Deletes the pages that were cut off from a tree.</summary>
    DeleteSubtrees = 2,

    /// <summary>Removes stale items from the index of a sorted set.</summary>
    CleanIndex = 3,

    /// <summary>Puts back the elements of a pop that its client's node or gateway has not acknowledged.</summary>
    RequeuePop = 4,

    /// <summary>Deletes the old records of a key's history. The id is the key, and the state its index.</summary>
    TrimHistory = 5,

    /// <summary>Deletes the keys of the <see cref="PendingFlushes"/>, which are its state.</summary>
    Flush = 6,
}

/// <summary>Does the next step of a deferred task now, if the task exists. The reply is empty.</summary>
/// <param name="Kind">The kind of the task.</param>
/// <param name="Id">Its id.</param>
/// <param name="DueThrough">If the task is due later than this time, nothing is done. Null for no such check.</param>
[GenerateSerializer, Immutable, Alias("diststore.resumetask")]
public sealed record ResumeTask(
    [property: Id(0)] TaskKind Kind,
    [property: Id(1)] string Id,
    [property: Id(2)] DateTimeOffset? DueThrough = null
) : Command;
