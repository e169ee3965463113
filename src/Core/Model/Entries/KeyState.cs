namespace Diststore.Core.Model.Entries;

/// <summary>The newest state of a key, tombstones included.</summary>
/// <param name="Header">The entry without its value; <see langword="null"/> if the key never existed.</param>
/// <param name="Value">The value, if it was loaded from the store or has just been written.</param>
public readonly record struct KeyState(EntryHeader? Header, byte[]? Value)
{
    /// <summary>The header; <see langword="null"/> if the key is deleted or never existed.</summary>
    public EntryHeader? Live => Header is { IsTombstone: false } ? Header : null;

    /// <summary>Returns the state of an entry, or of a key without one.</summary>
    public static KeyState Of(Entry? entry) => entry is null ? default : new(EntryHeader.Of(entry), entry.Value);
}
