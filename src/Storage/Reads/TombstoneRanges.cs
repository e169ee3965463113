using Diststore.Core.Model.Entries;

namespace Diststore.Storage.Reads;

/// <summary>
/// Remembers the ranges of keys in which a scan has found only tombstones, so that later scans skip them. Otherwise
/// each scan would pay for the deletes of the last hour. A new key splits its range. Sequences are those of RocksDB.
/// Thread-safe.
/// </summary>
internal sealed class TombstoneRanges
{
    // With more ranges, all are forgotten, and the next scans find them again.
    private const int MaxRanges = 8192;

    // A range is not remembered if more keys were created during its scan.
    private const int MaxCreatedKeys = 4096;

    // Limits the total length of the keys of the ranges and, separately, of the created keys, in the same way.
    private const int MaxCharacters = 2 << 20;

    private readonly Lock _lock = new(); // guards all other fields
    private readonly SortedSet<Range> _ranges = new(Comparer<Range>.Create(Compare));
    private readonly (string Key, long After)[] _created = new (string, long)[MaxCreatedKeys]; // a ring buffer
    private long _createdCount;
    private long _forgottenCount; // of the created keys
    private long _forgottenAfter = -1; // of the last key that has left _created
    private int _createdCharacters;
    private int _rangeCharacters;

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
            SplitAt(key);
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
            while (_ranges.TryGetValue(range, out Range overlapping))
            {
                Remove(overlapping);
            }

            Insert(range);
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

    /// <summary>Returns the end of the range around a key; null if there is none that holds for the snapshot.</summary>
    public string? FindEnd(string key, long snapshot)
    {
        lock (_lock)
        {
            return _ranges.TryGetValue(new Range(key, key), out Range range) && range.Since <= snapshot
                ? range.End
                : null;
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
        _rangeCharacters += range.Start.Length + range.End.Length;
    }

    private void Remove(Range range)
    {
        _ranges.Remove(range);
        _rangeCharacters -= range.Start.Length + range.End.Length;
    }

    private void ForgetIfFull()
    {
        if (_ranges.Count > MaxRanges || _rangeCharacters > MaxCharacters)
        {
            _ranges.Clear();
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

    private readonly record struct Range(string Start, string End, long Since = 0);
}
