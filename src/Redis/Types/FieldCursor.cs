using System.Buffers.Binary;
using System.Security.Cryptography;

namespace Diststore.Redis.Types;

/// <summary>
/// The position of a scan in a <see cref="FieldTable"/>. A position means something only for one seed, so its number
/// also has a fingerprint of that seed.
/// </summary>
/// <param name="Bucket">The first bits of the hash code at which the scan goes on.</param>
/// <param name="Restarts">How often the scan has met another seed, and has begun again; at most 2.</param>
internal readonly record struct FieldCursor(uint Bucket, int Restarts)
{
    private const int BucketBits = 24;
    private const int DroppedBits = 32 - BucketBits;

    // A number has 46 bits, because Lua's tostring keeps 14 digits. The marker keeps it from being 0. That leaves 20
    // bits to tell seeds apart.
    private const long Marker = 1L << 44;
    private const long HasRestarted = 1L << 45;

    /// <summary>The lowest hash code of the bucket.</summary>
    public uint FirstHash => Bucket << DroppedBits;

    public static uint BucketOf(uint hash) => hash >> DroppedBits;

    /// <summary>Reads a number for a table with this seed. The number of another seed means the beginning.</summary>
    public static FieldCursor Decode(long number, long seed)
    {
        if (number == 0)
        {
            return default;
        }

        int restarts = (number & HasRestarted) == 0 ? 0 : 1;
        long bucket = (number & ~HasRestarted) ^ FingerprintOf(seed);
        bool hasSameSeed = bucket < 1 << BucketBits;
        return hasSameSeed ? new FieldCursor((uint)bucket, restarts) : new FieldCursor(Bucket: 0, restarts + 1);
    }

    /// <summary>Returns the number for clients, which is above 0.</summary>
    public long Encode(long seed)
    {
        long number = Bucket ^ FingerprintOf(seed);
        return Restarts == 0 ? number : number | HasRestarted;
    }

    // The fingerprint also masks the bucket, because the hash codes of known fields would give the seed away.
    private static long FingerprintOf(long seed)
    {
        Span<byte> input = stackalloc byte[sizeof(long)];
        Span<byte> digest = stackalloc byte[SHA256.HashSizeInBytes];
        BinaryPrimitives.WriteInt64BigEndian(input, seed);
        SHA256.HashData(input, digest);
        return Marker | (BinaryPrimitives.ReadInt64BigEndian(digest) & (Marker - 1));
    }
}
