using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Tests.Common;

namespace Diststore.Simulation.Harness;

/// <summary>
/// The disk of a node: a log of all operations that took effect. A crash drops a random number of the operations after
/// the last sync; the others are replayed. Records every applied write for the whole cluster.
/// </summary>
internal sealed class SimDisk(Pump pump, Guid id, AppliedLog applied, SimBackup? backup = null)
{
    /// <summary>The free space below which a disk is low.</summary>
    public const long ReserveBytes = 1000;

    private SimBackup? _start = backup;
    private readonly List<(DateTimeOffset At, Action<MemoryStore> Operation)> _log = [];
    private readonly List<(int Operations, LogPosition Last)> _syncs = [];
    private readonly DiskClock _clock = new();
    private int _synced;
    private MemoryStore? _content;

    /// <summary>The content as the running process sees it.</summary>
    public MemoryStore Content => _content ??= CreateStore();

    /// <summary>Set if the store has to be kept. The next process then starts with an empty disk.</summary>
    public QuarantinedStore? Marked { get; set; }

    /// <summary>
    /// The additional time of each fsync; <see cref="TimeSpan.MaxValue"/> if the disk hangs. A new value also applies
    /// to the fsync that is under way.
    /// </summary>
    public TimeSpan Slowness { get; set; }

    /// <summary>The space that other files leave to the store; null if it is unknown.</summary>
    public long? RoomBytes { get; set; }

    /// <summary>True while reads wait. Those of snapshots cannot, because the simulation has only one thread.</summary>
    public bool HangsInReads { get; set; }

    /// <summary>True while only the listings of keys wait.</summary>
    public bool HangsInListings { get; set; }

    /// <summary>The number of operations in the log.</summary>
    public int Length => _log.Count;

    /// <summary>
    /// Loses the writes of a part of the log, so that earlier ones are back, or changes their values. The state
    /// remains, as after a hole in RocksDB's log.
    /// </summary>
    /// <param name="mayHit">Selects the keys that may be lost or changed.</param>
    public void Corrupt(Func<string, bool> mayHit)
    {
        SimBackup before = SimBackup.Of(Content, pump.Random);
        Entry hit = pump.Pick([.. before.Entries.Where(entry => !entry.IsTombstone && mayHit(entry.Key))]);
        long from = hit.Version.Sequence - pump.Random.Next(20);
        bool loses = pump.Random.Next(2) == 0;
        IEnumerable<Entry> after = before
            .Entries.Select(entry =>
            {
                bool isSpared =
                    entry.Version.Sequence < from
                    || entry.Version.Sequence > hit.Version.Sequence
                    || !mayHit(entry.Key);
                if (isSpared)
                {
                    return entry;
                }

                if (loses)
                {
                    return applied
                        .EntriesOf(entry.Key)
                        .Where(earlier => earlier.Version.Sequence < from)
                        .MaxBy(static earlier => earlier.Version);
                }

                return entry.IsTombstone ? entry : entry with { Value = [.. entry.Value!, 0] };
            })
            .OfType<Entry>();
        _start = new SimBackup(Content.State, [.. after]);
        (_content, _synced) = (null, 0);
        _log.Clear();
    }

    /// <summary>Executes an operation and appends it to the log.</summary>
    /// <param name="operation">Must have the same effect whenever it is replayed.</param>
    /// <param name="synced">True if this operation and all before it survive a crash.</param>
    /// <param name="now">The process's wall clock.</param>
    public void Execute(Action<MemoryStore> operation, bool synced, DateTimeOffset now)
    {
        _clock.Now = now;
        operation(Content);
        _log.Add((now, operation));
        if (synced)
        {
            _synced = _log.Count;
            _syncs.Add((_synced, Content.State.Last));
        }
    }

    public void RecordApplied(IEnumerable<Entry> entries) => applied.Record(Content.State.Timeline, entries);

    /// <summary>Simulates the end of a process. Operations that were not synced may be lost.</summary>
    public void Crash()
    {
        Slowness = TimeSpan.Zero;
        CutTo(_synced + pump.Random.Next(_log.Count - _synced + 1));
    }

    /// <summary>
    /// Returns to an earlier state, as after the restore of a virtual machine's snapshot, or as a disk that loses
    /// writes it has confirmed.
    /// </summary>
    /// <param name="length">The <see cref="Length"/> at that time.</param>
    public void RollBack(int length)
    {
        _syncs.RemoveAll(sync => sync.Operations > length);
        _synced = length;
        CutTo(length);
    }

    /// <summary>
    /// Returns the <see cref="Length"/> of a random earlier state that was synced, and whose log ended before a
    /// position; null if there was none.
    /// </summary>
    public int? PickState(LogPosition before)
    {
        (int Operations, LogPosition Last)[] earlier = [.. _syncs.Where(sync => sync.Last < before)];
        if (earlier.Length == 0)
        {
            return null;
        }

        // Prefers a state with more writes of an earlier epoch, else mostly a recent one.
        (int Operations, LogPosition Last)[] longer = [.. earlier.Where(sync => sync.Last.Sequence >= before.Sequence)];
        if (longer.Length > 0)
        {
            return pump.Pick(longer).Operations;
        }

        return pump.Pick(pump.Random.Next(3) == 0 ? earlier : earlier[^Math.Min(10, earlier.Length)..]).Operations;
    }

    private void CutTo(int length)
    {
        if (length == _log.Count)
        {
            return;
        }

        _log.RemoveRange(length, _log.Count - length);
        _content = CreateStore();
        foreach ((DateTimeOffset at, Action<MemoryStore> operation) in _log)
        {
            _clock.Now = at;
            operation(_content);
        }
    }

    private MemoryStore CreateStore() =>
        _start is null ? new MemoryStore(id, _clock) : new MemoryStore(id, _clock, _start.Restored, _start.Entries);

    private sealed class DiskClock : TimeProvider
    {
        public DateTimeOffset Now { get; set; }

        public override DateTimeOffset GetUtcNow() => Now;
    }
}

/// <summary>A backup of a node's store.</summary>
/// <param name="Restored">The state of the store after the restore.</param>
/// <param name="Entries">All applied entries, including tombstones.</param>
internal sealed record SimBackup(StoreState Restored, IReadOnlyList<Entry> Entries)
{
    public static SimBackup Of(MemoryStore content, Random random)
    {
        IReadOnlyList<Entry> entries = EntriesOf(content);
        return new SimBackup(
            content.State.Restored(
                RandomIds.Create(random),
                DateTimeOffset.UnixEpoch,
                random.Next(),
                RandomIds.Create(random)
            ),
            entries
        );
    }

    /// <summary>Returns all applied entries of a store, including tombstones.</summary>
    public static IReadOnlyList<Entry> EntriesOf(MemoryStore content) =>
        content.ScanAsync(new KeyScan(null, int.MaxValue, int.MaxValue, Tombstones: true)).AsTask().Result.Entries;
}

/// <summary>
/// Every write that any node applied. Throws if two nodes apply different writes at one sequence, or if two writes have
/// the same version.
/// </summary>
/// <param name="versionsAreUnique">False if two timelines can start independently, so that their versions
/// collide.</param>
internal sealed class AppliedLog(bool versionsAreUnique)
{
    private readonly Dictionary<(Guid Timeline, long Sequence), Entry> _entries = [];
    private readonly Dictionary<LogPosition, Entry> _byVersion = [];
    private readonly Dictionary<string, List<Entry>> _byKey = new(StringComparer.Ordinal);

    /// <summary>
    /// True if a master whose disk was rolled back can become the primary, so that it writes other entries at the same
    /// sequences.
    /// </summary>
    public bool CanLoseWrites { get; set; }

    /// <summary>The keys that were written or asked for.</summary>
    public IEnumerable<string> Keys => _byKey.Keys;

    /// <summary>The highest sequence of all entries.</summary>
    public long LastSequence { get; private set; }

    public void Record(Guid timeline, IEnumerable<Entry> entries)
    {
        foreach (Entry entry in entries)
        {
            LastSequence = Math.Max(LastSequence, entry.Version.Sequence);
            if (_entries.TryAdd((timeline, entry.Version.Sequence), entry))
            {
                if (
                    versionsAreUnique
                    && !_byVersion.TryAdd(entry.Version, entry)
                    && !_byVersion[entry.Version].Equals(entry)
                )
                {
                    throw new SimulationException(
                        $"two writes have the same version: {entry} and {_byVersion[entry.Version]}"
                    );
                }

                EntriesOf(entry.Key).Add(entry);
            }
            else
            {
                Entry other = _entries[(timeline, entry.Version.Sequence)];
                if (CanLoseWrites && other.Version.Epoch != entry.Version.Epoch)
                {
                    _entries[(timeline, entry.Version.Sequence)] = entry;
                    EntriesOf(entry.Key).Add(entry);
                }
                else if (!other.Equals(entry))
                {
                    throw new SimulationException(
                        $"two nodes applied different writes at one sequence: {entry} and {other}"
                    );
                }
            }
        }
    }

    /// <summary>Returns all applied entries of a key.</summary>
    public List<Entry> EntriesOf(string key)
    {
        if (!_byKey.TryGetValue(key, out List<Entry>? entries))
        {
            _byKey[key] = entries = [];
        }

        return entries;
    }

    /// <summary>Returns the applied entry of a key at a version.</summary>
    public Entry? Find(string key, LogPosition version) => EntriesOf(key).Find(entry => entry.Version == version);
}
