using System.Globalization;
using System.Text;
using Microsoft.Extensions.Logging;

namespace Diststore.Redis;

/// <summary>
/// One of the commands that list, count or delete the keys of a database, or SCRIPT FLUSH. It reads pages from the primary, on both ports,
/// and sees only the keys of its token's prefix.
/// </summary>
internal sealed partial class KeyScans(Backend backend, IClient client, int database, RespWriter reply)
{
    // A flush in the background ends if it cannot delete anything for so long.
    private static readonly TimeSpan MaxFlushStall = TimeSpan.FromMinutes(1);

    private readonly long _began = backend.Time.GetTimestamp();
    private readonly string _tokenPrefix = client.Prefix;
    private volatile bool _hasDeleted;

    /// <summary>Executes the command. Writes its reply, or returns the error.</summary>
    public Task<string?> ExecuteAsync(string name, byte[][] arguments) => name switch
    {
        "scan" => ScanAsync(arguments),
        "keys" => KeysAsync(arguments[1]),
        "dbsize" => CountAsync(),
        "script" => FlushScriptsAsync(arguments),
        _ => FlushKeysAsync(arguments, isAll: name == "flushall"),
    };

    private static bool IsReserved(string key) => key.StartsWith(Databases.Reserved, StringComparison.Ordinal);

    // Pages are in the order of the keys, so the scan ends even if its keys are rewritten. The primary keeps the cursors, so they work at every node.
    private async Task<string?> ScanAsync(byte[][] arguments)
    {
        if (ScanOptions.Read(arguments, cursorAt: 1, out ScanOptions options) is { } error)
        {
            return error;
        }

        var keys = new List<byte[]>();
        long? next = null;
        if (Narrow(database == 0 ? "" : Databases.Reserved) is { } prefix)
        {
            ListResult page = await backend.ListAsync(new ListQuery(prefix, null, ListQuery.MaxLimit, IsStrong: true, Cursor: options.Cursor), _began);
            if (!page.IsAvailable)
            {
                return Errors.NothingDone(page.Detail);
            }

            ListedKey[] typed = Array.FindAll(page.Keys, key => options.Type is null
                || options.Type.Equals(CollectionValues.NameOf(CollectionValues.KindOf(key.ContentType)), StringComparison.OrdinalIgnoreCase));
            await MatchAsync(typed, options.Pattern, keys);
            next = page.NextCursor;
        }

        return WriteKeys(keys, (next ?? 0).ToString(CultureInfo.InvariantCulture));
    }

    private async Task<string?> KeysAsync(byte[] pattern)
    {
        // Only the ASCII part of the pattern's beginning is certain to be stored as it is.
        byte[] start = [.. Glob.PrefixOf(pattern).ToArray().TakeWhile(static next => next is > 0 and < 128)];
        var keys = new List<byte[]>();
        long bytes = 0;
        string? error = Glob.Check(pattern);
        foreach (string prefix in error is null ? PrefixesOf(Encoding.ASCII.GetString(start)) : [])
        {
            error ??= await ReadPagesAsync(prefix, ListFields.Keys, async page =>
            {
                // The first prefix of database 0 may include the second.
                bytes += await MatchAsync(page.Keys, pattern, keys, skipsReserved: !IsReserved(prefix));
                return bytes > Command.MaxBytes ? "ERR the matching keys come to more than 4 MiB; use SCAN" : null;
            });
        }

        return error ?? WriteKeys(keys, cursor: null);
    }

    private async Task<string?> CountAsync()
    {
        // Database 0 has all keys but the reserved ones, and its encoded keys, which are among those.
        (string? Prefix, int Sign)[] ranges =
        [
            (Narrow(Databases.PrefixOf(database)), 1),
            (database == 0 ? Narrow(Databases.Reserved) : null, -1),
            (Narrow(Databases.BinaryPrefixOf(database)), 1),
        ];
        long count = 0;
        string? error = null;
        foreach ((string? prefix, int sign) in ranges.Where(static range => range.Prefix is not null))
        {
            error ??= await ReadPagesAsync(prefix!, ListFields.Count, page =>
            {
                count += sign * page.Count;
                return default;
            });
        }

        if (error is null)
        {
            reply.Integer(Math.Max(0, count));
        }

        return error;
    }

    // Database 0 also has the keys of HTTP clients, such as configuration and leases, and caches of frameworks flush theirs without a question.
    private async Task<string?> FlushKeysAsync(byte[][] arguments, bool isAll)
    {
        if ((isAll || database == 0) && (!backend.AllowsFlush || client.Rights < Rights.Admin))
        {
            return client.Rights < Rights.Admin ? "NOPERM FLUSHALL, and FLUSHDB in database 0, need the token of an admin"
                : "ERR FLUSHALL, and FLUSHDB in database 0, also delete the keys of HTTP clients, so they need Redis:AllowFlush=true; or use another database";
        }

        return await (isAll
            ? FlushAsync(arguments[1..], [_tokenPrefix], static key => !key.StartsWith(ScriptStore.Prefix, StringComparison.Ordinal))
            : FlushAsync(arguments[1..], PrefixesOf(""), key => Databases.FromStored(database, key) is not null));
    }

    private async Task<string?> FlushScriptsAsync(byte[][] arguments) => _tokenPrefix == ""
        ? await FlushAsync(arguments[2..], [ScriptStore.Prefix], static _ => true)
        : "NOPERM all clients share the scripts, so SCRIPT FLUSH needs a token without a prefix";

    private async Task<string?> FlushAsync(byte[][] options, string[] prefixes, Func<string, bool> includes)
    {
        if (options.Length > 1 || (options.Length == 1 && Call.Option(options[0]) is not ("SYNC" or "ASYNC")))
        {
            return Errors.Syntax;
        }

        if (!backend.Flushes.Wait(0))
        {
            return Errors.NothingDone("too many flushes are in progress");
        }

        string late = Errors.Unknown("no key was deleted in time");
        string? error = await backend.WithinAsync(new ValueTask<string?>(DeleteAsync(prefixes, includes)), _began, late);
        error = error == late && _hasDeleted ? null : error;
        if (error is null)
        {
            reply.Ok();
        }

        return error;
    }

    // Deletes what is older than its first page. After the reply it goes on in the background, and repeats a page that fails.
    private async Task<string?> DeleteAsync(string[] prefixes, Func<string, bool> includes)
    {
        try
        {
            LogPosition? before = null;
            long progressAt = _began;
            foreach (string prefix in prefixes)
            {
                for (var query = new ListQuery(prefix, null, ListQuery.MaxLimit, IsStrong: true); query is not null;)
                {
                    ListResult page = await backend.ListAsync(query, backend.Time.GetTimestamp());
                    before ??= page.IsAvailable ? page.Position : null;
                    ListedKey[] old = Array.FindAll(page.Keys, key => key.Version <= before && includes(key.Key));
                    Command delete = InternalCommands.DeleteUnchanged([.. old.Select(static key => key.Key)], [.. old.Select(static key => key.Version)]);
                    string? error = !page.IsAvailable ? Errors.NothingDone(page.Detail)
                        : old.Length == 0 ? null
                        : (await backend.RunAsync([delete], mayWrite: true)).Error;
                    if (error is null)
                    {
                        (_hasDeleted, progressAt) = (true, backend.Time.GetTimestamp());
                        query = page.Next is null ? null : query with { After = page.Next };
                    }
                    else if (!_hasDeleted || backend.Stopping.IsCancellationRequested || backend.Time.GetElapsedTime(progressAt) > MaxFlushStall)
                    {
                        LogFlushFailed(backend.Logger, error);
                        return _hasDeleted ? Errors.Unknown("some keys were deleted, and others are left") : error;
                    }
                    else
                    {
                        await Task.Delay(Backend.RetryPause, backend.Time);
                    }
                }
            }

            return null;
        }
        finally
        {
            backend.Flushes.Release();
        }
    }

    private async Task<string?> ReadPagesAsync(string prefix, ListFields fields, Func<ListResult, ValueTask<string?>> read)
    {
        string? after = null;
        do
        {
            ListResult page = await backend.ListAsync(new ListQuery(prefix, after, ListQuery.MaxLimit, IsStrong: true, fields), _began);
            string? error = page.IsAvailable ? await read(page)
                : after is null || backend.Time.GetElapsedTime(_began) < Backend.MaxWait ? Errors.NothingDone(page.Detail)
                : $"ERR there are too many keys to read them within {Backend.MaxWait.TotalSeconds} s; use SCAN";
            if (error is not null)
            {
                return error;
            }

            after = page.Next;
        }
        while (after is not null);
        return null;
    }

    // Returns the memory of the added keys, in bytes.
    private async ValueTask<long> MatchAsync(ListedKey[] page, byte[] pattern, List<byte[]> keys, bool skipsReserved = false)
    {
        long bytes = 0;
        foreach (ListedKey[] some in page.Chunk(Pipeline.MaxCommandsAtOnce))
        {
            await client.YieldAsync();
            foreach (string stored in some.Select(static key => key.Key).Where(key => !skipsReserved || !IsReserved(key)))
            {
                if (Databases.FromStored(database, stored) is { } key && Glob.Matches(pattern, key))
                {
                    keys.Add(key);
                    bytes += key.Length + Command.ArgumentOverheadBytes;
                }
            }
        }

        return bytes;
    }

    private string? WriteKeys(List<byte[]> keys, string? cursor)
    {
        if (!client.TryHoldReplies(reply.Length + keys.Sum(static key => key.Length + Command.ArgumentOverheadBytes)))
        {
            return Errors.NoMemory;
        }

        if (cursor is not null)
        {
            reply.Array(2);
            reply.Bulk(cursor);
        }

        reply.Array(keys.Count);
        keys.ForEach(key => reply.Bulk(key));
        return null;
    }

    // The prefixes of the stored keys of this database that may begin with a text.
    private string[] PrefixesOf(string start) =>
    [
        .. new[]
        {
            database == 0 && IsReserved(start) ? null : Narrow(Databases.PrefixOf(database) + start),
            Narrow(Databases.BinaryPrefixOf(database)),
        }.OfType<string>().Distinct(),
    ];

    // Returns the prefix of the keys that have this one and that of the token; null if there are none.
    private string? Narrow(string prefix) =>
        prefix.StartsWith(_tokenPrefix, StringComparison.Ordinal) ? prefix : _tokenPrefix.StartsWith(prefix, StringComparison.Ordinal) ? _tokenPrefix : null;

    [LoggerMessage(1200, LogLevel.Warning, "A flush of a Redis client has ended before all keys were deleted: {Reason}")]
    private static partial void LogFlushFailed(ILogger logger, string reason);
}
