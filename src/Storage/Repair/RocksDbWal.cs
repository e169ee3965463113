using System.Buffers.Binary;
using System.Numerics;

namespace Diststore.Storage.Repair;

/// <summary>
/// Patches a write-ahead log, so that RocksDB can read the records that follow a damaged record. Without the patch,
/// RocksDB would skip the rest of the block, because the length of the damaged record could be wrong. This class uses
/// the checksum to find out whether the length or the data is damaged. The format is that of RocksDB's
/// <c>db/log_format.h</c>.
/// </summary>
internal static class RocksDbWal
{
    /// <summary>The size of a block. RocksDB splits a record that would cross the end of a block.</summary>
    public const int BlockBytes = 32 << 10;

    // A record: checksum (4 bytes), length (2), type (1), data. The checksum covers the type and the data.
    private const int LengthOffset = 4;
    private const int TypeOffset = 6;
    private const int TypeBytes = 1;
    private const int HeaderBytes = 7;

    private const byte FullRecordType = 1; // the type of a record that was not split
    private const int BatchHeaderBytes = 12; // sequence and count of a write batch
    private const byte NoOperation = 0x0D; // an operation of a write batch that does nothing

    /// <summary>
    /// Patches each damaged record in the file. If only the record's length field is damaged, corrects that field.
    /// Otherwise overwrites the record with a write batch of the same length that does nothing.
    /// </summary>
    /// <exception cref="IOException">The file cannot be read or written.</exception>
    public static void PatchDamagedRecords(string path)
    {
        using FileStream file = File.Open(path, FileMode.Open, FileAccess.ReadWrite);
        byte[] block = new byte[BlockBytes];
        while (true)
        {
            int read = file.ReadAtLeast(block, BlockBytes, throwOnEndOfStream: false);
            if (read == 0)
            {
                return;
            }

            bool isPatched = PatchBlock(block.AsSpan(0, read));
            if (isPatched)
            {
                file.Position -= read;
                file.Write(block, 0, read);
            }
        }
    }

    // Returns true if the block had a damaged record.
    private static bool PatchBlock(Span<byte> block)
    {
        bool hasDamage = false;
        Span<byte> rest = block;
        while (StartsWithRecord(rest))
        {
            uint checksum = BinaryPrimitives.ReadUInt32LittleEndian(rest);
            int length = BinaryPrimitives.ReadUInt16LittleEndian(rest[LengthOffset..]);
            bool fitsInBlock = HeaderBytes + length <= rest.Length;
            if (!fitsInBlock || checksum != ChecksumOf(rest.Slice(TypeOffset, TypeBytes + length)))
            {
                hasDamage = true;
                if (FindLength(rest[TypeOffset..], checksum) is { } found)
                {
                    length = found; // only the length was damaged
                }
                else if (fitsInBlock)
                {
                    Span<byte> typeAndData = rest.Slice(TypeOffset, TypeBytes + length);
                    FillWithEmptyBatch(typeAndData);
                    BinaryPrimitives.WriteUInt32LittleEndian(rest, ChecksumOf(typeAndData));
                }
                else
                {
                    break; // the length and the data are both damaged, or the log was cut
                }

                BinaryPrimitives.WriteUInt16LittleEndian(rest[LengthOffset..], (ushort)length);
            }

            rest = rest[(HeaderBytes + length)..];
        }

        return hasDamage;
    }

    // The unused end of a block is filled with zeros.
    private static bool StartsWithRecord(ReadOnlySpan<byte> rest) =>
        rest.Length >= HeaderBytes && rest[..HeaderBytes].ContainsAnyExcept((byte)0);

    // Overwrites a record with an empty write batch: the record type, a batch header of zeros, and then NoOperation up
    // to the record's end.
    private static void FillWithEmptyBatch(Span<byte> typeAndData)
    {
        typeAndData.Fill(NoOperation);
        typeAndData[..Math.Min(typeAndData.Length, TypeBytes + BatchHeaderBytes)].Clear();
        typeAndData[0] = FullRecordType;
    }

    // Tries each length of the data, and returns the first length that gives this checksum; null if no length does.
    private static int? FindLength(ReadOnlySpan<byte> typeAndData, uint checksum)
    {
        uint sum = uint.MaxValue;
        for (int i = 0; i < typeAndData.Length; i++)
        {
            sum = BitOperations.Crc32C(sum, typeAndData[i]);
            if (Masked(sum) == checksum)
            {
                return i; // the bytes 0 to i match: the type, and i bytes of data
            }
        }

        return null;
    }

    private static uint ChecksumOf(ReadOnlySpan<byte> data)
    {
        uint sum = uint.MaxValue;
        foreach (byte next in data)
        {
            sum = BitOperations.Crc32C(sum, next);
        }

        return Masked(sum);
    }

    // Converts a running CRC-32C into the form that the log stores. The constants are from RocksDB's util/crc32c.h.
    private static uint Masked(uint sum) => BitOperations.RotateRight(~sum, 15) + 0xA282EAD8;
}
