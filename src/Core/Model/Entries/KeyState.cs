namespace Diststore.Core.Model.Entries;

/// <summary>The newest state of a key, tombstones included.</summary>
/// <param name="Head">The entry without its value; <see langword="null"/> if the key never existed.</param>
/// <param name="Value">The value, if it was loaded from the store or has just been written.</param>
public readonly record struct KeyState(EntryHead? Head, byte[]? Value)
{
    /// <summary>The head; <see langword="null"/> if the key is deleted or never existed.</summary>
    public EntryHead? Live => Head is { IsTombstone: false } ? Head : null;

    /// <summary>Returns the state of an entry, or of a key without one.</summary>
    public static KeyState Of(Entry? entry) => entry is null ? default : new(EntryHead.Of(entry), entry.Value);
}
