using System.Buffers.Text;
using System.Globalization;
using System.Text;
using Microsoft.Extensions.Logging;

namespace Diststore.Redis;

/// <summary>
/// One of the commands that list, count or delete the keys of a database. It reads pages from the primary, on both ports, and sees only the
/// keys of its token's prefix.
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
        _ => FlushAsync(arguments, isAll: name == "flushall"),
    };

    private static bool IsReserved(string key) => key.StartsWith(Databases.Reserved, StringComparison.Ordinal);

    private static string? CheckPattern(byte[] pattern) => pattern.Length > Glob.MaxBytes ? $"ERR a pattern may have at most {Glob.MaxBytes} bytes" : null;

    // Pages are in the order of the keys, so the scan ends even if its keys are rewritten. The primary keeps the cursors, so they work at every node.
    private async Task<string?> ScanAsync(byte[][] arguments)
    {
        if (!Utf8Parser.TryParse(arguments[1], out long cursor, out int read) || read < arguments[1].Length || cursor < 0)
        {
            return "ERR invalid cursor";
        }

        byte[] pattern = [(byte)'*'];
        bool wantsStrings = true;
        for (int i = 2; i < arguments.Length; i += 2)
        {
            switch (i + 1 < arguments.Length ? Call.Option(arguments[i]) : "")
            {
                case "MATCH":
                    pattern = arguments[i + 1];
                    break;
                case "TYPE":
                    wantsStrings = Call.Option(arguments[i + 1]) == "STRING";
                    break;
                case "COUNT" when !Numbers.TryParse(arguments[i + 1], out _):
                    return Errors.NoInteger;
                case "COUNT" when arguments[i + 1][0] >= '1':
                    break;
                default:
                    return Errors.Syntax;
            }
        }

        if (CheckPattern(pattern) is { } error)
        {
            return error;
        }

        var keys = new List<byte[]>();
        long? next = null;
        if (wantsStrings && Narrow(database == 0 ? "" : Databases.Reserved) is { } prefix)
        {
            ListResult page = await backend.ListAsync(new ListQuery(prefix, null, ListQuery.MaxLimit, IsStrong: true, Cursor: cursor), _began);
            if (!page.IsAvailable)
            {
                return Errors.NothingDone(page.Detail);
            }

            await MatchAsync(page, pattern, keys);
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
        string? error = CheckPattern(pattern);
        foreach (string prefix in error is null ? PrefixesOf(Encoding.ASCII.GetString(start)) : [])
        {
            error ??= await ReadPagesAsync(prefix, ListFields.Keys, async page =>
            {
                // The first prefix of database 0 may include the second.
                bytes += await MatchAsync(page, pattern, keys, skipsReserved: !IsReserved(prefix));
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
    private async Task<string?> FlushAsync(byte[][] arguments, bool isAll)
    {
        if (arguments.Length > 2 || (arguments.Length == 2 && Call.Option(arguments[1]) is not ("SYNC" or "ASYNC")))
        {
            return Errors.Syntax;
        }

        if ((isAll || database == 0) && (!backend.AllowsFlush || client.Rights < Rights.Admin))
        {
            return client.Rights < Rights.Admin ? "NOPERM FLUSHALL, and FLUSHDB in database 0, need the token of an admin"
                : "ERR FLUSHALL, and FLUSHDB in database 0, also delete the keys of HTTP clients, so they need Redis:AllowFlush=true; or use another database";
        }

        if (!backend.Flushes.Wait(0))
        {
            return Errors.NothingDone("too many flushes are in progress");
        }

        Task<string?> flush = DeleteAsync(isAll ? [_tokenPrefix] : PrefixesOf(""), isAll);
        await ((Task)flush).WaitAsync(Backend.MaxWait, backend.Time)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);
        string? error = flush.IsCompleted ? await flush : _hasDeleted ? null : Errors.Unknown("no key was deleted in time");
        if (error is null)
        {
            reply.Ok();
        }

        return error;
    }

    // Deletes what is older than its first page. After the reply it goes on in the background, and repeats a page that fails.
    private async Task<string?> DeleteAsync(string[] prefixes, bool isAll)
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
                    ListedKey[] old = Array.FindAll(page.Keys, key => key.Version <= before && (isAll || Databases.FromStored(database, key.Key) is not null));
                    Command delete = CommandEvaluator.DeleteUnchanged([.. old.Select(static key => key.Key)], [.. old.Select(static key => key.Version)]);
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
    private async ValueTask<long> MatchAsync(ListResult page, byte[] pattern, List<byte[]> keys, bool skipsReserved = false)
    {
        long bytes = 0;
        foreach (ListedKey[] some in page.Keys.Chunk(Pipeline.MaxCommandsAtOnce))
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

    [LoggerMessage(1200, LogLevel.Warning, "FLUSHDB or FLUSHALL has ended before all keys were deleted: {Reason}")]
    private static partial void LogFlushFailed(ILogger logger, string reason);
}
