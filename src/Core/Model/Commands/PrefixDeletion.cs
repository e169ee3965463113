using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;

namespace Diststore.Core.Model.Commands;

/// <summary>Deletes the keys with some prefixes, page by page. Flushes and HTTP's delete by prefix both use it.</summary>
/// <param name="Prefixes">The prefixes, in key order. They do not overlap.</param>
/// <param name="Spared">The keys below <see cref="DatabasePrefixes.Reserved"/> that stay.</param>
/// <param name="Through">A key with a higher sequence stays.</param>
/// <param name="Writer">See <see cref="Command.Writer"/>.</param>
/// <param name="After">The key after which the next page begins.</param>
[GenerateSerializer, Immutable, Alias("diststore.prefixdeletion")]
public sealed record PrefixDeletion(
    [property: Id(0)] string[] Prefixes,
    [property: Id(1)] SparedKeys Spared,
    [property: Id(2)] long Through = long.MaxValue,
    [property: Id(3)] string? Writer = null,
    [property: Id(4)] string After = ""
)
{
    /// <summary>True if it is well-formed, and selects no system keys.</summary>
    internal bool IsValid =>
        After is not null && Prefixes?.All(static prefix => prefix is not null && !SystemKeys.IsSystem(prefix)) == true;

    /// <summary>Returns whether a key is among those to delete, if it is old enough.</summary>
    public bool Includes(string key) =>
        !SystemKeys.IsSystem(key)
        && FindEndOfSpared(key) is null
        && Array.Exists(Prefixes, prefix => key.StartsWith(prefix, StringComparison.Ordinal));

    /// <summary>Returns whether some keys of a database may be among those to delete.</summary>
    public bool MayInclude(int database) =>
        Includes(DatabasePrefixes.PrefixOf(database))
        || Prefixes.Select(DatabasePrefixes.Of).Any(ofPrefix => ofPrefix == database || ofPrefix < 0);

    /// <summary>Deletes the next page. Returns the rest, or null at the end, and the keys that had existed.</summary>
    public (PrefixDeletion? Remaining, List<string> Deleted) DeletePage(KeySpace keys, int maxKeys)
    {
        if (Prefixes is [])
        {
            return (null, []);
        }

        // Expired keys get their tombstones too. Otherwise DBSIZE would still count them.
        HeaderPage page = keys.Scan(Prefixes[0], After, maxKeys, includesExpired: true);
        List<string> deleted = [];
        foreach (EntryHeader header in page.Headers.Where(header => header.Version.Sequence <= Through))
        {
            if (Includes(header.Key) && keys.Delete(header.Key))
            {
                deleted.Add(header.Key);
            }
        }

        // A page can end among the spared keys. Otherwise each deletion would read all keys of the other databases.
        if (page.Next is { } next)
        {
            return (this with { After = FindEndOfSpared(next) ?? next }, deleted);
        }

        return (Prefixes.Length > 1 ? this with { Prefixes = Prefixes[1..] } : null, deleted);
    }

    // For a spared key, returns a key through which a scan finds only spared ones. Otherwise returns null.
    private string? FindEndOfSpared(string key)
    {
        string? prefix = Spared switch
        {
            SparedKeys.Reserved when DatabasePrefixes.IsReserved(key) => DatabasePrefixes.Reserved,
            SparedKeys.OtherDatabases when DatabasePrefixes.Of(key) is > 0 and var other => DatabasePrefixes.PrefixOf(
                other
            ),
            SparedKeys.OtherDatabases when DatabasePrefixes.Of(key) < 0 => key,
            _ => null,
        };
        string? end = prefix is null || prefix == key ? prefix : prefix + "\U0010FFFF";
        return end is not null && KeyOrder.Instance.Compare(end, key) < 0 ? key : end;
    }
}

/// <summary>The keys that a <see cref="PrefixDeletion"/> leaves although they have its prefix.</summary>
public enum SparedKeys
{
    /// <summary>No keys.</summary>
    None = 0,

    /// <summary>The keys that are not in database 0.</summary>
    OtherDatabases = 1,

    /// <summary>All keys below <see cref="DatabasePrefixes.Reserved"/>.</summary>
    Reserved = 2,
}
