using System.Buffers.Binary;
using Diststore.Core.Model.Entries;

namespace Diststore.Core.Model.Commands;

/// <summary>
/// The numbers of all flushes of a cluster. They are stored with a flush's first delete. So an import that finds a key
/// missing can tell whether a flush has deleted it, also after a failover.
/// </summary>
/// <param name="OfAll">The number of FLUSHALL.</param>
/// <param name="OfOneDatabase">The number of FLUSHDB.</param>
[GenerateSerializer, Immutable, Alias("diststore.flushcounts")]
public readonly record struct FlushCounts([property: Id(0)] long OfAll, [property: Id(1)] long OfOneDatabase)
{
    /// <summary>Reads the value of <see cref="SystemKeys.FlushCounts"/>; null stands for no flushes.</summary>
    public static FlushCounts Decode(byte[]? value)
    {
        if (value is null)
        {
            return default;
        }

        long ofAll = BinaryPrimitives.ReadInt64LittleEndian(value);
        long ofOneDatabase = BinaryPrimitives.ReadInt64LittleEndian(value.AsSpan(sizeof(long)));
        return new FlushCounts(ofAll, ofOneDatabase);
    }

    /// <summary>Counts a flush.</summary>
    public static void Add(KeySpace keys, bool isOfAll)
    {
        FlushCounts counts = Decode(keys.ValueOf(SystemKeys.FlushCounts));
        byte[] value = new byte[2 * sizeof(long)];
        BinaryPrimitives.WriteInt64LittleEndian(value, counts.OfAll + (isOfAll ? 1 : 0));
        BinaryPrimitives.WriteInt64LittleEndian(value.AsSpan(sizeof(long)), counts.OfOneDatabase + (isOfAll ? 0 : 1));
        keys.Put(SystemKeys.FlushCounts, value);
    }
}
