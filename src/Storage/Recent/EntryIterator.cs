using Diststore.Storage.Rows;

namespace Diststore.Storage.Recent;

/// <summary>Iterates in key order over the entry rows of RocksDB, and the recent rows that replace them.</summary>
internal sealed class EntryIterator(RowIterator stored, RecentRows recent) : IDisposable
{
    // The runs of the newer table are last.
    private readonly Run[] _runs =
    [
        .. recent.Tables.SelectMany(static part =>
            part.Table.SortedKeys.InRuns().Select(keys => new Run(part.Table, part.End, keys))
        ),
    ];

    private Run? _first; // the run with the next recent row
    private bool _isRecent; // true if that row is the current one; `stored` is then behind its key

    /// <inheritdoc cref="RowIterator.IsValid"/>
    public bool IsValid => _isRecent || stored.IsValid;

    /// <inheritdoc cref="RowIterator.Key"/>
    public ReadOnlySpan<byte> Key => _isRecent ? _first!.Row.Key : stored.Key;

    /// <inheritdoc cref="RowIterator.Row"/>
    public ReadOnlySpan<byte> Row => _isRecent ? _first!.Row.Row : stored.Row;

    /// <summary>The current row, unless it is RocksDB's.</summary>
    public TableRow? RecentRow => _isRecent ? _first!.Row : null;

    /// <summary>Moves to the first row whose key is not less than <paramref name="key"/>.</summary>
    public void Seek(ReadOnlySpan<byte> key)
    {
        stored.Seek(key);
        foreach (Run run in _runs)
        {
            run.Seek(key);
        }

        FindFirstRecent();
        ChooseCurrent();
    }

    public void Next()
    {
        if (_isRecent)
        {
            PassRecent();
        }
        else
        {
            stored.Next();
        }

        ChooseCurrent();
    }

    public void Dispose() => stored.Dispose();

    private void ChooseCurrent()
    {
        _isRecent = false;
        while (_first is not null)
        {
            int order = stored.IsValid ? _first.Row.Key.SequenceCompareTo(stored.Key) : -1;
            if (order > 0)
            {
                return;
            }

            if (order == 0)
            {
                stored.Next();
            }

            if (!_first.Row.IsRemoved)
            {
                _isRecent = true;
                return;
            }

            PassRecent();
        }
    }

    private void PassRecent()
    {
        ReadOnlySpan<byte> key = _first!.Row.Key;
        foreach (Run run in _runs)
        {
            if (run.IsValid && run.Row.Key.SequenceEqual(key))
            {
                run.Next();
            }
        }

        FindFirstRecent();
    }

    private void FindFirstRecent()
    {
        _first = null;
        foreach (Run run in _runs)
        {
            if (run.IsValid && (_first is null || run.Row.Key.SequenceCompareTo(_first.Row.Key) <= 0))
            {
                _first = run;
            }
        }
    }

    // Iterates over those keys of a sorted run that a table had at an end.
    private sealed class Run(WriteTable table, int end, int[] keys)
    {
        private int _index;
        private TableRow _row;

        public bool IsValid => _index < keys.Length;

        public ref readonly TableRow Row => ref _row;

        public void Seek(ReadOnlySpan<byte> key)
        {
            (int low, int high) = (0, keys.Length);
            while (low < high)
            {
                int middle = (low + high) / 2;
                (low, high) = table.KeyOf(keys[middle]).SequenceCompareTo(key) < 0 ? (middle + 1, high) : (low, middle);
            }

            _index = low - 1;
            Next();
        }

        public void Next()
        {
            do
            {
                _index++;
            } while (IsValid && !table.TryGet(keys[_index], end, out _row));
        }
    }
}
