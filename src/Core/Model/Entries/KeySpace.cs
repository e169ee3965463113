using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;

namespace Diststore.Core.Model.Entries;

/// <summary>
/// The entries that the Redis commands of a batch work on: the stored entries, overlaid with the changes so far. An
/// entry that was not read ahead is read on demand. Only one batch is under way, so the store stands still meanwhile.
/// Methods throw <see cref="WorkLimitException"/> if the current command exceeds a limit, and
/// <see cref="StoreFailedException"/> if the store cannot be read. Not thread-safe.
/// </summary>
public sealed class KeySpace
{
    /// <summary>The bytes that one command, script or transaction may read from the store.</summary>
    public const int MaxReadBytes = 32 << 20;

    /// <summary>The bytes of the entries and messages that one command, script or transaction may leave.</summary>
    public const int MaxWrittenBytes = 16 << 20;

    /// <summary>The time that one command or transaction may take, see <see cref="CommandClock"/>.</summary>
    public static readonly TimeSpan MaxTime = TimeSpan.FromSeconds(1);

    // Copying a value in memory costs about a sixteenth of reading or writing it.
    private const int CopyCostDivisor = 16;

    // The placeholder for the version of a changed key. The key gets its real version at the end of the batch.
    private static readonly LogPosition PendingVersion = new(long.MaxValue, long.MaxValue);

    private readonly Dictionary<string, KeyState> _stored;
    private readonly Dictionary<string, Change> _changed = [];
    private readonly List<string> _newTrees = [];
    private readonly List<Message> _messages = [];

    // The steps that have begun, the outermost first. Only the first _stepCount are open; the others wait for reuse.
    private readonly List<Step> _steps = [];
    private int _stepCount;
    private int _commandNumber;
    private int _idCount;
    private long _readBytes; // by the current command
    private long _writtenBytes; // by the current command

    internal KeySpace(Dictionary<string, KeyState> stored, DateTimeOffset now, TimeProvider time, Random random)
    {
        _stored = stored;
        Now = now;
        Clock = new CommandClock(time);
        Clock.Restart();
        Random = random;
    }

    /// <summary>The time on the primary's clock. It is the same for all commands of a batch.</summary>
    public DateTimeOffset Now { get; }

    /// <summary>Measures the time of the current command.</summary>
    public CommandClock Clock { get; }

    /// <summary>The source of chance, for commands that are not <see cref="CommandWork.Light"/>.</summary>
    public Random Random { get; }

    /// <summary>The maximum length of a string, in bytes.</summary>
    public long MaxValueBytes { get; internal set; } = Command.MaxBytes;

    /// <summary>
    /// True if the stored data has reached 90 % of its quota. Redis commands that store more are then refused, because
    /// the last 10 % are reserved for HTTP writes.
    /// </summary>
    public bool IsRedisQuotaReached { get; internal init; }

    /// <summary>A measure of the batch's work so far: the bytes that its commands have read and written.</summary>
    public long UsedBytes { get; private set; }

    /// <summary>The number of changes and messages of the batch so far. If it rises, a command has written.</summary>
    public int WriteCount { get; private set; }

    /// <summary>
    /// True if the current command has removed elements. Its reply is then their only copy, and must not be lost.
    /// </summary>
    public bool HasRemovedElements { get; set; }

    /// <summary>The objects that the evaluator has parsed from values, by key. They live as long as the batch.</summary>
    public Dictionary<string, object> Parsed => field ??= [];

    /// <summary>The store; null if all entries that the commands need were read ahead.</summary>
    internal IStore? Store { get; init; }

    /// <summary>The position of the batch's first entry. No other batch has it, so it makes ids unique.</summary>
    internal LogPosition FirstPosition { get; init; }

    /// <summary>The final entry of each changed key, without its version.</summary>
    internal IEnumerable<Entry> Changes => _changed.Values.Select(static change => change.Entry);

    /// <summary>The ids of the trees that commands have created.</summary>
    internal IReadOnlyList<string> NewTrees => _newTrees;

    /// <summary>The messages to publish after the commit.</summary>
    internal IReadOnlyList<Message> Messages => _messages;

    /// <summary>Receives each key that is changed, except for internal rows; null to collect none.</summary>
    internal HashSet<string>? ChangedKeys { get; set; }

    /// <summary>Returns the entry of a key without its value; null if the key does not exist.</summary>
    public EntryHead? Find(string key) => StateOf(key).Live;

    /// <summary>Returns the version of the last change of a key, which may be a delete; zero without one.</summary>
    public LogPosition VersionOf(string key) => StateOf(key).Head?.Version ?? LogPosition.Zero;

    /// <summary>Returns the value of a key; null if the key does not exist.</summary>
    public byte[]? ValueOf(string key)
    {
        CheckTime();
        KeyState state = StateOf(key);
        if (state.Live is not null && state.Value is null)
        {
            state = Load(key);
        }

        UsedBytes += (state.Value?.Length ?? 0) / CopyCostDivisor;
        return state.Value;
    }

    /// <summary>Returns the next existing keys with a prefix, in order, including the changes of the batch.</summary>
    /// <param name="prefix">The prefix. Internal rows are listed only under an internal prefix.</param>
    /// <param name="after">The key after which the page begins; null for the first page.</param>
    /// <param name="maxKeys">The limit for the stored keys of the page.</param>
    public HeadPage Scan(string prefix, string? after, int maxKeys)
    {
        CheckTime();
        var scan = new HeadScan(prefix, after, maxKeys, Command.MaxBytes);
        HeadPage page = Clock.WaitForDisk(() => Store!.ScanHeads(scan));
        foreach (EntryHead head in page.Heads)
        {
            _stored.TryAdd(head.Key, new KeyState(head, Value: null));
            AddReadBytes(head.SizeBytes);
        }

        // The time of a scan does not count, so its tombstones must. Otherwise a script could scan them for minutes.
        int tombstones = page.ScannedRows - page.Heads.Length;
        AddReadBytes(tombstones * Entry.OverheadBytes);

        var keys = new SortedSet<string>(_stored.Keys.Concat(_changed.Keys).Where(IsInPage), KeyOrder.Instance);
        return page with { Heads = [.. keys.Select(Find).OfType<EntryHead>()] };

        bool IsInPage(string key) =>
            key.StartsWith(prefix, StringComparison.Ordinal)
            && InternalKeys.IsInternal(key) == InternalKeys.IsInternal(prefix)
            && (after is null || KeyOrder.Instance.Compare(key, after) > 0)
            && (page.Next is null || KeyOrder.Instance.Compare(key, page.Next) <= 0);
    }

    /// <summary>Stores a value, which must not change afterwards.</summary>
    public void Put(string key, byte[] value, string? contentType = null, DateTimeOffset? expiresAt = null) =>
        Set(new Entry(key, value, contentType, PendingVersion, expiresAt));

    /// <summary>Deletes a key. Returns whether it existed.</summary>
    public bool Delete(string key)
    {
        bool exists = Find(key) is not null;
        if (exists)
        {
            DeleteExisting(key);
        }

        return exists;
    }

    /// <summary>Deletes a key that is known to exist, without reading it.</summary>
    public void DeleteExisting(string key) => Set(TombstoneOf(key));

    /// <summary>Returns an id that was never used in this cluster.</summary>
    public string NewId()
    {
        _idCount++;
        return $"{FirstPosition.Epoch:x}.{FirstPosition.Sequence:x}.{_idCount:x}";
    }

    /// <summary>
    /// Returns the id for a new tree. If no root has it at the end of the batch, the tree is dropped.
    /// </summary>
    public string NewTreeId()
    {
        _newTrees.Add(NewId());
        return _newTrees[^1];
    }

    /// <summary>Publishes a message after the batch is committed.</summary>
    public void Publish(Message message)
    {
        ArgumentNullException.ThrowIfNull(message);
        _messages.Add(message);
        UsedBytes += message.SizeBytes;
        AddWrite(message.SizeBytes);
    }

    /// <summary>Throws if the command has used up its time. Each loop that can take long must call this.</summary>
    public void CheckTime()
    {
        if (Clock.Read() > MaxTime)
        {
            throw new WorkLimitException($"it takes more than {MaxTime.TotalSeconds} s");
        }
    }

    /// <summary>Begins a step: a command, a part of a transaction, or a call of a script. Steps nest.</summary>
    public void BeginStep()
    {
        if (_stepCount == _steps.Count)
        {
            _steps.Add(new Step());
        }

        Step step = _steps[_stepCount];
        _stepCount++;
        step.Former.Clear();
        step.Counts = new Counts(WriteCount, _writtenBytes, _newTrees.Count, _messages.Count, HasRemovedElements);
    }

    /// <summary>Ends the innermost step. Its changes stay, unless an outer step is undone.</summary>
    public void EndStep()
    {
        _stepCount--;
        if (_stepCount > 0)
        {
            foreach ((string key, Change? former) in _steps[_stepCount].Former)
            {
                _steps[_stepCount - 1].Former.TryAdd(key, former);
            }
        }
    }

    /// <summary>Ends the innermost step, and reverts its changes and messages.</summary>
    public void UndoStep()
    {
        _stepCount--;
        Step step = _steps[_stepCount];
        foreach ((string key, Change? former) in step.Former)
        {
            _changed.Remove(key);
            if (former is { } change)
            {
                _changed[key] = change;
            }
        }

        Counts counts = step.Counts;
        WriteCount = counts.Writes;
        _writtenBytes = counts.WrittenBytes;
        _newTrees.RemoveRange(counts.Trees, _newTrees.Count - counts.Trees);
        _messages.RemoveRange(counts.Messages, _messages.Count - counts.Messages);
        HasRemovedElements = counts.HasRemovedElements;
    }

    /// <summary>Begins the next command, which has limits of its own.</summary>
    internal void BeginCommand()
    {
        _commandNumber++;
        _readBytes = 0;
        _writtenBytes = 0;
        HasRemovedElements = false;
        Clock.Restart();
    }

    private static Entry TombstoneOf(string key) => new(key, Value: null, ContentType: null, PendingVersion);

    private KeyState StateOf(string key)
    {
        if (_changed.TryGetValue(key, out Change change))
        {
            return KeyState.Of(change.Entry);
        }

        if (!_stored.TryGetValue(key, out KeyState state))
        {
            state = Load(key);
        }

        // A due row stays until its work is done.
        if (state.Live?.HasExpired(Now) != true || InternalKeys.IsInternal(key))
        {
            return state;
        }

        // No step undoes this tombstone. A later primary with a slower clock would otherwise see the key as live.
        _changed[key] = new Change(TombstoneOf(key), CommandNumber: -1);
        return StateOf(key);
    }

    private KeyState Load(string key)
    {
        Entry? entry = Clock.WaitForDisk(() => Store!.Read(key));
        KeyState state = entry is null ? default : KeyState.Of(entry);
        _stored[key] = state;
        AddReadBytes(entry?.SizeBytes ?? Entry.OverheadBytes);
        return state;
    }

    private void Set(Entry entry)
    {
        if (!InternalKeys.IsInternal(entry.Key))
        {
            // The batch must know the entry that is replaced, because that may be the root of a tree.
            if (!_stored.ContainsKey(entry.Key))
            {
                Load(entry.Key);
            }

            ChangedKeys?.Add(entry.Key);
        }

        bool wasChanged = _changed.TryGetValue(entry.Key, out Change former);
        _steps[_stepCount - 1].Former.TryAdd(entry.Key, wasChanged ? former : null);
        _changed[entry.Key] = new Change(entry, _commandNumber);

        // An entry that is overwritten within the batch never reaches the disk.
        int overwrittenBytes = wasChanged ? former.Entry.SizeBytes : 0;
        UsedBytes += entry.SizeBytes - overwrittenBytes + (overwrittenBytes / CopyCostDivisor);
        bool isOwnChange = wasChanged && former.CommandNumber == _commandNumber;
        AddWrite(isOwnChange ? entry.SizeBytes - overwrittenBytes : entry.SizeBytes);
    }

    // The limits always leave room for two values of the largest size that the operator allows.
    private void AddReadBytes(int bytes)
    {
        UsedBytes += bytes;
        _readBytes += bytes;
        if (_readBytes > Math.Max(MaxReadBytes, 2 * MaxValueBytes))
        {
            throw new WorkLimitException($"it reads more than {MaxReadBytes >> 20} MiB");
        }
    }

    private void AddWrite(int bytes)
    {
        WriteCount++;
        _writtenBytes += bytes;
        if (_writtenBytes > Math.Max(MaxWrittenBytes, 2 * MaxValueBytes))
        {
            throw new WorkLimitException($"it writes more than {MaxWrittenBytes >> 20} MiB");
        }
    }

    private readonly record struct Change(Entry Entry, int CommandNumber);

    private readonly record struct Counts(
        int Writes,
        long WrittenBytes,
        int Trees,
        int Messages,
        bool HasRemovedElements
    );

    // All that is needed to undo a step.
    private sealed class Step
    {
        // For each key that the step has changed: its change before the step, or null if it had none.
        public Dictionary<string, Change?> Former { get; } = [];

        public Counts Counts { get; set; }
    }
}
