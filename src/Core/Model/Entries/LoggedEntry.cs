namespace Diststore.Core.Model.Entries;

/// <summary>
/// An entry in a batch. It may have a <see cref="ValuePatch"/>, which is then logged and sent in place of the value. So
/// only the primary that has ordered the batch is sure to know the value. A store restores it from the key's last entry.
/// </summary>
public readonly record struct LoggedEntry
{
    private readonly Entry _entry; // its value is empty if only the patch is known

    private LoggedEntry(Entry entry, byte[]? patch) => (_entry, Patch) = (entry, patch);

    /// <summary>The patch; null if the value itself is logged.</summary>
    public byte[]? Patch { get; }

    /// <summary>The entry with its value; null if only the patch is known.</summary>
    public Entry? Whole => Patch is not null && _entry.Value is [] ? null : _entry;

    /// <summary>The bytes that are logged and sent: the patch or the value. Null for a tombstone.</summary>
    public byte[]? Content => Patch ?? _entry.Value;

    /// <inheritdoc cref="Entry.Key"/>
    public string Key => _entry.Key;

    /// <inheritdoc cref="Entry.Version"/>
    public LogPosition Version => _entry.Version;

    /// <inheritdoc cref="Entry.Format"/>
    public ValueFormat Format => _entry.Format;

    /// <inheritdoc cref="Entry.ExpiresAt"/>
    public DateTimeOffset? ExpiresAt => _entry.ExpiresAt;

    /// <inheritdoc cref="Entry.IsTombstone"/>
    public bool IsTombstone => _entry.IsTombstone;

    /// <summary>The length of the value in bytes; 0 for a tombstone.</summary>
    public int ValueBytes => Patch is null ? _entry.Value?.Length ?? 0 : ValuePatch.LengthOf(Patch);

    /// <summary>The <see cref="Entry.SizeBytes"/> of the whole entry, so that it is the same on each node.</summary>
    public int SizeBytes => Entry.SizeOfKey(Key) + ValueBytes;

    /// <summary>Returns the entry without a patch.</summary>
    public static implicit operator LoggedEntry(Entry entry) => new(entry, patch: null);

    /// <summary>Returns a new entry, with a patch if the value that it replaces is loaded and similar.</summary>
    public static LoggedEntry Replacing(KeyState former, Entry entry)
    {
        // Each master purges some system keys by itself, and others are read from batches.
        bool mayPatch = former.Value is not null && (!SystemKeys.IsSystem(entry.Key) || SystemKeys.IsPage(entry.Key));
        return new(
            entry,
            mayPatch ? ValuePatch.Between(former.Header!.Version.Sequence, former.Value, entry.Value) : null
        );
    }

    /// <summary>Returns an entry that was read with its <see cref="Content"/> as the value.</summary>
    /// <exception cref="InvalidDataException">The patch lacks its header.</exception>
    public static LoggedEntry Read(Entry read, bool isPatch)
    {
        if (!isPatch)
        {
            return read;
        }

        return read.Value is { Length: >= ValuePatch.HeaderBytes } patch
            ? new LoggedEntry(read with { Value = [] }, patch)
            : throw new InvalidDataException("a patch lacks its header");
    }

    /// <summary>
    /// Returns the entry of a key after some of its changes, in log order; null if a patch lacks its base.
    /// </summary>
    /// <exception cref="InvalidDataException">A patch is malformed.</exception>
    public static Entry? Restore(Entry? first, IEnumerable<LoggedEntry> changes) =>
        changes.Aggregate(first, static (former, change) => change.Restore(former));

    /// <summary>Returns the whole entry; null if that needs a base, and the given entry is not the base.</summary>
    /// <exception cref="InvalidDataException">The patch is malformed.</exception>
    public Entry? Restore(Entry? former)
    {
        if (Whole is { } whole)
        {
            return whole;
        }

        return former is { Value: { } value } && former.Version.Sequence == ValuePatch.BaseOf(Patch)
            ? new Entry(Key, ValuePatch.Apply(value, Patch), Format, Version, ExpiresAt)
            : null;
    }
}
