using Diststore.Core.Model.Writes;

namespace Diststore.Cluster.Replication.Primary.Writes;

/// <summary>
/// Writes that wait to be ordered, in three queues: small writes, large ones, which have more than
/// <see cref="Write.LargeWriteBytes"/> bytes, and slow ones, which have a <see cref="WaitingWrite.ExpectedTime"/>. Node
/// scheduler only.
/// </summary>
/// <remarks>
/// A batch takes small writes first, then the large writes that still fit. If no large write fits, the next batch
/// begins with a large write. So a small write waits for at most one large write, and large writes do not starve. One
/// slow write comes last. Slow writes are served by self-clocked fair queueing (Golestani 1994): while a client with
/// scripts of 200 ms runs one, a client with scripts of 10 ms runs twenty.
/// </remarks>
internal sealed class WriteQueue
{
    public const int MaxWrites = 8192;

    /// <summary>The size of all waiting writes at which the queue is full.</summary>
    public const long MaxBytes = 64L << 20;

    /// <summary>
    /// The same for the large and slow writes. The rest is reserved for small ones. The last write may exceed this
    /// size, because a value may be longer.
    /// </summary>
    public const long MaxLargeBytes = MaxBytes / 4 * 3;

    /// <summary>The size of a full batch. Its first write, a slow one and a reserved one can exceed it.</summary>
    public const int MaxBatchBytes = 1 << 20;

    /// <summary>The number of keys that a full batch reads, with the same exceptions.</summary>
    public const int MaxBatchKeys = 1024;

    // Writes that were taken for a batch and did not fit into it, or that go first. The next batch consists of only
    // these writes, or of the first one if one runs alone. They do not count against MaxWrites and MaxBytes.
    private readonly List<WaitingWrite> _putBack = [];

    private readonly Queue<WaitingWrite> _smallWrites = new();
    private readonly Queue<WaitingWrite> _largeWrites = new();
    private readonly PriorityQueue<WaitingWrite, TimeSpan> _slowWrites = new(); // by their virtual time of completion
    private TimeSpan _virtualTime; // that of the last slow write that was taken
    private long _smallBytes;
    private long _largeBytes;
    private bool _nextBatchBeginsWithLarge;

    public bool IsEmpty => !HasQuickWrites && !HasSlowWrites;

    public bool HasSlowWrites => _slowWrites.Count > 0;

    /// <summary>True if a write is waiting outside of the queue of slow writes.</summary>
    public bool HasQuickWrites => _putBack.Count + _smallWrites.Count + _largeWrites.Count > 0;

    /// <summary>True if a write is waiting that did not fit into its batch.</summary>
    public bool HasPutBack => _putBack.Count > 0;

    /// <summary>True if a further small write would probably join the next batch.</summary>
    public bool MayGrow => _putBack.Count == 0 && _smallBytes + _largeBytes < MaxBatchBytes / 2;

    /// <summary>Adds a write. Returns false if the queue is full.</summary>
    public bool TryAdd(WaitingWrite write)
    {
        if (
            _smallWrites.Count + _largeWrites.Count + _slowWrites.Count >= MaxWrites
            || _smallBytes + Math.Min(_largeBytes, MaxLargeBytes) >= MaxBytes
        )
        {
            return false;
        }

        if (write.SizeBytes <= Write.LargeWriteBytes && !write.IsSlow)
        {
            _smallWrites.Enqueue(write);
            _smallBytes += write.SizeBytes;
            return true;
        }

        if (_largeBytes >= MaxLargeBytes)
        {
            return false;
        }

        if (write.IsSlow)
        {
            _slowWrites.Enqueue(write, _virtualTime + write.ExpectedTime);
        }
        else
        {
            _largeWrites.Enqueue(write);
        }

        _largeBytes += write.SizeBytes;
        return true;
    }

    /// <summary>Puts back a write that did not fit into its batch. Such writes form the next batch.</summary>
    public void PutBack(WaitingWrite write) => _putBack.Add(write);

    /// <summary>Adds a write in front of the next batch, which can then exceed its limits by this write.</summary>
    public void PutFirst(WaitingWrite write)
    {
        List<WaitingWrite> others = TakeBatch(takesSlowWrite: false);
        _putBack.InsertRange(0, [write, .. others]);
    }

    public List<WaitingWrite> TakeBatch(bool takesSlowWrite = true)
    {
        List<WaitingWrite> batch = _putBack.Exists(static write => write.RunsAlone) ? [_putBack[0]] : [.. _putBack];
        if (batch.Count > 0)
        {
            _putBack.RemoveRange(0, batch.Count);
            return batch;
        }

        var size = new BatchSize();
        int largeWritesTaken = 0;
        if (_nextBatchBeginsWithLarge || _smallWrites.Count == 0)
        {
            largeWritesTaken += MoveToBatch(_largeWrites, ref _largeBytes, batch, ref size, maxWrites: 1);
        }

        MoveToBatch(_smallWrites, ref _smallBytes, batch, ref size);
        largeWritesTaken += MoveToBatch(_largeWrites, ref _largeBytes, batch, ref size);
        _nextBatchBeginsWithLarge = largeWritesTaken == 0 && _largeWrites.Count > 0;
        if (takesSlowWrite && _slowWrites.TryDequeue(out WaitingWrite? slow, out TimeSpan completion))
        {
            batch.Add(slow);
            _largeBytes -= slow.SizeBytes;
            _virtualTime = completion;
        }

        return batch;
    }

    /// <summary>Counts the pipelines of all waiting writes.</summary>
    public int CountPipelines() =>
        _putBack
            .Concat(_smallWrites)
            .Concat(_largeWrites)
            .Concat(_slowWrites.UnorderedItems.Select(static item => item.Element))
            .Sum(static write => write.Request.Pipelines.Length);

    /// <summary>Returns the keys that the next batch will probably read.</summary>
    public string[] PeekKeys() =>
        [.. _putBack.Concat(_smallWrites).SelectMany(static write => write.Keys).Take(MaxBatchKeys)];

    public IReadOnlyList<WaitingWrite> TakeAll()
    {
        IEnumerable<WaitingWrite> slow = _slowWrites.UnorderedItems.Select(static item => item.Element);
        WaitingWrite[] all = [.. _putBack, .. _smallWrites, .. _largeWrites, .. slow];
        _slowWrites.Clear();
        _putBack.Clear();
        _smallWrites.Clear();
        _largeWrites.Clear();
        _smallBytes = 0;
        _largeBytes = 0;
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
