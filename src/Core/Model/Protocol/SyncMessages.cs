using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Views;

namespace Diststore.Core.Model.Protocol;

/// <summary>
/// Starts a learner's sync. <paramref name="SyncedThrough"/> is the position through which the learner has all data.
/// <paramref name="Attempt"/> counts the syncs that the learner has started. By this count, the primary recognizes a
/// late <see cref="StreamRequest"/> of an earlier sync.
/// </summary>
[GenerateSerializer, Immutable, Alias("diststore.syncstartrequest")]
public sealed record SyncStartRequest(
    [property: Id(0)] MasterView View,
    [property: Id(1)] MasterId From,
    [property: Id(2)] Guid Timeline,
    [property: Id(3)] LogPosition SyncedThrough,
    [property: Id(4)] long Attempt
);

/// <summary>The kind of a learner's sync.</summary>
public enum SyncKind
{
    /// <summary>All entries, in key order.</summary>
    Full = 0,

    /// <summary>The changes after the learner's applied position.</summary>
    Changes = 1,
}

/// <summary>Requests a page of a full sync.</summary>
/// <param name="View">The learner's view.</param>
/// <param name="From">The learner.</param>
/// <param name="After">The key after which the page begins; <see langword="null"/> for the first page.</param>
/// <param name="FirstSequence">
/// The primary's applied sequence when the first page was read. The learner will need the changes after that sequence,
/// so the primary keeps the tombstones among those changes.
/// </param>
[GenerateSerializer, Immutable, Alias("diststore.syncpagerequest")]
public sealed record SyncPageRequest(
    [property: Id(0)] MasterView View,
    [property: Id(1)] MasterId From,
    [property: Id(2)] string? After,
    [property: Id(3)] long FirstSequence
);

/// <summary>Requests a page of changes after a sequence.</summary>
[GenerateSerializer, Immutable, Alias("diststore.syncchangesrequest")]
public sealed record SyncChangesRequest(
    [property: Id(0)] MasterView View,
    [property: Id(1)] MasterId From,
    [property: Id(2)] long Since
);

/// <summary>
/// Requests all batches after the learner's applied position. <paramref name="Attempt"/> repeats the learner's
/// <see cref="SyncStartRequest.Attempt"/>.
/// </summary>
[GenerateSerializer, Immutable, Alias("diststore.streamrequest")]
public sealed record StreamRequest(
    [property: Id(0)] MasterView View,
    [property: Id(1)] MasterId From,
    [property: Id(2)] LogPosition Applied,
    [property: Id(3)] long Attempt
);
