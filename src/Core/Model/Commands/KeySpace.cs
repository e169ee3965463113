using System.Diagnostics.CodeAnalysis;
using System.Text;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;

namespace Diststore.Core.Model.Commands;

/// <summary>
/// The entries that a batch or a query works on: one state of the store, overlaid with the changes so far. An entry
/// that was not read ahead is read on demand, and an expired one gets a tombstone. Methods throw
/// <see cref="WorkLimitException"/> or <see cref="TooCostlyException"/> if the current command exceeds a limit, and
/// <see cref="StoreFailedException"/> if the store cannot be read. Not thread-safe.
/// </summary>
public sealed class KeySpace
{
    /// <summary>The <see cref="Work"/> up to which a query is cheap: about a quarter of a millisecond.</summary>
    public const int CheapWork = 256 << 10;

    /// <summary>
    /// The <see cref="Work"/> of a look-up in memory, besides that for the bytes of its key and value.
    /// </summary>
    public const int LookupWork = 512;

    /// <summary>
    /// The size in bytes at which a batch stops collecting keyspace events. It exceeds the backlog's limit for events,
    /// so the primary drops all events of such a batch, and reports them as lost.
    /// </summary>
    internal const int MaxEventBytes = 8 << 20;

    // The writer of a tombstone for an expired key. A token's name never begins like this.
    private const string Expiry = "#expiry";

    private const int WorkBetweenClockReadings = 16 << 10;

    // Copying a value in memory costs about a sixteenth of reading or writing it.
    private const int CopyCostDivisor = 16;

    // The placeholder for the version of a changed key. The key gets its real version at the end of the batch.
    private static readonly LogPosition PendingVersion = new(long.MaxValue, long.MaxValue);

    private readonly Dictionary<string, Change> _changed = [];

    private readonly int _seed;

    // The savepoints, the outermost first. Only the first _savepointCount are open; the others wait for reuse.
    private readonly List<Savepoint> _savepoints = [];

    // The keys of Stored and _changed. Null until the first scan, because no other method needs their order.
    private SortedSet<string>? _sortedKeys;

    private PrivateValues? _privateValues; // null until the first Overwrite
    private int _savepointCount;
    private int _commandNumber;
    private string? _writer; // of the current command
    private int _idCount;
    private long _workAtClockReading;
    private long _readBytes; // by the current command
    private long _writtenBytes; // by the current command
    private int _eventBytes; // of Events
    private int _changedBeforeCommand; // entries

    /// <summary>Creates the keys of a batch, from the <paramref name="stored"/> states that were read ahead.</summary>
    public KeySpace(Dictionary<string, KeyState> stored, DateTimeOffset now, TimeProvider time, int seed)
    {
        Stored = stored;
        Now = now;
        Clock = new CommandClock(time);
        Clock.Restart();
        _seed = seed;
    }

    /// <summary>The time on the primary's clock. It is the same for all commands of a batch.</summary>
    public DateTimeOffset Now { get; }

    /// <summary>Measures the time of the current command.</summary>
    public CommandClock Clock { get; }

    /// <summary>The random number generator, for commands that are not <see cref="CostClass.Light"/>.</summary>
    public Random Random => field ??= new Random(_seed); // seeding costs more than most commands

    /// <summary>The limits of each command.</summary>
    public CommandLimits Limits { get; internal init; } = CommandLimits.Normal;

    /// <summary>The maximum length of a string, in bytes.</summary>
    public long MaxValueBytes { get; set; } = Command.MaxBytes;

    /// <summary>The maximum length of the reply to a script's call, in bytes.</summary>
    public long MaxCallReplyBytes => Math.Max(Limits.WrittenBytes, 2 * MaxValueBytes);

    /// <summary>The maximum length of a command's reply, in bytes.</summary>
    public long MaxReplyBytes => MayRunAsLarge ? CommandRequest.MaxUnchunkedBytes : MaxCallReplyBytes;

    /// <summary>
    /// True if a command that exceeds a limit can run again as a large command. A write with a long reply then must,
    /// because only a large command gets its reply in chunks and has the time for that.
    /// </summary>
    public bool MayRunAsLarge { get; internal init; }

    /// <summary>The limit that keeps the stored data from growing: the quota, or the reserve of a disk.</summary>
    public WriteRefusal GrowthRefusal { get; internal init; }

    /// <summary>The room on the disks of the masters.</summary>
    public DiskRoom Room { get; internal init; } = DiskRoom.Unlimited;

    /// <summary>True while the current command has written no more than <see cref="DiskRoom.Bytes"/>.</summary>
    public bool FitsOnDisk => _writtenBytes <= Room.Bytes;

    /// <summary>
    /// The bytes of the keys and values that the batch stores so far, with the replies in its records.
    /// </summary>
    public long StoredBytes { get; private set; }

    /// <summary>True if writes that store more must be refused.</summary>
    public bool IsStoreFull => GrowthRefusal != WriteRefusal.None;

    /// <summary>True for the keys of a batch, and false for those of a query.</summary>
    public bool IsForBatch => FirstPosition != default;

    /// <summary>
    /// The work of all commands so far. The unit is a byte that a simple loop handles, about a nanosecond.
    /// </summary>
    public long Work { get; private set; }

    /// <summary>A measure of the batch's work so far: the bytes that its commands have read and written.</summary>
    public long UsedBytes { get; private set; }

    /// <summary>The number of changes, messages and events of the batch. If it rises, a command has written.</summary>
    public int WriteCount { get; private set; }

    /// <summary>The <see cref="CommandResult.Hits"/> of the current command.</summary>
    public int Hits { get; set; }

    /// <summary>The <see cref="CommandResult.Misses"/> of the current command.</summary>
    public int Misses { get; set; }

    /// <summary>The objects that the engine has parsed from values, by key. They live as long as the batch.</summary>
    public Dictionary<string, object> Parsed => field ??= [];

    /// <summary>The keys that have a history.</summary>
    internal PrefixSet HistoryKeys { get; init; }

    /// <summary>The flushes whose keys count as deleted, although the store still has some.</summary>
    public PendingFlushes Flushes
    {
        get => field ??= Store?.Flushes ?? PendingFlushes.None;
        internal set;
    }

    /// <summary>See <see cref="ClusterClock.Doubt"/>. Meanwhile no key gets a new expiry time.</summary>
    internal string? TimeDoubt { get; init; }

    /// <summary>The store; null if all entries that are needed were read ahead.</summary>
    internal IKeyReader? Store { get; set; }

    /// <summary>The state of each key that was read, without the changes that have no version yet.</summary>
    internal Dictionary<string, KeyState> Stored { get; }

    /// <summary>The <see cref="Work"/> above which the current command is too costly.</summary>
    public long MaxWork { get; set; } = long.MaxValue;

    /// <summary>
    /// The time limit for each command of a query; null in a batch. If it is below that of <see cref="Limits"/>, a
    /// command that exceeds it gets a <see cref="TooCostlyException"/>, and runs again with more time.
    /// </summary>
    public TimeSpan? QueryTimeLimit { get; internal init; }

    /// <summary>The position of the batch's first entry. No other batch has it, so it makes ids unique.</summary>
    internal LogPosition FirstPosition { get; init; }

    /// <summary>The timeline of the versions.</summary>
    internal Guid Timeline { get; init; }

    /// <summary>The keys whose changes have no version yet.</summary>
    internal IEnumerable<string> PendingKeys => _changed.Keys;

    /// <summary>The ids of the trees that commands have created.</summary>
    internal List<string> NewTrees { get; } = [];

    /// <summary>True if the subscribers lag so far behind that a PUBLISH must wait.</summary>
    internal bool IsBacklogFull { get; init; }

    /// <summary>The messages to publish after the commit.</summary>
    internal List<Message> Messages { get; } = [];

    /// <summary>Selects the keyspace events that are collected.</summary>
    internal KeyEventMask EventFlags { get; set; }

    /// <summary>The keyspace events to publish after the commit.</summary>
    internal List<Message> Events { get; } = [];

    /// <summary>The keys that have got a tombstone because they had expired.</summary>
    internal List<string> ExpiredKeys { get; } = [];

    /// <summary>Receives each key that is changed, except for system keys; null to collect none.</summary>
    internal HashSet<string>? ChangedKeys { get; set; }

    /// <summary>Receives the keys of each command that cannot write; null to collect none.</summary>
    internal HashSet<string>? QueriedKeys { get; set; }

    /// <summary>The subscriptions of each process. If set to null, a query that needs them is too costly.</summary>
    [AllowNull]
    internal IReadOnlyList<Subscriptions> Subscriptions
    {
        get => field ?? throw new TooCostlyException();
        init;
    } = [];

    /// <summary>True while a savepoint is open. The first change that gets its version closes all of them.</summary>
    internal bool CanRollBack => _savepointCount > 0;

    /// <summary>True while a command of a transaction or of a script runs.</summary>
    internal bool IsNested => _savepointCount > 1;

    /// <summary>Returns the entry of a key without its value; null if the key does not exist.</summary>
    public EntryHeader? Find(string key)
    {
        CountWork(key.Length);
        return StateOf(key).Live;
    }

    /// <summary>Returns the version of the last change of a key, which may be a delete; zero without one.</summary>
    public LogPosition VersionOf(string key)
    {
        CountWork(key.Length);
        return StateOf(key).Header?.Version ?? LogPosition.Zero;
    }

    /// <summary>Returns the value of a key; null if the key does not exist.</summary>
    public byte[]? ValueOf(string key)
    {
        byte[]? value = StateOf(key, needsValue: true).Value;
        int bytes = value?.Length ?? 0;
        if (value is not null)
        {
            _privateValues?.Share(value);
        }

        UsedBytes += bytes / CopyCostDivisor;
        CountWork(LookupWork + bytes);
        return value;
    }

    /// <summary>
    /// Returns a part of the value of a key, as far as the value reaches. Only that part counts as work. It is valid
    /// until the next change.
    /// </summary>
    public ReadOnlySpan<byte> PartOf(string key, long offset, int length)
    {
        ReadOnlySpan<byte> value = StateOf(key, needsValue: true).Value;
        ReadOnlySpan<byte> rest = value[(int)Math.Min(offset, value.Length)..];
        ReadOnlySpan<byte> part = rest[..Math.Min(length, rest.Length)];
        UsedBytes += part.Length / CopyCostDivisor;
        CountWork(LookupWork + part.Length);
        return part;
    }

    /// <summary>Returns the next existing keys with a prefix, in order, including the changes of the batch.</summary>
    /// <param name="prefix">The prefix. System keys are listed only under one of their own prefixes.</param>
    /// <param name="after">The key after which the page begins; null for the first page.</param>
    /// <param name="maxKeys">The maximum number of keys from the store. The batch can add more.</param>
    /// <param name="includesExpired">True to list the expired and the flushed keys of the store too.</param>
    public HeaderPage Scan(string prefix, string? after, int maxKeys, bool includesExpired = false)
    {
        CountWork(CheapWork + 1); // a scan can wait for the disk, so it is never cheap
        DateTimeOffset? notExpiredAt = includesExpired || SystemKeys.IsSystem(prefix) ? null : Now;

        // The keys of a page may all get tombstones, and those must not take more than the pause after them pays for.
        int maxBytes = (int)Math.Min(Command.MaxBytes, Room.BatchBytes);
        var scan = new HeaderScan(prefix, after, maxKeys, maxBytes, notExpiredAt);
        HeaderPage page = Clock.WaitForDisk(() => Store!.ScanHeaders(scan), isCounted: true);
        page = includesExpired ? page : Flushes.Hide(page);
        HashSet<string> known = [.. KnownKeysFrom(prefix, after).TakeWhile(IsBeforeEnd).Where(IsAfterStart)];
        if (known.Count == 0)
        {
            return page;
        }

        IEnumerable<EntryHeader> headers = page
            .Headers.Where(header => !known.Contains(header.Key))
            .Concat(known.Select(Find).OfType<EntryHeader>());
        return page with { Headers = [.. headers.OrderBy(static header => header.Key, KeyOrder.Instance)] };

        bool IsBeforeEnd(string key) =>
            key.StartsWith(prefix, StringComparison.Ordinal)
            && (page.Next is null || KeyOrder.Instance.Compare(key, page.Next) <= 0);

        bool IsAfterStart(string key) => key != after && SystemKeys.IsSystem(key) == SystemKeys.IsSystem(prefix);
    }

    /// <summary>Returns the keys of <see cref="IKeyReader.ReadLongest"/>, without the changes of the batch.</summary>
    public List<string> FindLongest(byte type, string prefix, int limit)
    {
        CountWork(CheapWork + 1); // the index can wait for the disk
        return Clock.WaitForDisk(() => Store!.ReadLongest(type, prefix, limit), isCounted: true);
    }

    /// <summary>
    /// Returns the number of keys in a database, including the changes of the batch. It is too high if the
    /// <see cref="Flushes"/> include the database.
    /// </summary>
    public long CountKeys(int database)
    {
        long count = CountStoredKeys(database);
        CountWork(LookupWork * Stored.Count);
        foreach (
            string key in Stored.Keys.Where(key => !SystemKeys.IsSystem(key) && DatabasePrefixes.Of(key) == database)
        )
        {
            count += StateOf(key).Live is null ? 0 : 1;
            count -= Clock.WaitForDisk(() => Store!.Read(key, needsValue: false), isCounted: true).Live is null ? 0 : 1;
        }

        return count;
    }

    /// <summary>
    /// Returns the number of a database's keys in the store, without the changes that it still lacks.
    /// </summary>
    public long CountStoredKeys(int database) => Store!.KeyCounts.KeysOf(database);

    /// <summary>Stores a value, which must not change afterwards.</summary>
    public void Put(string key, byte[] value, ValueFormat format = default, DateTimeOffset? expiresAt = null) =>
        Set(
            new KeyState(
                new EntryHeader(key, PendingVersion, IsTombstone: false, value.Length, format, expiresAt),
                value
            )
        );

    /// <summary>
    /// Replaces a part of a value, and keeps its format and its expiry. Zeros extend a value that is too short or
    /// missing. Short changes that follow each other copy the value only once.
    /// </summary>
    public void Overwrite(string key, int offset, ReadOnlySpan<byte> bytes)
    {
        KeyState state = StateOf(key, needsValue: true);
        byte[] value = state.Value ?? [];
        _privateValues ??= new PrivateValues();
        if (_changed.GetValueOrDefault(key).Writer == _writer && _privateValues.TryOverwrite(value, offset, bytes))
        {
            ChangedKeys?.Add(key);
            AddWrite(PrivateValues.ChangeOverheadBytes + bytes.Length);
            return;
        }

        byte[] copy = new byte[Math.Max(value.Length, offset + bytes.Length)];
        CountWork(copy.Length);
        value.CopyTo(copy, 0);
        bytes.CopyTo(copy.AsSpan(offset));
        Put(key, copy, state.Live?.Format ?? default, state.Live?.ExpiresAt);
        _privateValues.Add(copy);
    }

    /// <summary>Changes the expiry of a key that exists. Its value can still change in place.</summary>
    public void SetExpiry(string key, DateTimeOffset? expiresAt)
    {
        KeyState state = StateOf(key, needsValue: true);
        CountWork(LookupWork);
        Put(key, state.Value!, state.Live!.Format, expiresAt);
    }

    /// <summary>Stores a deferred task, which is due after a delay. Replaces a task of the same kind and id.</summary>
    public void Defer(DeferredTask task, TimeSpan delay = default) =>
        Put(SystemKeys.OfTask(task.Kind, task.Id), task.State, expiresAt: Now + delay);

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

    /// <summary>Deletes a key, and emits <c>del</c> if it existed. Returns whether it existed.</summary>
    public bool DeleteAndNotify(string key)
    {
        bool existed = Delete(key);
        if (existed)
        {
            Notify(KeyEventMask.Generic, "del", key);
        }

        return existed;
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
    /// Returns the id for a new tree. If no entry refers to it at the end of the batch, the tree is dropped.
    /// </summary>
    public string NewTreeId()
    {
        NewTrees.Add(NewId());
        return NewTrees[^1];
    }

    /// <summary>Publishes a message after the batch is committed.</summary>
    public void Publish(Message message)
    {
        Messages.Add(message);
        UsedBytes += message.SizeBytes;
        AddWrite(message.SizeBytes);
    }

    /// <summary>
    /// Emits a keyspace event after the batch is committed, if its class is turned on. It counts against no limit.
    /// <paramref name="name"/> is a name such as <c>del</c>, and <paramref name="key"/> the stored key.
    /// </summary>
    public void Notify(KeyEventMask eventClass, string name, string key)
    {
        KeyEventMask channels = EventFlags & KeyEventMask.Channels;
        bool hasRoom = _eventBytes < MaxEventBytes;
        if (channels != KeyEventMask.None && EventFlags.HasFlag(eventClass) && hasRoom && !SystemKeys.IsSystem(key))
        {
            StateOf(key); // if a command replaces an expired key without reading it, "expired" must come first
            Events.Add(
                new Message(Encoding.UTF8.GetBytes(key), Encoding.UTF8.GetBytes(name), Event: channels | eventClass)
            );
            _eventBytes += Events[^1].SizeBytes;

            // Otherwise a command that changes nothing, such as LTRIM 0 -1, would have no batch to commit its event.
            WriteCount += eventClass == KeyEventMask.Expired ? 0 : 1;
        }
    }

    /// <summary>Stores the cluster's flags for keyspace events. No rollback may follow.</summary>
    public void SetEventFlags(KeyEventMask flags)
    {
        Put(SystemKeys.EventFlags, IntegerValue.Format((long)flags));
        EventFlags = flags;
    }

    /// <summary>
    /// Adds to <see cref="Work"/>, and throws if the command has used up its work or its time. Each loop that can take
    /// long must call this.
    /// </summary>
    public void CountWork(long work)
    {
        Work += work;
        if (Work > MaxWork)
        {
            throw new TooCostlyException();
        }

        if (Work - _workAtClockReading < WorkBetweenClockReadings)
        {
            return;
        }

        _workAtClockReading = Work;
        TimeSpan limit = QueryTimeLimit ?? Limits.Time;
        if (Clock.Read() > limit)
        {
            throw limit < Limits.Time
                ? new TooCostlyException()
                : new WorkLimitException($"it takes more than {limit.TotalSeconds} s", LimitKind.Time);
        }
    }

    /// <summary>
    /// Sets a savepoint for a command, a command within a transaction, or a command that a script calls. Savepoints
    /// nest.
    /// </summary>
    public void SetSavepoint()
    {
        if (_savepointCount == _savepoints.Count)
        {
            _savepoints.Add(new Savepoint());
        }

        Savepoint savepoint = _savepoints[_savepointCount];
        _savepointCount++;
        savepoint.PreviousChanges.Clear();
        savepoint.Counters = new Counters(
            WriteCount,
            _writtenBytes,
            StoredBytes,
            NewTrees.Count,
            Messages.Count,
            Events.Count,
            _eventBytes,
            ExpiredKeys.Count,
            _privateValues?.ChangeCount ?? 0
        );
    }

    /// <summary>Removes the innermost savepoint. Its changes stay, unless an outer one is rolled back.</summary>
    public void ReleaseSavepoint()
    {
        _savepointCount--;
        if (_savepointCount > 0)
        {
            foreach ((string key, Change? former) in _savepoints[_savepointCount].PreviousChanges)
            {
                _savepoints[_savepointCount - 1].PreviousChanges.TryAdd(key, former);
            }
        }
    }

    /// <summary>Removes the innermost savepoint, and reverts the changes and messages since.</summary>
    public void RollBack()
    {
        Revert();
        _savepointCount--;
    }

    /// <summary>Reverts the changes and messages since the innermost savepoint, which stays open.</summary>
    public void Revert()
    {
        Savepoint savepoint = _savepoints[_savepointCount - 1];
        foreach ((string key, Change? former) in savepoint.PreviousChanges)
        {
            _changed.Remove(key);
            if (former is { } change)
            {
                _changed[key] = change;
            }
        }

        savepoint.PreviousChanges.Clear();
        Counters counters = savepoint.Counters;
        _privateValues?.RollBack(counters.ChangesInPlace);
        WriteCount = counters.Writes;
        _writtenBytes = counters.WrittenBytes;
        StoredBytes = counters.StoredBytes;
        NewTrees.RemoveRange(counters.Trees, NewTrees.Count - counters.Trees);
        Messages.RemoveRange(counters.Messages, Messages.Count - counters.Messages);

        // Expired keys keep their tombstones, and so their events.
        Events.RemoveRange(counters.Events, Events.Count - counters.Events);
        _eventBytes = counters.EventBytes;
        for (int i = counters.ExpiredKeys; i < ExpiredKeys.Count; i++)
        {
            Notify(KeyEventMask.Expired, "expired", ExpiredKeys[i]);
        }
    }

    /// <summary>Throws unless the <see cref="Room"/> allows what a command has changed since its savepoint.</summary>
    /// <param name="command">The command.</param>
    /// <param name="replyBytes">The length of its reply, which the idempotency record stores.</param>
    internal void RequireRoom(Command command, int replyBytes)
    {
        Savepoint savepoint = _savepoints[0];
        if (savepoint.PreviousChanges.Count == 0)
        {
            return;
        }

        StoredBytes += replyBytes;
        if (!Room.IsAmpleFor(StoredBytes))
        {
            long before = savepoint.Counters.StoredBytes;
            long[] growths = [.. savepoint.PreviousChanges.Select(GrowthOf)];
            long freed = -growths.Where(static growth => growth < 0).Sum();
            Room.Require(command, before, StoredBytes - before, growths.Sum(), freed);
        }
    }

    /// <summary>Begins the next command, which has limits of its own.</summary>
    internal void BeginCommand(long maxValueBytes, string? writer = null)
    {
        _writer = writer;
        MaxValueBytes = maxValueBytes;
        _commandNumber++;
        _readBytes = 0;
        _writtenBytes = 0;
        _changedBeforeCommand = _changed.Count;
        _privateValues?.Commit();
        Clock.Restart(isWallTime: Limits.IsLarge);
    }

    /// <summary>
    /// Calls <paramref name="take"/> with the final entry and the last writer of each changed key, and forgets the
    /// changes. The callback updates <see cref="Stored"/>.
    /// </summary>
    internal void TakeChanges(Action<Entry, string?> take)
    {
        if (CanRollBack && _savepoints[0].PreviousChanges.Count > 0)
        {
            _savepointCount = 0;
        }

        foreach (Change change in _changed.Values)
        {
            EntryHeader header = change.State.Header!;
            take(
                new Entry(header.Key, change.State.Value, header.Format, header.Version, header.ExpiresAt),
                change.Writer
            );
        }

        _changed.Clear();
        _privateValues?.ShareAll();
    }

    /// <summary>Returns the version of a key in <see cref="Stored"/>; zero without one.</summary>
    internal LogPosition StoredVersionOf(string key) =>
        Stored.GetValueOrDefault(key).Header?.Version ?? LogPosition.Zero;

    /// <summary>Returns the newest state of a key. Checks neither work nor time.</summary>
    internal KeyState StateOf(string key, bool needsValue = false)
    {
        if (_changed.TryGetValue(key, out Change change))
        {
            return change.State;
        }

        if (!Stored.TryGetValue(key, out KeyState state) || (needsValue && state is { Live: not null, Value: null }))
        {
            state = Load(key, needsValue);
        }

        if (state.Live is not { } live)
        {
            return state;
        }

        // No rollback undoes these tombstones. A later primary with a slower clock would otherwise see the key as live.
        if (SystemKeys.IsSystem(key))
        {
            // A deferred task's expiry time is its due time.
            return SystemKeys.IsFormerValue(key) && live.HasExpired(Now) ? Bury(key, Expiry) : state;
        }

        if (live.HasExpired(Now))
        {
            state = Bury(key, Expiry);
            ExpiredKeys.Add(key);
            Notify(KeyEventMask.Expired, "expired", key);
            return state;
        }

        return Flushes.Find(live) is { } flush ? Bury(key, flush.Writer) : state;
    }

    // A task does not count, because an unacked pop keeps its element only for a short time.
    private long GrowthOf(KeyValuePair<string, Change?> previous)
    {
        if (SystemKeys.TaskKindOf(previous.Key) != TaskKind.None)
        {
            return 0;
        }

        KeyState former = previous.Value?.State ?? Stored.GetValueOrDefault(previous.Key);
        return SizeOf(_changed[previous.Key].State) - SizeOf(former);

        // A tombstone keeps its key.
        static long SizeOf(KeyState state) => (state.Header?.Key.Length ?? 0) + (state.Live?.ValueBytes + 1 ?? 0);
    }

    private KeyState Bury(string key, string? writer)
    {
        KeyState tombstone = TombstoneOf(key);
        _changed[key] = new Change(tombstone, CommandNumber: -1, writer);
        return tombstone;
    }

    private static KeyState TombstoneOf(string key) =>
        new(
            new EntryHeader(key, PendingVersion, IsTombstone: true, ValueBytes: 0, Format: default, ExpiresAt: null),
            Value: null
        );

    // Without the sorted set, a script that scans a million keys would go through all of them for each page.
    private SortedSet<string> KnownKeysFrom(string prefix, string? after)
    {
        _sortedKeys ??= new SortedSet<string>(Stored.Keys.Concat(_changed.Keys), KeyOrder.Instance);
        string first = after is not null && KeyOrder.Instance.Compare(after, prefix) > 0 ? after : prefix;
        bool hasAny = _sortedKeys.Max is { } last && KeyOrder.Instance.Compare(first, last) <= 0;
        return hasAny ? _sortedKeys.GetViewBetween(first, _sortedKeys.Max) : [];
    }

    private KeyState Load(string key, bool needsValue)
    {
        KeyState state = Clock.WaitForDisk(() => Store!.Read(key, needsValue), isCounted: QueryTimeLimit is not null);
        Stored[key] = state;
        _sortedKeys?.Add(key);
        int bytes = Entry.SizeOfKey(key) + (state.Value?.Length ?? 0);
        Work += LookupWork + bytes;
        AddReadBytes(bytes);
        return state;
    }

    private void Set(KeyState state)
    {
        EntryHeader entry = state.Header!;
        if (!SystemKeys.IsSystem(entry.Key))
        {
            // The batch must know the entry that is replaced, because that may refer to a tree.
            EntryHeader? replacedHeader = StateOf(entry.Key).Live;
            if (TimeDoubt is not null && entry.ExpiresAt is not null && entry.ExpiresAt != replacedHeader?.ExpiresAt)
            {
                throw new MustWaitException(TimeDoubt);
            }

            ChangedKeys?.Add(entry.Key);
            CountForHistory(replacedHeader);
        }
        else
        {
            _sortedKeys?.Add(entry.Key);
        }

        bool wasChanged = _changed.TryGetValue(entry.Key, out Change former);
        if (_savepointCount > 0)
        {
            _savepoints[_savepointCount - 1].PreviousChanges.TryAdd(entry.Key, wasChanged ? former : null);
        }

        _changed[entry.Key] = new Change(state, _commandNumber, _writer);
        if (wasChanged && former.State.Value is { } replaced && replaced != state.Value)
        {
            _privateValues?.Share(replaced); // otherwise all replaced values would stay in memory
        }

        // An entry that is overwritten within the batch never reaches the disk.
        int keyBytes = Entry.SizeOfKey(entry.Key);
        int bytes = keyBytes + entry.ValueBytes;
        int overwrittenBytes = wasChanged ? keyBytes + former.State.Header!.ValueBytes : 0;
        UsedBytes += bytes - overwrittenBytes + (overwrittenBytes / CopyCostDivisor);
        StoredBytes += entry.ValueBytes + (wasChanged ? -former.State.Header!.ValueBytes : entry.Key.Length);
        bool wasChangedByThisCommand = wasChanged && former.CommandNumber == _commandNumber;
        AddWrite(wasChangedByThisCommand ? bytes - overwrittenBytes : bytes);
        if (_changed.Count - _changedBeforeCommand > Limits.WrittenEntries)
        {
            throw new WorkLimitException($"it changes more than {Limits.WrittenEntries} keys", LimitKind.Bytes);
        }
    }

    // A history adds the former value to the batch, so that value fills the batch like a written one.
    private void CountForHistory(EntryHeader? replaced)
    {
        if (replaced is not null && replaced.Version != PendingVersion && HistoryKeys.Contains(replaced.Key))
        {
            UsedBytes += replaced.ValueBytes;
        }
    }

    // The limits always leave room for two values of the largest size that the operator allows.
    private void AddReadBytes(int bytes)
    {
        UsedBytes += bytes;
        _readBytes += bytes;
        if (_readBytes > Math.Max(Limits.ReadBytes, 2 * MaxValueBytes))
        {
            throw new WorkLimitException($"it reads more than {Limits.ReadBytes >> 20} MiB", LimitKind.Bytes);
        }
    }

    private void AddWrite(int bytes)
    {
        WriteCount++;
        _writtenBytes += bytes;
        if (_writtenBytes > Math.Max(Limits.WrittenBytes, 2 * MaxValueBytes))
        {
            throw new WorkLimitException($"it writes more than {Limits.WrittenBytes >> 20} MiB", LimitKind.Bytes);
        }

        if (Limits.IsLarge && !FitsOnDisk)
        {
            throw new WorkLimitException(
                "it writes more than a fifth of the free disk space of a master or the witness"
            );
        }
    }

    private readonly record struct Change(KeyState State, int CommandNumber, string? Writer);

    private readonly record struct Counters(
        int Writes,
        long WrittenBytes,
        long StoredBytes,
        int Trees,
        int Messages,
        int Events,
        int EventBytes,
        int ExpiredKeys,
        int ChangesInPlace
    );

    // All that a rollback needs.
    private sealed class Savepoint
    {
        // For each key that has changed since: its change before the savepoint, or null if it had none.
        public Dictionary<string, Change?> PreviousChanges { get; } = [];

        public Counters Counters { get; set; }
    }
}
