using System.Buffers.Binary;
using System.Numerics;
using System.Runtime.InteropServices;

namespace Diststore.Storage;

/// <summary>
/// Makes the records of a log readable that follow a damaged one. The engine skips the rest of a block there, because
/// the length of the damaged record could be wrong. Here the checksum shows whether it is. The format is that of
/// RocksDB's <c>db/log_format.h</c>.
/// </summary>
internal static class EngineLog
{
    /// <summary>The size of a block. No record crosses its end: longer ones are split.</summary>
    public const int BlockBytes = 32 << 10;

    // A record: checksum (4 bytes), length (2), type (1), data. The checksum is that of the type and the data.
    private const int LengthAt = 4;
    private const int TypeAt = 6;
    private const int HeaderBytes = 7;

    private const byte Whole = 1; // the type of a record that was not split
    private const int BatchHeaderBytes = 12; // sequence and count of a write batch
    private const byte Nothing = 0x0D; // an operation of a write batch that does nothing

    /// <summary>Replaces each damaged record by an empty write of the same length.</summary>
    /// <exception cref="IOException">The file cannot be read or written.</exception>
    public static void SkipDamage(string path)
    {
        using FileStream file = File.Open(path, FileMode.Open, FileAccess.ReadWrite);
        byte[] block = new byte[BlockBytes];
        for (int read; (read = file.ReadAtLeast(block, BlockBytes, throwOnEndOfStream: false)) > 0; )
        {
            if (SkipDamage(block.AsSpan(0, read)))
            {
                file.Position -= read;
                file.Write(block, 0, read);
            }
        }
    }

    private static bool SkipDamage(Span<byte> block)
    {
        bool hasDamage = false;
        for (Span<byte> rest = block; rest.Length >= HeaderBytes && rest[..HeaderBytes].ContainsAnyExcept((byte)0); )
        {
            uint checksum = BinaryPrimitives.ReadUInt32LittleEndian(rest);
            int length = BinaryPrimitives.ReadUInt16LittleEndian(rest[LengthAt..]);
            if (HeaderBytes + length > rest.Length || checksum != ChecksumOf(rest.Slice(TypeAt, length + 1)))
            {
                hasDamage = true;
                if (FindLength(rest[TypeAt..], checksum) is { } found)
                {
                    length = found;
                }
                else if (HeaderBytes + length <= rest.Length)
                {
                    Clear(rest.Slice(TypeAt, length + 1));
                    BinaryPrimitives.WriteUInt32LittleEndian(rest, ChecksumOf(rest.Slice(TypeAt, length + 1)));
                }
                else
                {
                    break; // more than one byte is damaged, or the log was cut
                }

                BinaryPrimitives.WriteUInt16LittleEndian(rest[LengthAt..], (ushort)length);
            }

            rest = rest[(HeaderBytes + length)..];
        }

        return hasDamage;
    }

    private static void Clear(Span<byte> typeAndData)
    {
        typeAndData.Fill(Nothing);
        typeAndData[..Math.Min(typeAndData.Length, 1 + BatchHeaderBytes)].Clear();
        typeAndData[0] = Whole;
    }

    // Returns the length of the data that has this checksum, if there is one.
    private static int? FindLength(ReadOnlySpan<byte> typeAndData, uint checksum)
    {
        uint sum = uint.MaxValue;
        for (int i = 0; i < typeAndData.Length; i++)
        {
            sum = BitOperations.Crc32C(sum, typeAndData[i]);
            if (Masked(sum) == checksum)
            {
                return i;
            }
        }

        return null;
    }

    private static uint ChecksumOf(ReadOnlySpan<byte> data)
    {
        uint sum = uint.MaxValue;
        foreach (ulong eight in MemoryMarshal.Cast<byte, ulong>(data))
        {
            sum = BitOperations.Crc32C(sum, eight);
        }

        foreach (byte one in data[(data.Length & ~7)..])
        {
            sum = BitOperations.Crc32C(sum, one);
        }

        return Masked(sum);
    }

    // The stored form, from RocksDB's util/crc32c.h.
    private static uint Masked(uint sum) => BitOperations.RotateRight(~sum, 15) + 0xA282EAD8;
}
