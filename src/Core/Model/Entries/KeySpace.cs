namespace Diststore.Core.Model.Entries;

/// <summary>The keys of one run of commands, with the changes of its commands so far. Not thread-safe.</summary>
public sealed class KeySpace
{
    // A value that the same run replaces is never stored. Copying it costs about a sixteenth of that.
    private const int CopyDiscount = 16;

    // The version of a changed key. It gets its real one at the end of the run.
    private static readonly LogPosition Changed = new(long.MaxValue, long.MaxValue);

    private readonly Dictionary<string, KeyState> _stored;
    private readonly Dictionary<string, KeyState> _changed = new(StringComparer.Ordinal);

    // The states before the current command.
    private readonly Dictionary<string, KeyState?> _undo = new(StringComparer.Ordinal);
    private HashSet<string>? _read; // keys whose stored value is counted

    internal KeySpace(
        Dictionary<string, KeyState> stored,
        DateTimeOffset now,
        long maxValueBytes,
        bool isNearlyFull = false
    ) => (_stored, Now, MaxValueBytes, IsNearlyFull) = (stored, now, maxValueBytes, isNearlyFull);

    /// <summary>The primary's clock. It stands still during a run.</summary>
    public DateTimeOffset Now { get; }

    /// <summary>The maximum length of a value, in bytes.</summary>
    public long MaxValueBytes { get; }

    /// <summary>
    /// Whether the stored data has reached 90 % of its quota. The rest is for writes that are no commands.
    /// </summary>
    public bool IsNearlyFull { get; }

    /// <summary>The bytes of the values that were read, of the changed entries, and of the work on them.</summary>
    public long UsedBytes { get; private set; }

    /// <summary>The state of each key before the run.</summary>
    internal Dictionary<string, KeyState> Stored => _stored;

    /// <summary>The final state of each changed key.</summary>
    internal Dictionary<string, KeyState> Changes => _changed;

    /// <summary>Returns the head of a key of the command; <see langword="null"/> if it does not exist.</summary>
    public EntryHead? Find(string key) => StateOf(key).Live;

    /// <summary>
    /// Returns the version of the last change of a key, which may be a delete; zero if there is none.
    /// </summary>
    public LogPosition VersionOf(string key) => StateOf(key).Head?.Version ?? LogPosition.Zero;

    /// <summary>
    /// Returns the value of one of the command's <see cref="Command.ValueKeys"/>; <see langword="null"/> if it does not
    /// exist.
    /// </summary>
    public byte[]? ValueOf(string key)
    {
        byte[]? value = StateOf(key).Value;
        UsedBytes += value is not null && !_changed.ContainsKey(key) && (_read ??= []).Add(key) ? value.Length : 0;
        return value;
    }

    /// <summary>
    /// Returns whether the values that a command needs were loaded. They are not if they are too long together.
    /// </summary>
    public bool HasValuesFor(Command command)
    {
        ArgumentNullException.ThrowIfNull(command);
        return command.ValueKeys.All(key => StateOf(key) is not { Live: not null, Value: null });
    }

    /// <summary>
    /// Counts the working memory of a command, in bytes, so that many such commands do not hold up a batch.
    /// </summary>
    public void Spend(long bytes) => UsedBytes += bytes;

    /// <summary>Stores a value, which must not change afterwards.</summary>
    public void Put(string key, byte[] value, string? contentType, DateTimeOffset? expiresAt) =>
        Set(new Entry(key, value, contentType, Changed, expiresAt));

    /// <summary>Deletes a key. Returns whether it existed.</summary>
    public bool Delete(string key)
    {
        bool exists = Find(key) is not null;
        if (exists)
        {
            Set(new Entry(key, null, null, Changed));
        }

        return exists;
    }

    /// <summary>Takes back the changes of the current command, with all its parts.</summary>
    public void Undo()
    {
        foreach ((string key, KeyState? before) in _undo)
        {
            _changed.Remove(key);
            if (before is { } state)
            {
                _changed[key] = state;
            }
        }

        _undo.Clear();
    }

    /// <summary>Begins the next command.</summary>
    internal void Begin() => _undo.Clear();

    private KeyState StateOf(string key) => _changed.TryGetValue(key, out KeyState state) ? state : _stored[key];

    private void Set(Entry entry)
    {
        _undo.TryAdd(entry.Key, _changed.TryGetValue(entry.Key, out KeyState before) ? before : null);
        int replaced = before.Value?.Length ?? 0;
        _changed[entry.Key] = KeyState.Of(entry);
        UsedBytes += entry.SizeBytes - (replaced - (replaced / CopyDiscount));
    }
}
