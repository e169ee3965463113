using Diststore.Core.Model.Entries;

namespace Diststore.Core.Replication.Primary;

/// <summary>
/// Writes that wait to be ordered, in three queues: short writes, long ones, which have more than
/// <see cref="Write.LongWriteBytes"/> bytes, and slow ones, which have a <see cref="WaitingWrite.ExpectedTime"/>. Node
/// scheduler only.
/// </summary>
/// <remarks>
/// A batch takes short writes first, then the long writes that still fit. If no long write fits, the next batch begins
/// with a long write. So a short write waits for at most one long write, and long writes do not starve. One slow write
/// comes last. Slow writes are served by self-clocked fair queueing (Golestani 1994): while a client with scripts of
/// 200 ms gets one turn, a client with scripts of 10 ms gets twenty.
/// </remarks>
internal sealed class WriteQueue
{
    public const int MaxWrites = 8192;

    /// <summary>The maximum size of all waiting writes.</summary>
    public const long MaxBytes = 64L << 20;

    /// <summary>The maximum size of the waiting long and slow writes. The rest is reserved for short ones.</summary>
    public const long MaxLongBytes = MaxBytes / 4 * 3;

    /// <summary>The maximum size of one batch. Only a batch with a single write may be larger.</summary>
    public const int MaxBatchBytes = 1 << 20;

    /// <summary>
    /// The maximum number of keys that one batch reads. Only a batch with a single write may read more.
    /// </summary>
    public const int MaxBatchKeys = 1024;

    // Writes that were taken for a batch and did not fit into it. The next batch consists of only these writes. They do
    // not count against MaxWrites and MaxBytes.
    private readonly Queue<WaitingWrite> _putBack = new();

    private readonly Queue<WaitingWrite> _shortWrites = new();
    private readonly Queue<WaitingWrite> _longWrites = new();
    private readonly PriorityQueue<WaitingWrite, TimeSpan> _slowWrites = new(); // by their virtual time of completion
    private TimeSpan _virtualTime; // that of the last slow write that was taken
    private long _shortBytes;
    private long _longBytes;
    private bool _nextBatchBeginsWithLong;

    public bool IsEmpty => !HasQuickWrites && _slowWrites.Count == 0;

    /// <summary>True if a write is waiting outside of the queue of slow writes.</summary>
    public bool HasQuickWrites => _putBack.Count + _shortWrites.Count + _longWrites.Count > 0;

    /// <summary>Adds a write. Returns false if the queue is full.</summary>
    public bool TryAdd(WaitingWrite write)
    {
        if (
            _shortWrites.Count + _longWrites.Count + _slowWrites.Count >= MaxWrites
            || _shortBytes + _longBytes + write.SizeBytes > MaxBytes
        )
        {
            return false;
        }

        if (write.SizeBytes <= Write.LongWriteBytes && !write.IsSlow)
        {
            _shortWrites.Enqueue(write);
            _shortBytes += write.SizeBytes;
            return true;
        }

        if (_longBytes + write.SizeBytes > MaxLongBytes)
        {
            return false;
        }

        if (write.IsSlow)
        {
            _slowWrites.Enqueue(write, _virtualTime + write.ExpectedTime);
        }
        else
        {
            _longWrites.Enqueue(write);
        }

        _longBytes += write.SizeBytes;
        return true;
    }

    /// <summary>Puts back a write that did not fit into its batch. Such writes form the next batch.</summary>
    public void PutBack(WaitingWrite write) => _putBack.Enqueue(write);

    public List<WaitingWrite> TakeBatch(bool takesSlowWrite = true)
    {
        List<WaitingWrite> batch = [.. _putBack];
        if (batch.Count > 0)
        {
            _putBack.Clear();
            return batch;
        }

        var size = new BatchSize();
        int longWritesTaken = 0;
        if (_nextBatchBeginsWithLong || _shortWrites.Count == 0)
        {
            longWritesTaken += MoveToBatch(_longWrites, ref _longBytes, batch, ref size, maxWrites: 1);
        }

        MoveToBatch(_shortWrites, ref _shortBytes, batch, ref size);
        longWritesTaken += MoveToBatch(_longWrites, ref _longBytes, batch, ref size);
        _nextBatchBeginsWithLong = longWritesTaken == 0 && _longWrites.Count > 0;
        if (takesSlowWrite && _slowWrites.TryDequeue(out WaitingWrite? slow, out TimeSpan completion))
        {
            batch.Add(slow);
            _longBytes -= slow.SizeBytes;
            _virtualTime = completion;
        }

        return batch;
    }

    /// <summary>Returns the keys that the next batch will probably read.</summary>
    public string[] PeekKeys() =>
        [.. _putBack.Concat(_shortWrites).SelectMany(static write => write.Keys).Take(MaxBatchKeys)];

    public IReadOnlyList<WaitingWrite> TakeAll()
    {
        IEnumerable<WaitingWrite> slow = _slowWrites.UnorderedItems.Select(static item => item.Element);
        WaitingWrite[] all = [.. _putBack, .. _shortWrites, .. _longWrites, .. slow];
        _slowWrites.Clear();
        _putBack.Clear();
        _shortWrites.Clear();
        _longWrites.Clear();
        _shortBytes = 0;
        _longBytes = 0;
        return all;
    }

    // Moves writes from a queue to the batch while they fit, and returns their number. A batch's first write always
    // fits.
    private static int MoveToBatch(
        Queue<WaitingWrite> queue,
        ref long queueBytes,
        List<WaitingWrite> batch,
        ref BatchSize size,
        int maxWrites = int.MaxValue
    )
    {
        int taken = 0;
        while (taken < maxWrites && queue.TryPeek(out WaitingWrite? next))
        {
            var grown = new BatchSize(size.Bytes + next.SizeBytes, size.Keys + next.Keys.Count);
            bool exceedsLimits = grown.Bytes > MaxBatchBytes || grown.Keys > MaxBatchKeys;
            if (exceedsLimits && batch.Count > 0)
            {
                break;
            }

            batch.Add(queue.Dequeue());
            queueBytes -= next.SizeBytes;
            size = grown;
            taken++;
        }

        return taken;
    }

    private readonly record struct BatchSize(long Bytes, int Keys);
}
