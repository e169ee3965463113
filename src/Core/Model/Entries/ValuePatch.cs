using System.Buffers;
using System.Buffers.Binary;

namespace Diststore.Core.Model.Entries;

/// <summary>
/// Describes a value by its difference from an earlier one, the <em>base</em>. A patch begins with the sequence of the
/// base and the length of the value. Each step then copies a range of the base, and adds bytes of its own. A patch
/// without steps keeps the base.
/// </summary>
public static class ValuePatch
{
    // Of a shorter value, a patch would save too little to pay for reading the base.
    private const int MinValueBytes = 512;

    // Limits the number of steps, and so the time of a search.
    private const int MaxPatchBytes = 64 << 10;

    internal const int HeaderBytes = sizeof(long) + sizeof(int);
    private const int StepBytes = 3 * sizeof(int); // offset and length in the base, number of added bytes

    // Behind a difference, a sample of the value is searched in a window of the base.
    private const int SampleBytes = 24;
    private const int WindowBytes = 8 << 10;

    /// <summary>Returns the patch that turns a base into a value; null unless it saves half of the bytes.</summary>
    public static byte[]? Between(long baseSequence, ReadOnlySpan<byte> former, ReadOnlySpan<byte> value)
    {
        if (value.Length < MinValueBytes)
        {
            return null;
        }

        byte[] buffer = ArrayPool<byte>.Shared.Rent(MaxPatchBytes);
        Span<byte> patch = buffer.AsSpan(0, Math.Min(MaxPatchBytes, value.Length / 2));
        BinaryPrimitives.WriteInt64BigEndian(patch, baseSequence);
        BinaryPrimitives.WriteInt32BigEndian(patch[sizeof(long)..], value.Length);
        int? stepBytes = former == value ? 0 : WriteSteps(former, value, patch[HeaderBytes..]);
        byte[]? result = stepBytes is { } bytes ? patch[..(HeaderBytes + bytes)].ToArray() : null;
        ArrayPool<byte>.Shared.Return(buffer);
        return result;
    }

    /// <summary>Returns the length of the value that a patch describes.</summary>
    public static int LengthOf(ReadOnlySpan<byte> patch) => BinaryPrimitives.ReadInt32BigEndian(patch[sizeof(long)..]);

    /// <summary>Returns the sequence of the entry that has the base.</summary>
    public static long BaseOf(ReadOnlySpan<byte> patch) => BinaryPrimitives.ReadInt64BigEndian(patch);

    /// <summary>Returns the value that a patch describes.</summary>
    /// <exception cref="InvalidDataException">The patch is malformed, or does not fit this base.</exception>
    public static byte[] Apply(byte[] former, ReadOnlySpan<byte> patch)
    {
        Require(patch.Length >= HeaderBytes);
        if (patch.Length == HeaderBytes && LengthOf(patch) == former.Length)
        {
            return former;
        }

        // No byte of the base is copied twice, so a wrong length cannot exhaust the memory.
        Require(patch.Length > HeaderBytes && (uint)LengthOf(patch) <= (long)former.Length + patch.Length);
        byte[] value = GC.AllocateUninitializedArray<byte>(LengthOf(patch));
        Span<byte> rest = value;
        for (patch = patch[HeaderBytes..]; !patch.IsEmpty; )
        {
            Require(patch.Length >= StepBytes);
            long offset = BinaryPrimitives.ReadUInt32BigEndian(patch);
            long copied = BinaryPrimitives.ReadUInt32BigEndian(patch[sizeof(int)..]);
            long added = BinaryPrimitives.ReadUInt32BigEndian(patch[(2 * sizeof(int))..]);
            patch = patch[StepBytes..];
            Require(offset + copied <= former.Length && added <= patch.Length && copied + added <= rest.Length);
            former.AsSpan((int)offset, (int)copied).CopyTo(rest);
            patch[..(int)added].CopyTo(rest[(int)copied..]);
            rest = rest[(int)(copied + added)..];
            patch = patch[(int)added..];
        }

        Require(rest.IsEmpty);
        return value;
    }

    // Returns the number of bytes written; null if the steps do not fit.
    private static int? WriteSteps(ReadOnlySpan<byte> former, ReadOnlySpan<byte> value, Span<byte> steps)
    {
        int used = 0;
        int offset = 0;
        while (!value.IsEmpty)
        {
            int copied = former[offset..].CommonPrefixLength(value);
            value = value[copied..];
            int room = steps.Length - used - StepBytes;
            (int added, int skipped) = FindAgreement(former[(offset + copied)..], value, room);
            if (added > room)
            {
                return null;
            }

            BinaryPrimitives.WriteInt32BigEndian(steps[used..], offset);
            BinaryPrimitives.WriteInt32BigEndian(steps[(used + sizeof(int))..], copied);
            BinaryPrimitives.WriteInt32BigEndian(steps[(used + (2 * sizeof(int)))..], added);
            value[..added].CopyTo(steps[(used + StepBytes)..]);
            used += StepBytes + added;
            offset += copied + skipped;
            value = value[added..];
        }

        return used;
    }

    // Returns how many bytes of the value and of the base precede the next part that both have.
    private static (int Added, int Skipped) FindAgreement(ReadOnlySpan<byte> former, ReadOnlySpan<byte> value, int room)
    {
        for (int at = sizeof(long); at + SampleBytes <= value.Length && at <= 2 * room; at = (2 * at) + sizeof(long))
        {
            // An overwritten range has moved nothing. Trying that first also keeps repeated patterns from misleading.
            ReadOnlySpan<byte> sample = value.Slice(at, SampleBytes);
            bool isInPlace = at < former.Length && former[at..].StartsWith(sample);
            int found = isInPlace ? at : former[..Math.Min(former.Length, WindowBytes)].IndexOf(sample);
            if (found >= 0)
            {
                while (at > 0 && found > 0 && value[at - 1] == former[found - 1])
                {
                    (at, found) = (at - 1, found - 1);
                }

                return (at, found);
            }
        }

        return (value.Length, 0);
    }

    private static void Require(bool condition)
    {
        if (!condition)
        {
            throw new InvalidDataException("a patch is malformed, or does not fit its base");
        }
    }
}
