using System.Text;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Redis.Commands.Collections;
using Diststore.Redis.Resp;

namespace Diststore.Redis.Commands.Keys;

/// <summary>
/// A whole flush, or the step of a flush by pages that deletes the next <see cref="UnackedPops"/>. The reply of such a
/// step is <paramref name="After"/> for the next one in UTF-8; empty at the end.
/// </summary>
/// <param name="IdPrefix">The prefix of the ids of the pops.</param>
/// <param name="Writable">The keys that the client's access token may delete.</param>
/// <param name="After">The pop after which the step begins.</param>
/// <param name="DeletesKeys">
/// True for a whole flush, which deletes all pops and all keys. Its reply is OK, or an error if they are too many.
/// </param>
/// <param name="Database">The database; null for all.</param>
[GenerateSerializer, Immutable, Alias("redis.flushpops")]
internal sealed record FlushStep(
    [property: Id(0)] string IdPrefix,
    [property: Id(1)] PrefixSet Writable,
    [property: Id(2)] string After,
    [property: Id(3)] bool DeletesKeys = false,
    [property: Id(4)] int? Database = null
) : Command
{
    private const string TooLarge = "ERR the flush is too large for one command";

    // The written bytes that count for the tombstone of a key with a usual length.
    private const int TombstoneBytes = 256;

    public override bool WritesOtherKeys => DeletesKeys;

    /// <summary>The prefixes of the stored keys to delete.</summary>
    public string[] StoredPrefixes => Writable.Below(Databases.PrefixOf(Database ?? 0));

    /// <summary>Returns whether the flush deletes a key below <see cref="StoredPrefixes"/>.</summary>
    public bool Includes(string key) =>
        Database == 0 ? Databases.FromStored(database: 0, key) is not null : !SystemKeys.IsSystem(key);

    public void Evaluate(KeySpace keys, RespWriter reply)
    {
        if (!DeletesKeys)
        {
            reply.Raw(Encoding.UTF8.GetBytes(UnackedPops.Flush(keys, IdPrefix, Writable, After)));
            return;
        }

        // A large flush that is bound to fail must not hold up all writes first.
        long count = Database is { } one
            ? keys.CountStoredKeys(one)
            : Enumerable.Range(0, Databases.Count).Sum(keys.CountStoredKeys);
        long maxBytes = Math.Min(keys.DiskRoomBytes, keys.Limits.IsLarge ? keys.Limits.WrittenBytes : long.MaxValue);
        CommandContext.Require(count * TombstoneBytes <= maxBytes, TooLarge);
        try
        {
            DeleteAll(keys);
            reply.Ok();
        }
        catch (WorkLimitException) when (keys.Limits.IsLarge)
        {
            // The limit's own error would bring the long pause for a command that its client will probably repeat.
            throw new CommandException(TooLarge);
        }
    }

    private void DeleteAll(KeySpace keys)
    {
        string? after = After;
        do
        {
            after = UnackedPops.Flush(keys, IdPrefix, Writable, after);
        } while (after.Length > 0);

        Array.ForEach(StoredPrefixes, prefix => DeleteBelow(prefix, keys));
    }

    // Expired keys get their tombstones too. Otherwise DBSIZE would still count them.
    private void DeleteBelow(string prefix, KeySpace keys)
    {
        string? after = "";
        while (after is not null)
        {
            HeaderPage page = keys.Scan(prefix, after, HeaderScan.MaxRows, includesExpired: true);
            foreach (EntryHeader header in page.Headers.Where(header => Includes(header.Key)))
            {
                keys.Delete(header.Key);
            }

            CommandContext.Require(keys.FitsOnDisk, TooLarge);
            after = Databases.SkipOtherDatabases(Database, page.Next);
        }
    }
}
