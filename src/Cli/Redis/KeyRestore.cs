using System.Text;
using Diststore.Cli.Invocation;
using Diststore.Cli.Transfer;
using Diststore.Client;
using Diststore.Redis.Commands;
using StackExchange.Redis;

namespace Diststore.Cli.Redis;

/// <summary>Both ports of a server. Only HTTP has media types, and only Redis writes collections.</summary>
internal sealed record Connections(RedisClient Redis, DiststoreClient Http);

/// <summary>
/// Copies the keys that match a pattern from the node of a backup into a cluster that programs write to. Each key
/// appears in one step. Unless <paramref name="replaces"/> is true, that step spares a key that exists.
/// </summary>
internal sealed class KeyRestore(
    Connections backup,
    Connections cluster,
    bool replaces,
    Terminal terminal,
    CancellationToken cancellationToken
)
{
    private const string TemporaryPrefix = "diststore-restore-";

    // Limits the keys in flight to 128, because each string takes an HTTP connection.
    private const int MinKeyBytes = 128 << 10;

    private long _matchCount;
    private long _deletedCount; // interlocked

    /// <summary>Reports what a restore would change, and returns the number of these keys.</summary>
    public async Task<long> PreviewAsync(string pattern)
    {
        var missing = new KeyFindings();
        var changed = new KeyFindings();
        await VisitAsync(backup.Redis, pattern, "comparing", async key =>
        {
            Interlocked.Increment(ref _matchCount);
            if (!await cluster.Redis.HasAsync(key))
            {
                missing.Add("the cluster lacks the key", key);
            }
            else if (replaces)
            {
                changed.Add("the backup has the key", key);
            }
        });
        if (_matchCount == 0)
        {
            throw new CommandFailedException(
                ExitCode.Negative,
                $"no key of the backup matches '{pattern}'. For a prefix, end the pattern with *"
            );
        }

        var surplus = new KeyFindings();
        await VisitSurplusAsync(pattern, key =>
        {
            surplus.Add("the backup lacks the key", key);
            return Task.CompletedTask;
        });
        missing.Report(terminal, "would return");
        changed.Report(terminal, "would be overwritten");
        surplus.Report(terminal, "would be deleted");
        return missing.Count + changed.Count + surplus.Count;
    }

    /// <summary>Restores the keys. It can be repeated after any failure.</summary>
    public async Task<RestoreOutput> RunAsync(string pattern)
    {
        // This comes before any write, because these keys may have used up the quota.
        await DeleteTemporaryKeysAsync();
        try
        {
            return await CopyAllAsync(pattern);
        }
        catch (Exception exception) when (replaces && IsOverQuota(exception))
        {
            await DeleteTemporaryKeysAsync();
            await VisitAsync(cluster.Redis, pattern, "making room", DeleteIfGrownAsync);
            return await CopyAllAsync(pattern);
        }
    }

    /// <summary>Deletes the incomplete collections, also those of a killed restore.</summary>
    public Task DeleteTemporaryKeysAsync() =>
        VisitAsync(cluster.Redis, TemporaryPrefix + new string('?', 32), "cleaning", cluster.Redis.UnlinkAsync);

    private static bool IsOverQuota(Exception exception) =>
        exception is DiststoreException { Problem: DiststoreProblem.OverQuota }
        || (exception is ErrorReplyException error && error.Is("OOM"));

    // Each attempt has a key of its own, because commands of a broken connection can still arrive.
    private static KeyName NewTemporaryKey(int database) =>
        new(database, Encoding.ASCII.GetBytes($"{TemporaryPrefix}{Guid.NewGuid():N}"));

    private static async Task<long> LengthAsync(RedisClient server, KeyHeader key)
    {
        string command = key.Type switch
        {
            "list" => "LLEN",
            "hash" => "HLEN",
            "set" => "SCARD",
            "zset" => "ZCARD",
            _ => "XLEN",
        };
        return (long)await server.CallAsync(key.Name.Database, command, key.Name.Bytes);
    }

    private async Task<RestoreOutput> CopyAllAsync(string pattern)
    {
        KeyName probe = NewTemporaryKey(database: 0);
        await cluster.Redis.RepeatAsync(() => cluster.Redis.CallAsync(0, "SET", probe.Bytes, "", "EX", 60));
        if (
            await cluster.Http.DeleteAsync(Databases.ToStored(0, probe.Bytes)!, options: null, cancellationToken) is
            { IsApplied: false }
        )
        {
            throw new UsageException("--to and --url name different clusters");
        }

        await VisitSurplusAsync(pattern, DeleteSurplusAsync);
        long restored = 0;
        backup.Redis.Pattern = pattern;
        using var walk = new KeyWalk(backup.Redis, terminal, "restoring")
        {
            MinKeyBytes = MinKeyBytes,
            TotalKeys = _matchCount,
        };
        await walk.VisitAsync(async key =>
        {
            walk.Advance(keys: 0, key.Type == "string" ? key.SizeBytes : 0);
            bool isWanted = replaces || !await cluster.Redis.HasAsync(key.Name);
            if (isWanted && await (key.Type == "string" ? CopyStringAsync(key) : CopyCollectionAsync(key, walk)))
            {
                Interlocked.Increment(ref restored);
            }
        });
        return new RestoreOutput(restored, _deletedCount);
    }

    private async Task DeleteSurplusAsync(KeyName key)
    {
        await cluster.Redis.UnlinkAsync(key);
        Interlocked.Increment(ref _deletedCount);
    }

    // The other keys stay, because the quota may be too small to bring them back.
    private async Task DeleteIfGrownAsync(KeyName key)
    {
        if (await backup.Redis.HeadWithSizeAsync(key) is not { } former)
        {
            await DeleteSurplusAsync(key);
        }
        else if ((await cluster.Redis.HeadWithSizeAsync(key))?.SizeBytes > former.SizeBytes)
        {
            await cluster.Redis.UnlinkAsync(key);
        }
    }

    private async Task<bool> CopyStringAsync(KeyHeader key)
    {
        string name = Databases.ToStored(key.Name.Database, key.Name.Bytes)!; // a node has stored this key
        if (await backup.Http.GetAsync(name, ReadOptions.Strong, cancellationToken) is not { } entry)
        {
            return false; // it has just expired
        }

        if (entry.ContentType == MediaTypes.Bytes)
        {
            object[] until = key.ExpiresAt is { } time ? ["PXAT", time] : [];
            object[] condition = replaces ? [] : ["NX"];
            RedisResult reply = await cluster.Redis.CallAsync(
                key.Name.Database,
                "SET",
                [key.Name.Bytes, entry.Value, .. until, .. condition]
            );
            return !reply.IsNull;
        }

        Expiry expiry = key.ExpiresAt is { } end
            ? Expiry.At(DateTimeOffset.FromUnixTimeMilliseconds(end))
            : Expiry.Never;
        if (entry.Value.Length > ImportPipeline.PutThresholdBytes)
        {
            var options = new PutOptions
            {
                ContentType = entry.ContentType,
                Expiry = expiry,
                Condition = replaces ? null : WriteCondition.IfAbsent,
            };
            return (await cluster.Http.PutAsync(name, entry.Value, options, cancellationToken)).IsApplied;
        }

        DiststoreTransaction put = new DiststoreTransaction().Put(name, entry.Value, entry.ContentType, expiry);
        TransactionResult result = await cluster.Http.TransactAsync(
            replaces ? put : put.IfAbsent(name),
            options: null,
            cancellationToken
        );
        return result.Status == TransactionStatus.Committed;
    }

    private async Task<bool> CopyCollectionAsync(KeyHeader key, KeyWalk walk)
    {
        KeyHeader temporary = key with { Name = NewTemporaryKey(key.Name.Database) };
        var writer = new ValueWriter(cluster.Redis, temporary);
        await foreach (ValuePart part in new ValueReader(backup.Redis, key, hasStreamCounters: true).ReadAsync())
        {
            await writer.WriteAsync(part);
            walk.Advance(keys: 0, part.SizeBytes);
        }

        await writer.CompleteAsync();

        // The key can expire on either side, and a program can delete the temporary key.
        long length = await LengthAsync(cluster.Redis, temporary);
        bool mayHaveExpired = length == 0 && key.ExpiresAt is not null;
        if (!mayHaveExpired && length != await LengthAsync(backup.Redis, key))
        {
            await writer.DiscardAsync();
            throw new CommandFailedException(ExitCode.Unavailable, $"{key.Name} has changed during each copy");
        }

        return await writer.RenameAsync(key.Name, replaces) == true;
    }

    // Visits the keys that --replace deletes.
    private Task VisitSurplusAsync(string pattern, Func<KeyName, Task> visit) =>
        replaces
            ? VisitAsync(cluster.Redis, pattern, "looking for newer keys", visit, except: backup.Redis)
            : Task.CompletedTask;

    private async Task VisitAsync(
        RedisClient server,
        string pattern,
        string activity,
        Func<KeyName, Task> visit,
        RedisClient? except = null
    )
    {
        server.Pattern = pattern;
        using var walk = new KeyWalk(server, terminal, activity);
        await walk.VisitNamesAsync(visit, except);
    }
}
