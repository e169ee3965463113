using Diststore.Core.Model.Entries;
using Diststore.Storage.Recent;

namespace Diststore.Storage.Reads;

/// <summary>
/// Remembers the ranges of keys in which a scan has found only tombstones, so that later scans skip them. Otherwise
/// each scan would pay for the deletes of the last hour. A new key splits its range, and its delete joins the halves
/// again. A sequence here is a <see cref="RecentWrites.Stamp"/>. Thread-safe.
/// </summary>
internal sealed class TombstoneRanges
{
    // With more ranges, all are forgotten, and the next scans find them again.
    private const int MaxRanges = 32_768;

    // A range is not remembered if more keys were created during its scan.
    private const int MaxCreatedKeys = 4096;

    // A joined range holds only for snapshots after the delete. So the join waits for this many further deletes.
    // Otherwise, under a stream of deletes, every running scan would be too old for the ranges. A scan reads one row
    // for each waiting join, so keep this number below HeaderScan.MaxRows.
    private const int MaxWaitingJoins = 2048;

    // Limits the total length of the keys in the same ways: separately for ranges, created keys and waiting joins.
    private const int MaxCharacters = 2 << 20;

    private readonly Lock _lock = new(); // guards all other fields
    private readonly SortedSet<Range> _ranges = new(Comparer<Range>.Create(Compare));
    private readonly Dictionary<string, Range> _rangesByEnd = [];
    private readonly Queue<(string Key, long Since)> _waitingJoins = []; // the oldest first
    private readonly Dictionary<string, long> _deletedSince = []; // the keys of _waitingJoins that are still deleted
    private readonly (string Key, long After)[] _created = new (string, long)[MaxCreatedKeys]; // a ring buffer
    private long _createdCount;
    private long _forgottenCount; // of the created keys
    private long _forgottenAfter = -1; // of the last key that has left _created
    private int _createdCharacters;
    private int _rangeCharacters;
    private int _waitingCharacters;

    /// <summary>Records that the write after a sequence creates a key. Call it before that write.</summary>
    public void OnCreating(string key, long after)
    {
        lock (_lock)
        {
            while (_createdCount - _forgottenCount == MaxCreatedKeys || _createdCharacters > MaxCharacters)
            {
                ForgetOldestCreatedKey();
            }

            _created[_createdCount % MaxCreatedKeys] = (key, after);
            _createdCount++;
            _createdCharacters += key.Length;
            _deletedSince.Remove(key);
            SplitAt(key);
        }
    }

    /// <summary>Records that the write after a sequence deletes a live key. Call it before that write.</summary>
    public void OnDeleting(string key, long after)
    {
        lock (_lock)
        {
            if (!_rangesByEnd.ContainsKey(key))
            {
                return;
            }

            _deletedSince[key] = after + 1;
            _waitingJoins.Enqueue((key, after + 1));
            _waitingCharacters += key.Length;
            while (_waitingJoins.Count > MaxWaitingJoins || _waitingCharacters > MaxCharacters)
            {
                JoinOldest();
            }
        }
    }

    /// <summary>Records that a snapshot has no live key between two keys. The range includes neither of them.</summary>
    public void Add(string start, string end, long snapshot)
    {
        lock (_lock)
        {
            if (_forgottenAfter >= snapshot)
            {
                return;
            }

            var range = new Range(start, end, snapshot);
            Range union = range;
            while (_ranges.TryGetValue(range, out Range overlapping))
            {
                Remove(overlapping);
                union = Union(union, overlapping);
            }

            Insert(union);
            for (long i = _createdCount - 1; i >= _forgottenCount; i--)
            {
                (string key, long after) = _created[i % MaxCreatedKeys];
                if (after < snapshot)
                {
                    break;
                }

                if (Compare(range, new Range(key, key)) == 0)
                {
                    SplitAt(key);
                }
            }

            ForgetIfFull();
        }
    }

    /// <summary>
    /// Returns the end of the range that is around a key or starts at it; null if none holds for the snapshot.
    /// </summary>
    public string? FindEnd(string key, long snapshot)
    {
        lock (_lock)
        {
            return TryGetRangeBehind(key, out Range range) && range.Since <= snapshot ? range.End : null;
        }
    }

    // Ranges that overlap are equal.
    private static int Compare(Range left, Range right)
    {
        if (KeyOrder.Instance.Compare(left.End, right.Start) <= 0)
        {
            return -1;
        }

        return KeyOrder.Instance.Compare(left.Start, right.End) >= 0 ? 1 : 0;
    }

    private static Range Union(Range left, Range right) =>
        new(
            KeyOrder.Instance.Compare(left.Start, right.Start) <= 0 ? left.Start : right.Start,
            KeyOrder.Instance.Compare(left.End, right.End) >= 0 ? left.End : right.End,
            Math.Max(left.Since, right.Since)
        );

    // No key sorts between `key` and `key + '\0'`.
    private bool TryGetRangeBehind(string key, out Range range) =>
        _ranges.TryGetValue(new Range(key, key + '\0'), out range);

    private void JoinOldest()
    {
        (string key, long since) = _waitingJoins.Dequeue();
        _waitingCharacters -= key.Length;
        if (_deletedSince.GetValueOrDefault(key) != since)
        {
            return; // the key was created again; a later delete has its own waiting join
        }

        _deletedSince.Remove(key);
        if (_rangesByEnd.TryGetValue(key, out Range before) && TryGetRangeBehind(key, out Range behind))
        {
            Remove(before);
            Remove(behind);
            Range joined = Union(before, behind);
            Insert(joined with { Since = Math.Max(joined.Since, since) });
        }
    }

    private void SplitAt(string key)
    {
        if (_ranges.TryGetValue(new Range(key, key), out Range range))
        {
            Remove(range);
            Insert(range with { End = key });
            Insert(range with { Start = key });
            ForgetIfFull();
        }
    }

    private void Insert(Range range)
    {
        _ranges.Add(range);
        _rangesByEnd.Add(range.End, range);
        _rangeCharacters += range.Start.Length + range.End.Length;
    }

    private void Remove(Range range)
    {
        _ranges.Remove(range);
        _rangesByEnd.Remove(range.End);
        _rangeCharacters -= range.Start.Length + range.End.Length;
    }

    private void ForgetIfFull()
    {
        if (_ranges.Count > MaxRanges || _rangeCharacters > MaxCharacters)
        {
            _ranges.Clear();
            _rangesByEnd.Clear();
            _rangeCharacters = 0;
        }
    }

    private void ForgetOldestCreatedKey()
    {
        long slot = _forgottenCount % MaxCreatedKeys;
        _forgottenAfter = _created[slot].After;
        _createdCharacters -= _created[slot].Key.Length;
        _created[slot] = default;
        _forgottenCount++;
    }

    // The range holds for the snapshots whose sequence is at least `Since`.
    private readonly record struct Range(string Start, string End, long Since = 0);
}
