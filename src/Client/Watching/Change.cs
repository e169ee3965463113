namespace Diststore.Client;

/// <summary>The kinds of change.</summary>
public enum ChangeKind
{
    /// <summary>A value was stored.</summary>
    Put = 0,

    /// <summary>The key was deleted.</summary>
    Delete = 1,

    /// <summary>
    /// Not a change, but only a newer resume token in <see cref="Change.Id"/>. No watched key has changed since the
    /// previous item.
    /// </summary>
    Position = 2,

    /// <summary>
    /// The caller must discard all entries that it has received. The current entries follow as puts, up to
    /// <see cref="Ready"/>.
    /// </summary>
    Reset = 3,

    /// <summary>All current entries were sent. Changes follow.</summary>
    Ready = 4,

    /// <summary>
    /// The items so far give a state that the cluster has had, and so no part of a transaction. It needs
    /// <see cref="WatchOptions.ReportBatchEnds"/>.
    /// </summary>
    BatchEnd = 5,
}

/// <summary>An item of a watch: a change of a key, or a marker such as <see cref="ChangeKind.Ready"/>.</summary>
public sealed record Change
{
    /// <summary>The kind of change.</summary>
    public required ChangeKind Kind { get; init; }

    /// <summary>
    /// The resume token. A watch with this token as <see cref="WatchOptions.Since"/> continues after this item. Null
    /// for a <see cref="ChangeKind.Reset"/>, and for the puts between a reset and <see cref="ChangeKind.Ready"/>.
    /// </summary>
    public string? Id { get; init; }

    /// <summary>The key, or an empty string for a marker.</summary>
    public string Key { get; init; } = "";

    /// <summary>The version of the value or of the delete.</summary>
    public EntryVersion? Version { get; init; }

    /// <summary>
    /// The log sequence of the change, or null for an item without a version. A read with this sequence as
    /// <see cref="ReadOptions.MinSequence"/> shows this change or a later one, whichever node responds.
    /// </summary>
    public long? Sequence => Version?.Position?.Sequence;

    /// <summary>The metadata of a stored value.</summary>
    public EntryInfo? Info { get; init; }

    /// <summary>The stored entry, if the watch includes values.</summary>
    public DiststoreEntry? Entry { get; init; }
}
