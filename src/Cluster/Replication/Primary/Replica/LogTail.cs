using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;

namespace Diststore.Cluster.Replication.Primary.Replica;

/// <summary>
/// Keeps the newest batches of the primary's log in memory, so that they can be sent to the other master. Holds all
/// uncommitted batches, and committed batches up to a size limit.
/// </summary>
internal sealed class LogTail
{
    /// <summary>If all batches together exceed this many bytes, the oldest committed ones are removed.</summary>
    public const long MaxBytes = 32L << 20;

    private readonly LinkedList<Batch> _batches = new();
    private long _bytes;

    /// <summary>Begins with the uncommitted batches of a store. A new primary keeps all of them.</summary>
    public LogTail(StoreState state)
    {
        Start = state.Applied;
        Epochs = state.Epochs;
        state.Pending.ForEach(Add);
    }

    /// <summary>The epochs of the whole log.</summary>
    public EpochHistory Epochs { get; private set; }

    /// <summary>The last ordered position.</summary>
    public LogPosition Last => _batches.Last?.Value.Last ?? Start;

    /// <summary>The position before the oldest batch.</summary>
    public LogPosition Start { get; private set; }

    /// <summary>Appends a batch that was just ordered, or that was pending in the store.</summary>
    public void Add(Batch batch)
    {
        _batches.AddLast(batch);
        _bytes += batch.CountBytes();
        Epochs = Epochs.With(batch.First.Epoch, batch.First.Sequence);
    }

    /// <summary>Removes the oldest committed batches while a size limit is exceeded.</summary>
    public void Trim(long committedSequence, long maxBytes = MaxBytes)
    {
        while (_bytes > maxBytes && _batches.First is { } first && first.Value.Last.Sequence <= committedSequence)
        {
            _bytes -= first.Value.CountBytes();
            Start = first.Value.Last;
            _batches.RemoveFirst();
        }
    }

    /// <summary>Returns the first batch that ends after a sequence, or <see langword="null"/>.</summary>
    public Batch? After(long sequence)
    {
        // The batch is usually one of the newest, so search backwards.
        Batch? found = null;
        LinkedListNode<Batch>? node = _batches.Last;
        while (node is not null && node.Value.Last.Sequence > sequence)
        {
            found = node.Value;
            node = node.Previous;
        }

        return found;
    }

    /// <summary>True if all batches after <paramref name="sequence"/> are still in memory.</summary>
    public bool Covers(long sequence) => sequence >= Start.Sequence;
}
