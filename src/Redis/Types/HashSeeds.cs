using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Redis.Resp;

namespace Diststore.Redis.Types;

/// <summary>
/// The seeds for the hash codes of a <see cref="FieldTable"/>. Tables share them, so that a key keeps the order of its
/// fields when it is rebuilt, and a scan can go on. Only the tables that releases up to 0.5 have stored have a seed of
/// their own.
/// </summary>
internal static class HashSeeds
{
    /// <summary>
    /// The seed of a single leaf, which HTTP clients can read as the value of an inline key. A leaf is too small for
    /// equal hash codes to do harm.
    /// </summary>
    public const long Public = 0;

    /// <summary>
    /// Returns the cluster's seed for tables of several pages, and stores one if there is none. It is secret, so a
    /// client cannot choose fields that all have one cursor.
    /// </summary>
    public static long GetOrAddSecret(KeySpace keys)
    {
        if (keys.ValueOf(SystemKeys.HashSeed) is { } stored && Numbers.TryParse(stored, out long seed))
        {
            return seed;
        }

        // The batch's generator has only 2^31 states, which a client could try one by one.
        seed = keys.Random.NextInt64() ^ keys.Now.UtcTicks;
        keys.Put(SystemKeys.HashSeed, IntegerValue.Format(seed));
        return seed;
    }
}
