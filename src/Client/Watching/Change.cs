namespace Diststore.Client;

/// <summary>The kinds of change.</summary>
public enum ChangeKind
{
    /// <summary>A value was stored.</summary>
    Put = 0,

    /// <summary>The key was deleted.</summary>
    Delete = 1,

    /// <summary>No matching key has changed up to this id.</summary>
    Position = 2,

    /// <summary>Discard all entries. The current ones follow as puts, up to <see cref="Ready"/>.</summary>
    Reset = 3,

    /// <summary>All current entries were sent. Changes follow.</summary>
    Ready = 4,
}

/// <summary>A change of a key, or an event of the stream.</summary>
public sealed record Change
{
    /// <summary>The kind of change.</summary>
    public required ChangeKind Kind { get; init; }

    /// <summary>
    /// The id to resume after. Null for a <see cref="ChangeKind.Reset"/> and the entries that follow it.
    /// </summary>
    public string? Id { get; init; }

    /// <summary>The key, or an empty string if the event has none.</summary>
    public string Key { get; init; } = "";

    /// <summary>The version of the value or of the delete.</summary>
    public EntryVersion? Version { get; init; }

    /// <summary>
    /// The sequence of the change, or null if there is none. A read with it as <see cref="ReadOptions.MinSequence"/>
    /// shows this change or a later one, whichever node responds.
    /// </summary>
    public long? Sequence => Version?.Position?.Sequence;

    /// <summary>The metadata of a stored value.</summary>
    public EntryInfo? Info { get; init; }

    /// <summary>The stored entry, if the watch includes values.</summary>
    public DiststoreEntry? Entry { get; init; }
}
