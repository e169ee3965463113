using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Redis.Commands.Collections;
using Diststore.Redis.Resp;

namespace Diststore.Redis.Commands.Keys;

/// <summary>
/// Deletes the keys and the <see cref="UnackedPops"/> of a database. If the keys are too many even for a large command,
/// it adds one of the <see cref="PendingFlushes"/> instead, see <see cref="Read"/>.
/// </summary>
/// <param name="Database">The database; null for all.</param>
/// <param name="Writable">The keys that the client's access token may delete.</param>
[GenerateSerializer, Immutable, Alias("redis.flush")]
internal sealed record Flush([property: Id(0)] int? Database, [property: Id(1)] PrefixSet Writable) : StoreCommand
{
    // The written bytes that count for the tombstone of a key with a usual length.
    private const int TombstoneBytes = 256;
    private const int KeysPerPage = 4096;

    public override bool IsValid => Database is null or (>= 0 and < Databases.Count);

    public override string Name => Database is null ? "FLUSHALL" : "FLUSHDB";

    public override bool WritesOtherKeys => true;

    private string Prefix => Databases.PrefixOf(Database ?? 0);

    /// <summary>Returns the command that completes the flush with this reply; null if it is complete.</summary>
    public static ContinueFlush? Read(byte[] reply) => reply is [] ? null : new(BitConverter.ToInt64(reply));

    public override CommandResult Refuse(CommandFailure failure) => Errors.Of(failure);

    public override byte[] Evaluate(KeySpace keys)
    {
        FlushCounts.Add(keys, isOfAll: Database is null);

        // Otherwise a requeue could bring old jobs back.
        UnackedPops.Flush(keys, Database, Writable);
        SparedKeys spared = Database == 0 ? SparedKeys.OtherDatabases : SparedKeys.None;
        var deletion = new PrefixDeletion(Writable.Below(Prefix), spared, Writer: Writer);
        return MayFit(keys) && TryDeleteAll(deletion, keys)
            ? []
            : BitConverter.GetBytes(PendingFlushes.Add(deletion, keys));
    }

    private static bool TryDeleteAll(PrefixDeletion deletion, KeySpace keys)
    {
        PrefixDeletion? remaining = deletion;
        bool isDone = false;
        keys.SetSavepoint();
        try
        {
            while (remaining is not null && keys.FitsOnDisk)
            {
                remaining = remaining.DeletePage(keys, KeysPerPage).Remaining;
            }

            isDone = keys.FitsOnDisk;
            return isDone;
        }
        catch (WorkLimitException) when (!keys.MayRunAsLarge)
        {
            return false;
        }
        finally
        {
            if (isDone)
            {
                keys.ReleaseSavepoint();
            }
            else
            {
                keys.RollBack();
            }
        }
    }

    // A large flush that is bound to fail must not hold up all writes first. The keys of a prefix are not counted.
    private bool MayFit(KeySpace keys)
    {
        long count = Database is { } one
            ? keys.CountStoredKeys(one)
            : Enumerable.Range(0, Databases.Count).Sum(keys.CountStoredKeys);
        long maxBytes = Math.Min(keys.Room.Bytes, keys.MayRunAsLarge ? long.MaxValue : keys.Limits.WrittenBytes);
        return !Writable.Contains(Prefix) || count * TombstoneBytes <= maxBytes;
    }
}
