using System.Globalization;
using Diststore.Core.Model.Commands;

namespace Diststore.Core.Model.Stores;

/// <summary>
/// Assigns keys to Redis databases by their prefixes. Each store counts its keys by database, so the prefixes belong to
/// the store's format.
/// </summary>
public static class DatabasePrefixes
{
    /// <summary>The number of databases.</summary>
    public const int Count = 16;

    /// <summary>The beginning of the prefixes. Database 0 has all keys with another beginning.</summary>
    public const string Reserved = "redis/";

    // Database 0 has a prefix too, for its encoded keys.
    private static readonly string[] Prefixes =
    [
        $"{Reserved}0/%/",
        .. Enumerable.Range(1, Count - 1).Select(static database => $"{Reserved}{database}/"),
    ];

    /// <summary>Returns the prefix that all keys of a database have.</summary>
    public static string PrefixOf(int database) => database == 0 ? "" : Prefixes[database];

    /// <summary>Returns whether a key is below <see cref="Reserved"/>. False for null.</summary>
    public static bool IsReserved(string? key) => key?.StartsWith(Reserved, StringComparison.Ordinal) == true;

    /// <summary>
    /// Returns whether a delete by this prefix spares the keys below <see cref="Reserved"/>. It does if the prefix is
    /// only a part of that text, such as <c>r</c>, because its user does not think of the other databases.
    /// </summary>
    public static bool AreSparedBy(string prefix) =>
        prefix.Length > 0 && prefix.Length < Reserved.Length && Reserved.StartsWith(prefix, StringComparison.Ordinal);

    /// <summary>Returns the database of a key, or -1 if it is in none.</summary>
    public static int Of(string key)
    {
        if (!IsReserved(key))
        {
            return 0;
        }

        ReadOnlySpan<char> rest = key.AsSpan(Reserved.Length);
        ReadOnlySpan<char> digits = rest[..Math.Max(0, rest.IndexOf('/'))];
        bool isDatabase = byte.TryParse(digits, CultureInfo.InvariantCulture, out byte database) && database < Count;

        // The prefix excludes other spellings of the number, such as 01, and the keys of database 0 that are not
        // encoded.
        return isDatabase && key.StartsWith(Prefixes[database], StringComparison.Ordinal) ? database : -1;
    }
}

/// <summary>The numbers of keys in the databases. An expired key counts until it is deleted.</summary>
/// <param name="Values">The number of keys in each database, and then the number of those with an expiry time.</param>
[GenerateSerializer, Immutable, Alias("diststore.keycounts")]
public sealed record KeyCounts([property: Id(0)] long[] Values)
{
    /// <summary>The length of <see cref="Values"/>.</summary>
    public const int Length = 2 * DatabasePrefixes.Count;

    /// <summary>Returns the number of keys in a database.</summary>
    public long KeysOf(int database) => Values[database];

    /// <summary>Returns the number of keys with an expiry time in a database.</summary>
    public long ExpiringOf(int database) => Values[DatabasePrefixes.Count + database];

    /// <inheritdoc/>
    public bool Equals(KeyCounts? other) => Values.AsSpan().SequenceEqual(other?.Values);

    /// <inheritdoc/>
    public override int GetHashCode() => Values[0].GetHashCode();
}

/// <summary>The primary's figures about all keys.</summary>
/// <param name="Counts">The numbers of keys.</param>
/// <param name="LiveBytes">See <see cref="StoreState.LiveBytes"/>.</param>
/// <param name="MaxBytes">The quota; 0 for none.</param>
/// <param name="EvictedKeys">The keys that the primary has evicted since it took its role.</param>
/// <param name="Disks">The number of disks that have each acknowledged write.</param>
/// <param name="EvictableDatabases">The databases from which the primary evicts.</param>
/// <param name="EventFlags">The cluster's flags for keyspace events.</param>
/// <param name="ExpiredKeys">The keys that the primary has removed for their expiry since it took its role.</param>
/// <param name="PeakBytes">The highest <paramref name="LiveBytes"/> since the primary took its role.</param>
/// <param name="Timeline">The id of the primary's timeline.</param>
/// <param name="Flushes">The numbers of all flushes.</param>
/// <param name="PendingFlushes">The number of flushes whose keys <paramref name="Counts"/> still includes.</param>
[GenerateSerializer, Immutable, Alias("diststore.keytotals")]
public sealed record KeyTotals(
    [property: Id(0)] KeyCounts Counts,
    [property: Id(1)] long LiveBytes,
    [property: Id(2)] long MaxBytes,
    [property: Id(3)] long EvictedKeys,
    [property: Id(4)] int Disks,
    [property: Id(5)] int[] EvictableDatabases,
    [property: Id(6)] KeyEventMask EventFlags = KeyEventMask.None,
    [property: Id(7)] long ExpiredKeys = 0,
    [property: Id(8)] long PeakBytes = 0,
    [property: Id(9)] Guid Timeline = default,
    [property: Id(10)] FlushCounts Flushes = default,
    [property: Id(11)] int PendingFlushes = 0
);
