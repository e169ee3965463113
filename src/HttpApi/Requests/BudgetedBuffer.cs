using System.Buffers;
using System.Numerics;
using Diststore.Server.Limits;

namespace Diststore.HttpApi.Requests;

/// <summary>Result of <see cref="BudgetedBuffer.Append"/>.</summary>
internal enum BufferResult
{
    /// <summary>The bytes were added.</summary>
    Done = 0,

    /// <summary>The buffer would exceed its maximum length.</summary>
    TooLong = 1,

    /// <summary>The <see cref="MemoryBudget"/> has no memory left.</summary>
    OutOfMemoryBudget = 2,
}

/// <summary>
/// Collects a request's body in <i>segments</i> (arrays), and reserves their memory in <paramref name="account"/>
/// before allocating them. The size of the first segment starts at <see cref="FirstBytes"/> and doubles up to
/// <see cref="SegmentBytes"/>, so that a slow client holds little memory. Each later segment has
/// <see cref="SegmentBytes"/>. If <paramref name="expectedBytes"/>, the request's Content-Length, is known and fits
/// into one segment, that segment becomes the result without a copy.
/// </summary>
internal sealed class BudgetedBuffer(ClientAccount account, int maxBytes, long? expectedBytes) : IDisposable
{
    /// <summary>The initial size of the first segment in bytes, unless a shorter body is expected.</summary>
    public const int FirstBytes = 4 * 1024;

    /// <summary>The size of a full segment in bytes.</summary>
    public const int SegmentBytes = 64 * 1024;

    private readonly List<byte[]> _segments = [];
    private readonly bool _fitsOneSegment = expectedBytes <= SegmentBytes; // false if expectedBytes is null
    private int _firstSegmentSize; // the bytes that may be used; the rented array itself can be longer
    private int _usedInLastSegment; // bytes

    /// <summary>The number of bytes that were added.</summary>
    public int Length { get; private set; }

    /// <summary>The most bytes that the buffer may still have to reserve.</summary>
    public long UnreservedBytes => (expectedBytes ?? maxBytes) + SegmentBytes - account.HeldBytes;

    private int MaxFirstSegmentSize => _fitsOneSegment ? (int)expectedBytes! : SegmentBytes;

    // True if the first segment has exactly the expected length of the body, so that ToArray can return it. Allocate
    // does not rent such a segment from the array pool, so Dispose must not return it to the pool.
    private bool IsFirstSegmentTheResult => _fitsOneSegment && _firstSegmentSize == MaxFirstSegmentSize;

    private int FreeInLastSegment => SizeOf(_segments.Count - 1) - _usedInLastSegment;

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
            if (FreeInLastSegment == 0 && !TryGrow(bytes.Length))
            {
                return BufferResult.OutOfMemoryBudget;
            }

            int length = Math.Min(bytes.Length, FreeInLastSegment);
            bytes[..length].CopyTo(_segments[^1].AsSpan(_usedInLastSegment));
            bytes = bytes[length..];
            _usedInLastSegment += length;
            Length += length;
        }

        return BufferResult.Done;
    }

    /// <summary>
    /// Returns all bytes and releases the unused part of the reservation. Call this method once, after the last
    /// <see cref="Append"/>.
    /// </summary>
    public byte[] ToArray()
    {
        if (IsFirstSegmentTheResult && Length > 0 && Length == _firstSegmentSize)
        {
            return _segments[0];
        }

        // No memory is reserved for this copy. The copy and the segments exist together only until the caller disposes
        // of this buffer, and the caller does not await before that. So the memory limit is exceeded by at most one
        // body for each running thread.
        byte[] all = new byte[Length];
        int copied = 0;
        for (int i = 0; i < _segments.Count; i++)
        {
            int length = Math.Min(SizeOf(i), Length - copied);
            _segments[i].AsSpan(0, length).CopyTo(all.AsSpan(copied));
            copied += length;
        }

        account.Release(account.HeldBytes - Length);
        return all;
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        int firstPooledIndex = IsFirstSegmentTheResult ? 1 : 0;
        for (int i = firstPooledIndex; i < _segments.Count; i++)
        {
            ArrayPool<byte>.Shared.Return(_segments[i]);
        }

        _segments.Clear();
    }

    private int SizeOf(int segment) => segment > 0 ? SegmentBytes : _firstSegmentSize;

    // Enlarges the first segment up to its maximum, then adds segments.
    private bool TryGrow(int incomingBytes)
    {
        if (_firstSegmentSize < MaxFirstSegmentSize)
        {
            return TryEnlargeFirstSegment(incomingBytes);
        }

        return TryAddSegment();
    }

    private bool TryEnlargeFirstSegment(int incomingBytes)
    {
        int needed = _usedInLastSegment + Math.Min(incomingBytes, MaxFirstSegmentSize);
        int powerOfTwo = (int)BitOperations.RoundUpToPowerOf2((uint)needed);
        int size = Math.Min(MaxFirstSegmentSize, Math.Max(FirstBytes, powerOfTwo));
        if (!TryHold(size))
        {
            return false;
        }

        byte[] segment = Allocate(size);
        if (_segments.Count > 0)
        {
            _segments[0].AsSpan(0, _usedInLastSegment).CopyTo(segment);
            ArrayPool<byte>.Shared.Return(_segments[0]);
            _segments.Clear();
        }

        _segments.Add(segment);
        _firstSegmentSize = size;
        return true;
    }

    private bool TryAddSegment()
    {
        if (!TryHold((_segments.Count + 1L) * SegmentBytes))
        {
            return false;
        }

        _segments.Add(Allocate(SegmentBytes));
        _usedInLastSegment = 0;
        return true;
    }

    // The account holds nothing but this body, and may have reserved for it in advance.
    private bool TryHold(long bytes) => account.TryReserve(Math.Max(0, bytes - account.HeldBytes));

    private byte[] Allocate(int size)
    {
        bool becomesTheResult = _fitsOneSegment && size == MaxFirstSegmentSize;
        return becomesTheResult ? new byte[size] : ArrayPool<byte>.Shared.Rent(size);
    }
}
