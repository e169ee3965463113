using System.Buffers;
using System.Buffers.Binary;

namespace Diststore.Storage.Recent;

/// <summary>
/// Sorts the keys of a <see cref="WriteTable"/> when a scan or the fold needs them, so that writes pay nothing for the
/// order. The keys that are new since the last call become a sorted <em>run</em> of key numbers. Runs of similar size are
/// merged, so there are only a few, and no key is sorted twice. Thread-safe.
/// </summary>
internal sealed class SortedKeys(WriteTable table)
{
    private const int MinSizeRatio = 4; // of a run to the next one
    private const int HeadBytes = sizeof(long) - 1;

    private readonly List<int[]> _runs = []; // also serves as the lock
    private int _count;

    /// <summary>Returns runs that together have all keys.</summary>
    public int[][] InRuns() => Update(MinSizeRatio);

    /// <summary>Returns the numbers of all keys in their order.</summary>
    public int[] All() => Update(minSizeRatio: int.MaxValue) is [var only] ? only : [];

    private int[][] Update(long minSizeRatio)
    {
        lock (_runs)
        {
            if (table.KeyCount - _count is > 0 and var added)
            {
                int[] run = [.. Enumerable.Range(_count, added)];
                Sort(run);
                _runs.Add(run);
                _count += added;
            }

            while (_runs is [.., var earlier, var later] && earlier.Length < minSizeRatio * later.Length)
            {
                _runs[^2] = Merge(earlier, later);
                _runs.RemoveAt(_runs.Count - 1);
            }

            return [.. _runs];
        }
    }

    // Comparing two keys would miss the processor's cache. So this sorts numbers, the heads, which hold the first bytes
    // in which the keys differ. Each group of equal heads is then sorted in the same way by its further bytes.
    private void Sort(int[] keys)
    {
        ulong[] heads = ArrayPool<ulong>.Shared.Rent(keys.Length);
        Stack<(int Start, int End, int Depth)> groups = new([(0, keys.Length, 0)]);
        while (groups.TryPop(out (int Start, int End, int Depth) group))
        {
            (int start, int end, int depth) = group;
            depth += CommonLength(keys.AsSpan(start..end), depth);
            for (int i = start; i < end; i++)
            {
                heads[i] = HeadOf(table.KeyOf(keys[i])[depth..]);
            }

            heads.AsSpan(start..end).Sort(keys.AsSpan(start..end));
            while (start < end)
            {
                int equal = heads.AsSpan(start..end).IndexOfAnyExcept(heads[start]) is > 0 and var n ? n : end - start;
                if (equal > 1)
                {
                    groups.Push((start, start + equal, depth + HeadBytes));
                }

                start += equal;
            }
        }

        ArrayPool<ulong>.Shared.Return(heads);
    }

    private int CommonLength(ReadOnlySpan<int> keys, int depth)
    {
        ReadOnlySpan<byte> common = table.KeyOf(keys[0])[depth..];
        for (int i = 1; i < keys.Length && !common.IsEmpty; i++)
        {
            common = common[..common.CommonPrefixLength(table.KeyOf(keys[i])[depth..])];
        }

        return common.Length;
    }

    // The last byte tells a key that has ended from one that goes on with zeros.
    private static ulong HeadOf(ReadOnlySpan<byte> key)
    {
        if (key.Length > HeadBytes)
        {
            return BinaryPrimitives.ReadUInt64BigEndian(key) | byte.MaxValue;
        }

        Span<byte> head = [0, 0, 0, 0, 0, 0, 0, (byte)key.Length];
        key.CopyTo(head);
        return BinaryPrimitives.ReadUInt64BigEndian(head);
    }

    private int[] Merge(ReadOnlySpan<int> left, ReadOnlySpan<int> right)
    {
        int[] merged = GC.AllocateUninitializedArray<int>(left.Length + right.Length);
        int l = 0;
        int r = 0;
        while (l < left.Length && r < right.Length)
        {
            bool isLeftFirst = table.KeyOf(left[l]).SequenceCompareTo(table.KeyOf(right[r])) < 0;
            merged[l + r] = isLeftFirst ? left[l++] : right[r++];
        }

        (l < left.Length ? left[l..] : right[r..]).CopyTo(merged.AsSpan(l + r));
        return merged;
    }
}
