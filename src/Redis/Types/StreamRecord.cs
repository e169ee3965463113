using System.Buffers.Binary;

namespace Diststore.Redis.Types;

/// <summary>
/// An item in a tree of a stream (<c>docs/design/formats.md</c>): an entry, the state, a group, a consumer or a pending
/// entry.
/// </summary>
/// <param name="Name">The name of a group or a consumer, or the id of an entry.</param>
/// <param name="Parts">Fields and values, ids, or the name of the consumer that has a pending entry.</param>
/// <param name="Count">The number of removed entries, of read entries, or of deliveries.</param>
/// <param name="Time">The seen-time of a consumer, or the last delivery of an entry, in Unix milliseconds.</param>
/// <param name="ActiveTime">The last time at which a consumer got an entry, in Unix milliseconds.</param>
internal sealed record StreamRecord(
    ReadOnlyMemory<byte> Name,
    List<ReadOnlyMemory<byte>> Parts,
    long Count = 0,
    long Time = 0,
    long ActiveTime = StreamRecord.Unknown
)
{
    /// <summary>Stands for a number that is not known. No number is lower.</summary>
    public const long Unknown = -1;

    public UInt128 Id => StreamIds.Read(Name);

    /// <exception cref="FormatException">The value is malformed.</exception>
    public static StreamRecord Read(ReadOnlyMemory<byte> name, ReadOnlyMemory<byte> value)
    {
        var reader = new PageReader(value.ToArray());
        var record = new StreamRecord(
            name,
            [],
            reader.ReadVarint() - 1,
            reader.ReadVarint() - 1,
            reader.ReadVarint() - 1
        );
        while (!reader.IsAtEnd)
        {
            record.Parts.Add(reader.Bytes());
        }

        return record;
    }

    public byte[] ToValue()
    {
        var writer = new PageWriter();
        foreach (long number in (ReadOnlySpan<long>)[Count, Time, ActiveTime])
        {
            // A client can set a count to the highest number. Its overflow must not damage the record.
            writer.WriteVarint((number + 1) & long.MaxValue);
        }

        Parts.ForEach(part => writer.Bytes(part.Span));
        return writer.Finish();
    }
}

/// <summary>Converts the ids of entries. An id is one number: 64 bits of time, then 64 bits of sequence.</summary>
internal static class StreamIds
{
    public const int Bytes = 16;

    public static UInt128 Read(ReadOnlyMemory<byte> bytes) => BinaryPrimitives.ReadUInt128BigEndian(bytes.Span);

    public static byte[] ToBytes(this UInt128 id)
    {
        byte[] bytes = new byte[Bytes];
        BinaryPrimitives.WriteUInt128BigEndian(bytes, id);
        return bytes;
    }

    public static string ToText(this UInt128 id) => $"{(ulong)(id >> 64)}-{(ulong)id}";
}
