using Diststore.Core.Model.Entries;

namespace Diststore.Core.Replication.Primary;

/// <summary>Writes that wait to be ordered, in two lines: short ones and long ones. Node scheduler only.</summary>
/// <remarks>
/// A batch has short writes and any long ones that still fit, or it begins with a long one. These kinds alternate while
/// both lines have writes. A short write therefore waits for at most one long one.
/// </remarks>
internal sealed class WriteQueue
{
    /// <summary>Limit of waiting writes.</summary>
    public const int MaxWrites = 8192;

    /// <summary>Limit of the bytes of waiting writes.</summary>
    public const long MaxBytes = 64L << 20;

    /// <summary>Limit of the bytes of waiting long writes. The rest is reserved for short ones.</summary>
    public const long MaxLongBytes = MaxBytes / 4 * 3;

    /// <summary>Bytes of one batch. Only its first write may exceed this.</summary>
    public const int MaxBatchBytes = 1 << 20;

    /// <summary>Keys that one batch reads. Only its first write may exceed this.</summary>
    public const int MaxBatchKeys = 1024;

    private readonly Queue<WaitingWrite> _putBack = new(); // next in line; not counted in the limits
    private readonly Queue<WaitingWrite> _short = new();
    private readonly Queue<WaitingWrite> _long = new();
    private long _shortBytes;
    private long _longBytes;
    private bool _longIsNext;

    /// <summary>Whether no write is waiting.</summary>
    public bool IsEmpty => _putBack.Count + _short.Count + _long.Count == 0;

    /// <summary>Adds a write. Returns false if the queue is full.</summary>
    public bool TryAdd(WaitingWrite write)
    {
        bool isLong = write.SizeBytes > Write.LongBytes;
        if (
            _short.Count + _long.Count >= MaxWrites
            || _shortBytes + _longBytes + write.SizeBytes > MaxBytes
            || (isLong && _longBytes + write.SizeBytes > MaxLongBytes)
        )
        {
            return false;
        }

        (isLong ? _long : _short).Enqueue(write);
        (isLong ? ref _longBytes : ref _shortBytes) += write.SizeBytes;
        return true;
    }

    /// <summary>Returns writes that did not fit into their batch. They form the next one.</summary>
    public void PutBack(IEnumerable<WaitingWrite> writes)
    {
        foreach (WaitingWrite write in writes)
        {
            _putBack.Enqueue(write);
        }
    }

    /// <summary>Takes the writes of the next batch.</summary>
    public List<WaitingWrite> TakeBatch()
    {
        List<WaitingWrite> batch = [.. _putBack];
        if (batch.Count > 0)
        {
            _putBack.Clear();
            return batch;
        }

        var taken = new Taken();
        if (_longIsNext || _short.Count == 0)
        {
            Take(_long, ref _longBytes, batch, ref taken);
        }

        int longOnes = batch.Count;
        while (Take(_short, ref _shortBytes, batch, ref taken)) { }

        while (Take(_long, ref _longBytes, batch, ref taken))
        {
            longOnes++;
        }

        _longIsNext = longOnes == 0 && _long.Count > 0;
        return batch;
    }

    /// <summary>Removes and returns all writes.</summary>
    public IReadOnlyList<WaitingWrite> TakeAll()
    {
        WaitingWrite[] all = [.. _putBack, .. _short, .. _long];
        _putBack.Clear();
        _short.Clear();
        _long.Clear();
        _shortBytes = _longBytes = 0;
        return all;
    }

    private static bool Take(Queue<WaitingWrite> line, ref long lineBytes, List<WaitingWrite> batch, ref Taken taken)
    {
        if (
            !line.TryPeek(out WaitingWrite? next)
            || (
                batch.Count > 0
                && (taken.Bytes + next.SizeBytes > MaxBatchBytes || taken.Keys + next.KeyCount > MaxBatchKeys)
            )
        )
        {
            return false;
        }

        line.Dequeue();
        lineBytes -= next.SizeBytes;
        taken = new Taken(taken.Bytes + next.SizeBytes, taken.Keys + next.KeyCount);
        batch.Add(next);
        return true;
    }

    // The size of the batch that is being taken.
    private readonly record struct Taken(long Bytes, int Keys);
}
