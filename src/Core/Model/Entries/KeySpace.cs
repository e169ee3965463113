namespace Diststore.Core.Model.Entries;

/// <summary>
/// The entries that a run of Redis commands works on: the stored state of its keys, overlaid with the changes that its
/// commands have made so far. Not thread-safe.
/// </summary>
public sealed class KeySpace
{
    // If a run overwrites a value that the same run wrote, the overwritten value never reaches the disk. Such a value
    // costs about a sixteenth of the work of a stored value. So only a sixteenth of its size stays in UsedBytes.
    private const int OverwrittenCostDivisor = 16;

    // The placeholder for the version of a changed key. The key gets its real version at the end of the run.
    private static readonly LogPosition PendingVersion = new(long.MaxValue, long.MaxValue);

    private readonly Dictionary<string, KeyState> _stored;
    private readonly Dictionary<string, KeyState> _changed = new(StringComparer.Ordinal);

    // For each key that the current command has changed: the key's state in _changed before the command, or null if no
    // earlier command of the run had changed the key.
    private readonly Dictionary<string, KeyState?> _undo = new(StringComparer.Ordinal);
    private HashSet<string>? _keysWithCountedValue; // keys whose stored value is already counted in UsedBytes

    internal KeySpace(
        Dictionary<string, KeyState> stored,
        DateTimeOffset now,
        long maxValueBytes,
        bool isRedisQuotaReached = false
    )
    {
        _stored = stored;
        Now = now;
        MaxValueBytes = maxValueBytes;
        IsRedisQuotaReached = isRedisQuotaReached;
    }

    /// <summary>The time on the primary's clock. It is the same for all commands of a run.</summary>
    public DateTimeOffset Now { get; }

    /// <summary>The maximum length of a value, in bytes.</summary>
    public long MaxValueBytes { get; }

    /// <summary>
    /// True if the stored data has reached 90 % of its quota. Redis commands that store more are then refused, because
    /// the last 10 % are reserved for HTTP writes.
    /// </summary>
    public bool IsRedisQuotaReached { get; }

    /// <summary>
    /// A measure of the run's work so far, in bytes: the size of the values that were read, of the changed entries, and
    /// of the commands' working memory. Callers compare it with a limit, such as <see cref="Command.MaxBytes"/>.
    /// </summary>
    public long UsedBytes { get; private set; }

    /// <summary>The state of each key before the run.</summary>
    internal Dictionary<string, KeyState> Stored => _stored;

    /// <summary>The final state of each changed key.</summary>
    internal Dictionary<string, KeyState> Changes => _changed;

    /// <summary>
    /// Returns the entry of a key without its value; <see langword="null"/> if the key does not exist. The key must be
    /// one that the command names.
    /// </summary>
    public EntryHead? Find(string key) => StateOf(key).Live;

    /// <summary>
    /// Returns the version of the last change of a key, which may be a delete; zero if there is none.
    /// </summary>
    public LogPosition VersionOf(string key) => StateOf(key).Head?.Version ?? LogPosition.Zero;

    /// <summary>
    /// Returns the value of one of the command's <see cref="Command.ValueKeys"/>; <see langword="null"/> if the key
    /// does not exist.
    /// </summary>
    public byte[]? ValueOf(string key)
    {
        byte[]? value = StateOf(key).Value;
        if (value is null || _changed.ContainsKey(key))
        {
            return value;
        }

        _keysWithCountedValue ??= [];
        bool isFirstRead = _keysWithCountedValue.Add(key);
        if (isFirstRead)
        {
            UsedBytes += value.Length;
        }

        return value;
    }

    /// <summary>
    /// Returns whether the values that a command needs were loaded. Values are not loaded if their total size is too
    /// large.
    /// </summary>
    public bool HasValuesFor(Command command)
    {
        ArgumentNullException.ThrowIfNull(command);
        foreach (string key in command.ValueKeys)
        {
            KeyState state = StateOf(key);
            if (state.Live is not null && state.Value is null)
            {
                return false;
            }
        }

        return true;
    }

    /// <summary>
    /// Adds the working memory of a command to <see cref="UsedBytes"/>. A batch with many costly commands then ends
    /// sooner, and delays other writes less.
    /// </summary>
    public void AddUsedBytes(long bytes) => UsedBytes += bytes;

    /// <summary>Stores a value, which must not change afterwards.</summary>
    public void Put(string key, byte[] value, string? contentType, DateTimeOffset? expiresAt) =>
        Set(new Entry(key, value, contentType, PendingVersion, expiresAt));

    /// <summary>Deletes a key. Returns whether it existed.</summary>
    public bool Delete(string key)
    {
        bool exists = Find(key) is not null;
        if (exists)
        {
            Set(new Entry(key, Value: null, ContentType: null, PendingVersion));
        }

        return exists;
    }

    /// <summary>
    /// Reverts the changes of the current command, including those of its <see cref="Command.Parts"/>.
    /// </summary>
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

    /// <summary>Begins the next command. <see cref="Undo"/> then keeps the changes of the earlier ones.</summary>
    internal void BeginCommand() => _undo.Clear();

    private KeyState StateOf(string key) => _changed.TryGetValue(key, out KeyState state) ? state : _stored[key];

    private void Set(Entry entry)
    {
        bool wasChanged = _changed.TryGetValue(entry.Key, out KeyState before);
        _undo.TryAdd(entry.Key, wasChanged ? before : null);
        _changed[entry.Key] = KeyState.Of(entry);

        // `before` has a value only if this run wrote it. See OverwrittenCostDivisor.
        int overwrittenBytes = before.Value?.Length ?? 0;
        int refundedBytes = overwrittenBytes - (overwrittenBytes / OverwrittenCostDivisor);
        UsedBytes += entry.SizeBytes - refundedBytes;
    }
}
