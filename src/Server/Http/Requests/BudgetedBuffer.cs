using System.Buffers;
using System.Numerics;
using Diststore.Server.Limits;

namespace Diststore.Server.Http.Requests;

/// <summary>Result of <see cref="BudgetedBuffer.Append"/>.</summary>
internal enum BufferResult
{
    /// <summary>The bytes were added.</summary>
    Done = 0,

    /// <summary>The buffer would exceed its maximum length.</summary>
    TooLong = 1,

    /// <summary>The <see cref="MemoryLimiter"/> has no memory left.</summary>
    OutOfMemoryBudget = 2,
}

/// <summary>
/// Collects a request's body, and reserves memory in <paramref name="lease"/> before it allocates. The first segment
/// starts with <see cref="FirstBytes"/> and doubles up to <see cref="MemoryLimiter.StepBytes"/>, so that a slow client
/// holds little memory. All later segments have that size. If the body has a known length and fits into one segment,
/// that segment becomes the result without a copy.
/// </summary>
internal sealed class BudgetedBuffer(MemoryLease lease, int maxBytes, long? expectedBytes) : IDisposable
{
    /// <summary>The initial size in bytes, unless a shorter body is expected.</summary>
    public const int FirstBytes = 4 * 1024;

    private readonly List<byte[]> _segments = [];
    private readonly bool _fitsOneSegment = expectedBytes <= MemoryLimiter.StepBytes;
    private int _firstSize; // reserved bytes of the first segment
    private int _usedInLast; // bytes

    /// <summary>The number of bytes that were added.</summary>
    public int Length { get; private set; }

    private int MaxFirstSize => _fitsOneSegment ? (int)expectedBytes! : MemoryLimiter.StepBytes;

    // True if the first segment has exactly the length of the body. It is then not from the pool, and must not go
    // there.
    private bool HasFinalArray => _fitsOneSegment && _firstSize == MaxFirstSize;

    private int FreeInLast => SizeOf(_segments.Count - 1) - _usedInLast;

    /// <summary>Adds bytes. After a failure the buffer is incomplete.</summary>
    public BufferResult Append(ReadOnlySpan<byte> bytes)
    {
        bool exceedsExpected = _fitsOneSegment && bytes.Length > expectedBytes - Length;
        if (exceedsExpected || bytes.Length > maxBytes - Length)
        {
            return BufferResult.TooLong;
        }

        while (bytes.Length > 0)
        {
            if (FreeInLast == 0 && !TryGrow(bytes.Length))
            {
                return BufferResult.OutOfMemoryBudget;
            }

            int length = Math.Min(bytes.Length, FreeInLast);
            bytes[..length].CopyTo(_segments[^1].AsSpan(_usedInLast));
            bytes = bytes[length..];
            _usedInLast += length;
            Length += length;
        }

        return BufferResult.Done;
    }

    /// <summary>Returns all bytes and releases the unused part of the reservation. Call it once, at the end.</summary>
    public byte[] ToArray()
    {
        if (HasFinalArray && Length > 0 && Length == _firstSize)
        {
            return _segments[0];
        }

        // The lease does not cover this copy. Both copies exist only briefly, at most once for each running thread.
        byte[] all = new byte[Length];
        int copied = 0;
        long reserved = 0;
        for (int i = 0; i < _segments.Count; i++)
        {
            int length = Math.Min(SizeOf(i), Length - copied);
            _segments[i].AsSpan(0, length).CopyTo(all.AsSpan(copied));
            copied += length;
            reserved += SizeOf(i);
        }

        lease.Release(reserved - Length);
        return all;
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        int firstPooled = HasFinalArray ? 1 : 0;
        for (int i = firstPooled; i < _segments.Count; i++)
        {
            ArrayPool<byte>.Shared.Return(_segments[i]);
        }

        _segments.Clear();
    }

    private int SizeOf(int segment) => segment > 0 ? MemoryLimiter.StepBytes : _firstSize;

    // Enlarges the first segment up to its maximum, then adds segments.
    private bool TryGrow(int bytes)
    {
        if (_firstSize < MaxFirstSize)
        {
            return TryEnlargeFirstSegment(bytes);
        }

        return TryAddSegment();
    }

    private bool TryEnlargeFirstSegment(int bytes)
    {
        int needed = _usedInLast + Math.Min(bytes, MaxFirstSize);
        int powerOfTwo = (int)BitOperations.RoundUpToPowerOf2((uint)needed);
        int size = Math.Min(MaxFirstSize, Math.Max(FirstBytes, powerOfTwo));
        if (!lease.TryAcquire(size - _firstSize))
        {
            return false;
        }

        byte[] segment = Allocate(size);
        if (_segments.Count > 0)
        {
            _segments[0].AsSpan(0, _usedInLast).CopyTo(segment);
            ArrayPool<byte>.Shared.Return(_segments[0]);
            _segments.Clear();
        }

        _segments.Add(segment);
        _firstSize = size;
        return true;
    }

    private bool TryAddSegment()
    {
        if (!lease.TryAcquire(MemoryLimiter.StepBytes))
        {
            return false;
        }

        _segments.Add(Allocate(MemoryLimiter.StepBytes));
        _usedInLast = 0;
        return true;
    }

    private byte[] Allocate(int size)
    {
        bool isFinalArray = _fitsOneSegment && size == MaxFirstSize;
        return isFinalArray ? new byte[size] : ArrayPool<byte>.Shared.Rent(size);
    }
}
