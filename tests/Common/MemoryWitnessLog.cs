using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;

namespace Diststore.Tests.Common;

/// <summary>The log of a witness in memory. An offset is the number of a batch. Thread-safe.</summary>
public sealed class MemoryWitnessLog : IWitnessLog
{
    // Small pages, so that a replay needs several.
    private const int PageBatches = 8;

    private readonly List<(Batch Batch, LogPosition Commit)> _records = []; // also serves as the lock
    private volatile WitnessLogState _state = WitnessLogState.None;

    public WitnessLogState State => _state;

    /// <summary>Loses the log, as if its file had been deleted.</summary>
    public void Damage() => Reset(WitnessLogState.Damaged);

    public bool Contains(LogPosition last)
    {
        lock (_records)
        {
            return _records.FindLastIndex(record => record.Batch.Last == last) >= 0;
        }
    }

    public Task AppendAsync(long id, Batch? batch, LogPosition commit)
    {
        lock (_records)
        {
            if (_state == WitnessLogState.Damaged)
            {
                return Task.FromException(new IOException("the log is missing or damaged"));
            }

            if (_state.Id != id)
            {
                Reset(new WitnessLogState(id));
            }

            if (batch is not null)
            {
                _records.Add((batch with { Messages = null }, commit));
                _state = _state.With(batch, commit, batch.CountBytes());
            }

            return Task.CompletedTask;
        }
    }

    public Task<WitnessPage> ReadAsync(long id, long offset, long after)
    {
        lock (_records)
        {
            if (_state == WitnessLogState.Damaged)
            {
                return Task.FromException<WitnessPage>(new IOException("the log is missing or damaged"));
            }

            int count = _state.Id == id ? _records.Count : 0;
            List<Batch> batches = [];
            LogPosition commit = default;
            for (; offset < count && batches.Count < PageBatches; offset++)
            {
                (Batch batch, commit) = _records[(int)offset];
                if (batch.Last.Sequence > after)
                {
                    batches.Add(batch);
                }
            }

            return Task.FromResult(new WitnessPage([.. batches], offset, commit, IsComplete: offset >= count));
        }
    }

    public Task ClearAsync(bool setsAside)
    {
        Reset(WitnessLogState.None);
        return Task.CompletedTask;
    }

    private void Reset(WitnessLogState state)
    {
        lock (_records)
        {
            _records.Clear();
            _state = state;
        }
    }
}
