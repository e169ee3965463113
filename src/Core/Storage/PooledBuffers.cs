using System.Buffers;

namespace Diststore.Core.Storage;

/// <summary>
/// Lends the buffers of long replies and rows. A new one would have to be zeroed, and from 85 KB on only a full garbage
/// collection frees it. A buffer that is never released is simply collected. Thread-safe.
/// </summary>
public static class PooledBuffers
{
    /// <summary>The size of the largest buffer that its owner keeps for itself.</summary>
    public const int MaxKeptBytes = 16 << 10;

    private const int MaxPooledBytes = 4 << 20;

    // It holds less than 24 MiB. The shared pool has no such bound, and no budget counts an idle buffer.
    private static readonly ArrayPool<byte> Pool = ArrayPool<byte>.Create(MaxPooledBytes, maxArraysPerBucket: 3);

    /// <summary>Returns the free part of a buffer. If that is too short, first moves to a larger buffer.</summary>
    /// <param name="buffer">An empty array, or a buffer from this method.</param>
    /// <param name="used">The number of bytes in the buffer.</param>
    /// <param name="further">The number of free bytes that are needed.</param>
    public static Span<byte> Reserve(ref byte[] buffer, int used, int further)
    {
        if (buffer.Length - used < further)
        {
            int size = Math.Max(checked(used + further), 2 * buffer.Length);
            byte[] larger = IsPooled(size) ? Pool.Rent(size) : new byte[size];
            buffer.AsSpan(0, used).CopyTo(larger);
            Release(buffer);
            buffer = larger;
        }

        return buffer.AsSpan(used);
    }

    /// <summary>Ends the use of a buffer. Nothing may refer to its bytes afterwards.</summary>
    public static void Release(byte[] buffer)
    {
        if (IsPooled(buffer.Length))
        {
            Pool.Return(buffer);
        }
    }

    private static bool IsPooled(int size) => size is > MaxKeptBytes and <= MaxPooledBytes;
}
