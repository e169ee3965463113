using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;

namespace Diststore.Cluster.Caching;

/// <summary>
/// Decides which entries may be cached, and removes entries that have changed. This class has processed all changes
/// through <see cref="CompleteThrough"/>, and still remembers the latest changes. A fetched entry was current at some
/// log position. The entry may be cached only if every change between that position and <see cref="CompleteThrough"/>
/// is still remembered, and no remembered change of its key is newer than the entry. Callers must serialize all calls.
/// </summary>
internal sealed class CacheAdmission(CacheTable table, PageTable pages)
{
    /// <summary>The maximum number of remembered changes.</summary>
    private const int MaxChanges = 8192;

    /// <summary>The maximum total length of their keys, in characters of two bytes.</summary>
    internal const int MaxCharacters = 2 << 20;

    // The latest version of each key in _changes, including the changes from invalidation datagrams. Such a datagram
    // announces a change before a poll reports it. If the announced version were not remembered here, an older value
    // that arrives after the datagram would be served until the next poll.
    private readonly Dictionary<string, LogPosition> _latestVersions = [];
    private readonly Queue<ChangedKey> _changes = new();
    private int _characters; // of all keys in _changes
    private long _remembersAllAfterSequence; // _changes has every change with a higher sequence
    private LogPosition _unknownChangesThrough; // see OnUnknownChanges
    private long _minAbsenceSequence; // see OnConditionFailed

    /// <summary>All changes through this position are known; <see langword="null"/> if none are.</summary>
    public LogPosition? CompleteThrough { get; private set; }

    /// <summary>The timeline id of <see cref="CompleteThrough"/>.</summary>
    public Guid Timeline { get; private set; }

    /// <summary>Entries below this version count as superseded. See <see cref="OnUnknownChanges"/>.</summary>
    public LogPosition MinVersion =>
        (CompleteThrough ?? LogPosition.Zero) < _unknownChangesThrough ? _unknownChangesThrough : LogPosition.Zero;

    /// <summary>
    /// Caches an entry that this process has fetched or written. Returns false if the key may have changed after
    /// <paramref name="currentAt"/>, or if <see cref="CacheTable.TryAdd"/> refuses the entry.
    /// </summary>
    /// <param name="entry">The entry; a tombstone for an absence.</param>
    /// <param name="timeline">The timeline id of the entry.</param>
    /// <param name="currentAt">The position at which the entry was current.</param>
    /// <param name="timeToLive">The remaining time to live, if the entry expires.</param>
    public bool TryAdd(Entry entry, Guid timeline, LogPosition currentAt, TimeSpan? timeToLive)
    {
        // Positions of different timelines cannot be compared.
        if (timeline != Timeline)
        {
            return false;
        }

        if (!KnowsChangesAfter(currentAt) || IsSuperseded(entry))
        {
            return false;
        }

        return table.TryAdd(entry, timeToLive);
    }

    /// <summary>
    /// Caches a page of a listing. Returns false if a key in its range may have changed after its position. A page also
    /// says which keys are absent, so it is held to the rules for an absence.
    /// </summary>
    public bool TryAdd(ListQuery query, ListResult page)
    {
        var absence = new Entry(Key: "", Value: null, Format: default, page.Position);
        return page.Timeline == Timeline
            && KnowsChangesAfter(page.Position)
            && !IsSuperseded(absence)
            && !_changes.Any(change => change.Version > page.Position && query.Covers(change.Key, page))
            && pages.TryAdd(query, page);
    }

    /// <summary>Returns whether a change of the entry's key is known that is newer than the entry.</summary>
    public bool IsSuperseded(Entry entry)
    {
        if (_latestVersions.TryGetValue(entry.Key, out LogPosition latest) && latest > entry.Version)
        {
            return true;
        }

        if (entry.Version < MinVersion)
        {
            return true;
        }

        // A change that is no longer remembered may have created the key.
        return entry.IsTombstone && entry.Version.Sequence < Math.Max(_remembersAllAfterSequence, _minAbsenceSequence);
    }

    /// <summary>Records a change. Removes an older cached entry, and rejects older entries that arrive later.</summary>
    public void OnChanged(ChangedKey change)
    {
        table.DropOlderThan(change.Key, change.Version);
        pages.DropOlderThan(change.Key, change.Version.Sequence);
        if (_latestVersions.TryGetValue(change.Key, out LogPosition latest) && latest >= change.Version)
        {
            return;
        }

        while (_changes.Count >= MaxChanges || _characters + change.Key.Length > MaxCharacters)
        {
            RemoveOldestChange();
        }

        _latestVersions[change.Key] = change.Version;
        _changes.Enqueue(change);
        _characters += change.Key.Length;
    }

    /// <summary>
    /// Records that any key may have changed up to a position. Older entries count as superseded until a poll has
    /// reached that position.
    /// </summary>
    public void OnUnknownChanges(LogPosition through)
    {
        pages.Clear();
        if (through > _unknownChangesThrough)
        {
            _unknownChangesThrough = through;
        }
    }

    /// <summary>
    /// Records that a condition on a key has failed, so the key may exist. Removes its absence, and rejects older
    /// absences that arrive later. Otherwise a client that has lost the race to create a key could not read that key.
    /// </summary>
    public void OnConditionFailed(string key, CommittedPosition at)
    {
        table.DropAbsence(key);
        pages.DropOlderThan(key, at.Sequence);
        if (at.Timeline == Timeline)
        {
            _minAbsenceSequence = Math.Max(_minAbsenceSequence, at.Sequence);
        }
    }

    /// <summary>
    /// Removes the entries that a page of changes names, and moves <see cref="CompleteThrough"/> to the end of the
    /// page. If the page does not continue the known changes, removes all entries instead. Returns true if all entries
    /// were removed.
    /// </summary>
    public bool Advance(InvalidationPage page)
    {
        if (page.RequiresReset || page.Timeline != Timeline || CompleteThrough is null)
        {
            Clear();
            _unknownChangesThrough = page.Timeline == Timeline ? _unknownChangesThrough : LogPosition.Zero;
            Timeline = page.Timeline;
            CompleteThrough = page.Through;
            _remembersAllAfterSequence = page.Through.Sequence;
            return true;
        }

        foreach (ChangedKey change in page.Changes)
        {
            OnChanged(change);
        }

        CompleteThrough = page.Through;
        return false;
    }

    public void Clear()
    {
        table.Clear();
        pages.Clear();
        _latestVersions.Clear();
        _changes.Clear();
        _characters = 0;
        _minAbsenceSequence = 0;
        CompleteThrough = null;
    }

    // Returns true if every change between the position and CompleteThrough is still remembered. If the position is not
    // before CompleteThrough, there are no such changes.
    private bool KnowsChangesAfter(LogPosition position)
    {
        if (CompleteThrough is not { } through)
        {
            return false;
        }

        return position.Sequence >= through.Sequence || position.Sequence >= _remembersAllAfterSequence;
    }

    private void RemoveOldestChange()
    {
        ChangedKey oldest = _changes.Dequeue();
        _characters -= oldest.Key.Length;
        _remembersAllAfterSequence = Math.Max(_remembersAllAfterSequence, oldest.Version.Sequence);
        // If the key has changed again since, _latestVersions holds the version of that newer change, and must keep it.
        if (_latestVersions.GetValueOrDefault(oldest.Key) == oldest.Version)
        {
            _latestVersions.Remove(oldest.Key);
        }
    }
}
