using System.Buffers.Binary;
using System.Numerics;
using Diststore.Redis.Resp;

namespace Diststore.Redis.Commands.Strings;

/// <summary>
/// Estimates the number of distinct elements, with a standard error of 0.81 % (Flajolet et al., 2007). The hash of an
/// element selects one of 16,384 registers. That register keeps the longest run of zeros, plus 1, that the rest of any
/// such hash ended with. Hash, estimator and format are those of Redis, so values can move between both.
/// </summary>
/// <remarks>
/// A value has a header of 16 bytes: <c>HYLL</c>, the encoding, three unused bytes and a cached count. The
/// <em>dense</em> encoding has 6 bits for each register, the lowest first. The <em>sparse</em> one has runs of equal
/// registers: <c>00nnnnnn</c> and <c>01nnnnnn nnnnnnnn</c> are n + 1 zeros, and <c>1vvvvvnn</c> is n + 1 times v + 1.
/// </remarks>
internal sealed class HyperLogLog
{
    private const int IndexBits = 14;
    public const int RegisterCount = 1 << IndexBits;
    private const int RegisterBits = 6;
    private const int RegisterMask = (1 << RegisterBits) - 1;
    private const int MaxZeros = 64 - IndexBits;

    private const int HeaderBytes = 16;
    private const int EncodingAt = 4;
    private const byte Dense = 0;
    private const byte Sparse = 1;
    private const byte InvalidCountFlag = 0x80; // in the header's last byte; tells Redis to count again
    private const int DenseBytes = HeaderBytes + (RegisterCount * RegisterBits / 8);

    private const int MaxSparseBytes = 3000;
    private const int LongZerosFlag = 0x40;
    private const int ValueFlag = 0x80;
    private const int MaxShortZeros = 64;
    private const int MaxSparseValue = 32;
    private const int MaxValueRun = 4;

    private const string Corrupted = "INVALIDOBJ Corrupted HLL object detected";

    private readonly byte[] _registers = new byte[RegisterCount];

    /// <summary>Returns whether the first key is a string with the dense encoding.</summary>
    public static bool IsDense(CommandContext context) =>
        StringCommands.LengthOf(context) == DenseBytes
        && context.Keys.PartOf(context.Key, offset: 0, EncodingAt + 1).SequenceEqual("HYLL\0"u8);

    /// <summary>
    /// Adds an element to the first key, which is dense. Touches only its register, and returns whether that has
    /// changed.
    /// </summary>
    public static bool AddToDense(CommandContext context, ReadOnlySpan<byte> element)
    {
        (int index, int register) = RegisterOf(element);
        (int offset, int shift) = Math.DivRem(index * RegisterBits, 8);
        int length = shift + RegisterBits > 8 ? 2 : 1;
        Span<byte> bytes = stackalloc byte[sizeof(ushort)];
        context.Keys.PartOf(context.Key, HeaderBytes + offset, length).CopyTo(bytes);
        int bits = BinaryPrimitives.ReadUInt16LittleEndian(bytes);
        if (register <= ((bits >> shift) & RegisterMask))
        {
            return false;
        }

        bits = (bits & ~(RegisterMask << shift)) | (register << shift);
        BinaryPrimitives.WriteUInt16LittleEndian(bytes, (ushort)bits);
        StringCommands.Overwrite(context, HeaderBytes + offset, bytes[..length]);
        return true;
    }

    /// <summary>Marks the cached count of the first key as invalid, after <see cref="AddToDense"/>.</summary>
    public static void InvalidateCount(CommandContext context) =>
        StringCommands.Overwrite(context, HeaderBytes - 1, [InvalidCountFlag]);

    /// <summary>Adds an element. Returns whether a register has changed.</summary>
    public bool Add(ReadOnlySpan<byte> element)
    {
        (int index, int register) = RegisterOf(element);
        return Raise(index, register);
    }

    /// <summary>Adds the elements of a stored value, or throws <see cref="CommandException"/>.</summary>
    public void Merge(byte[] value)
    {
        bool hasHeader = value.Length >= HeaderBytes && value.AsSpan().StartsWith("HYLL"u8);
        if (hasHeader && value[EncodingAt] == Sparse)
        {
            MergeSparse(value.AsSpan(HeaderBytes));
            return;
        }

        bool isDense = hasHeader && value[EncodingAt] == Dense && value.Length == DenseBytes;
        CommandContext.Require(isDense, "WRONGTYPE Key is not a valid HyperLogLog string value.");
        int index = 0;
        for (int at = HeaderBytes; at < DenseBytes; at += 3)
        {
            // Three bytes hold four registers.
            int bits = value[at] | (value[at + 1] << 8) | (value[at + 2] << 16);
            for (int shift = 0; shift < 24; shift += RegisterBits)
            {
                Raise(index, (bits >> shift) & RegisterMask);
                index++;
            }
        }
    }

    /// <summary>Returns the value to store. It is sparse while that is short.</summary>
    public byte[] ToValue()
    {
        byte[] value = EncodeSparse() ?? EncodeDense();
        "HYLL"u8.CopyTo(value);
        value[HeaderBytes - 1] = InvalidCountFlag;
        return value;
    }

    /// <summary>Returns the estimate of the number of elements (Ertl, 2017).</summary>
    public long Estimate()
    {
        const double Alpha = 0.721347520444481703680; // 1 / (2 ln 2)
        Span<int> histogram = stackalloc int[RegisterMask + 1];
        foreach (byte register in _registers)
        {
            histogram[register]++;
        }

        double sum = RegisterCount * Tau(1 - ((double)histogram[MaxZeros + 1] / RegisterCount));
        for (int i = MaxZeros; i > 0; i--)
        {
            sum = (sum + histogram[i]) / 2;
        }

        sum += RegisterCount * Sigma((double)histogram[0] / RegisterCount);
        return (long)Math.Round(Alpha * RegisterCount * RegisterCount / sum, MidpointRounding.AwayFromZero);
    }

    private static (int Index, int Register) RegisterOf(ReadOnlySpan<byte> element)
    {
        ulong hash = MurmurHash64A(element);
        int zeros = Math.Min(BitOperations.TrailingZeroCount(hash >> IndexBits), MaxZeros);
        return ((int)(hash % RegisterCount), zeros + 1);
    }

    // The correction for registers that are still 0. Both series end when a further term changes nothing.
    private static double Sigma(double x)
    {
        double sum = x;
        double former = double.NaN;
        for (double weight = 1; sum != former; weight *= 2)
        {
            former = sum;
            x *= x;
            sum += x * weight;
        }

        return sum;
    }

    // The correction for registers that have reached their maximum.
    private static double Tau(double x)
    {
        double sum = 1 - x;
        double former = double.NaN;
        for (double weight = 0.5; sum != former; weight /= 2)
        {
            former = sum;
            x = Math.Sqrt(x);
            sum -= (1 - x) * (1 - x) * weight;
        }

        return sum / 3;
    }

    // Austin Appleby's function, with the seed of Redis.
    private static ulong MurmurHash64A(ReadOnlySpan<byte> bytes)
    {
        const ulong Seed = 0xadc83b19;
        const ulong Factor = 0xc6a4a7935bd1e995;
        const int Shift = 47;
        ulong hash = Seed ^ ((ulong)bytes.Length * Factor);
        for (; bytes.Length >= sizeof(ulong); bytes = bytes[sizeof(ulong)..])
        {
            ulong word = BinaryPrimitives.ReadUInt64LittleEndian(bytes) * Factor;
            word ^= word >> Shift;
            hash = (hash ^ (word * Factor)) * Factor;
        }

        if (!bytes.IsEmpty)
        {
            Span<byte> lastWord = stackalloc byte[sizeof(ulong)];
            bytes.CopyTo(lastWord);
            hash = (hash ^ BinaryPrimitives.ReadUInt64LittleEndian(lastWord)) * Factor;
        }

        hash = (hash ^ (hash >> Shift)) * Factor;
        return hash ^ (hash >> Shift);
    }

    private bool Raise(int index, int register)
    {
        bool isHigher = register > _registers[index];
        if (isHigher)
        {
            _registers[index] = (byte)register;
        }

        return isHigher;
    }

    private void MergeSparse(ReadOnlySpan<byte> runs)
    {
        int index = 0;
        for (int at = 0; at < runs.Length; at++)
        {
            int code = runs[at];
            if (code >= ValueFlag)
            {
                int end = index + (code % MaxValueRun) + 1;
                CommandContext.Require(end <= RegisterCount, Corrupted);
                for (; index < end; index++)
                {
                    Raise(index, ((code - ValueFlag) / MaxValueRun) + 1);
                }
            }
            else if (code >= LongZerosFlag)
            {
                at++;
                CommandContext.Require(at < runs.Length, Corrupted);
                index += ((code - LongZerosFlag) << 8) + runs[at] + 1;
            }
            else
            {
                index += code + 1;
            }

            CommandContext.Require(index <= RegisterCount, Corrupted);
        }

        CommandContext.Require(index == RegisterCount, Corrupted);
    }

    // Returns null if the registers need the dense encoding.
    private byte[]? EncodeSparse()
    {
        List<byte> value = [.. new byte[HeaderBytes]];
        value[EncodingAt] = Sparse;
        ReadOnlySpan<byte> rest = _registers;
        while (!rest.IsEmpty)
        {
            byte register = rest[0];
            int different = rest.IndexOfAnyExcept(register);
            int run = different < 0 ? rest.Length : different;
            if (register > 0)
            {
                run = Math.Min(run, MaxValueRun);
                value.Add((byte)(ValueFlag + ((register - 1) * MaxValueRun) + run - 1));
            }
            else
            {
                if (run > MaxShortZeros)
                {
                    value.Add((byte)(LongZerosFlag + ((run - 1) >> 8)));
                }

                value.Add((byte)(run - 1));
            }

            if (register > MaxSparseValue || value.Count > MaxSparseBytes)
            {
                return null;
            }

            rest = rest[run..];
        }

        return [.. value];
    }

    private byte[] EncodeDense()
    {
        byte[] value = new byte[DenseBytes];
        for (int index = 0; index < RegisterCount; index++)
        {
            int at = HeaderBytes + (index * RegisterBits / 8);
            int bits = _registers[index] << (index * RegisterBits % 8);
            value[at] |= (byte)bits;
            if (bits > byte.MaxValue)
            {
                value[at + 1] |= (byte)(bits >> 8);
            }
        }

        return value;
    }
}
