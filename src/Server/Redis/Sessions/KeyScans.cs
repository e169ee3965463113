using System.Globalization;
using System.Text;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Server.Formats;
using Diststore.Server.Redis.Commands;
using Diststore.Server.Redis.Protocol;

namespace Diststore.Server.Redis.Sessions;

/// <summary>
/// One of the commands that list or count the keys of a database. It reads pages from the primary, on both ports,
/// and sees only the keys of its token's prefix.
/// </summary>
internal sealed class KeyScans(Backend backend, IClient client, int database, RespWriter reply)
{
    private readonly long _began = backend.Time.GetTimestamp();
    private readonly string _tokenPrefix = client.Prefix;

    /// <summary>Executes the command. Writes its reply, or returns the error.</summary>
    public Task<string?> ExecuteAsync(string name, byte[][] arguments) =>
        name switch
        {
            "scan" => ScanAsync(arguments),
            "keys" => KeysAsync(arguments[1]),
            _ => CountAsync(),
        };

    /// <summary>Returns the prefix of the keys that have both prefixes; null if there are none.</summary>
    public static string? Narrow(string prefix, string other)
    {
        if (prefix.StartsWith(other, StringComparison.Ordinal))
        {
            return prefix;
        }

        return other.StartsWith(prefix, StringComparison.Ordinal) ? other : null;
    }

    // Pages are in the order of the keys, so the scan ends even if its keys are rewritten. The primary keeps the
    // cursors, so they work at every node.
    private async Task<string?> ScanAsync(byte[][] arguments)
    {
        if (ScanOptions.Read(arguments, cursorAt: 1, out ScanOptions options) is { } error)
        {
            return error;
        }

        var keys = new List<byte[]>();
        long? next = null;
        if (Narrow(Databases.PrefixOf(database)) is { } prefix)
        {
            ListResult page = await backend.ListAsync(
                new ListQuery(prefix, null, ListQuery.MaxLimit, IsStrong: true, Cursor: options.Cursor),
                _began
            );
            if (!page.IsAvailable)
            {
                return Errors.NothingDone(page.Detail);
            }

            ListedKey[] typed = Array.FindAll(page.Keys, key =>
                options.Type is null
                || options.Type.Equals(
                    CollectionValues.NameOf(CollectionValues.KindOf(key.ContentType)),
                    StringComparison.OrdinalIgnoreCase
                )
            );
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
                bytes += await MatchAsync(page.Keys, pattern, keys);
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
            (database == 0 ? Narrow(Databases.BinaryPrefixOf(0)) : null, 1),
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

    private async Task<string?> ReadPagesAsync(
        string prefix,
        ListFields fields,
        Func<ListResult, ValueTask<string?>> read
    )
    {
        string? after = null;
        do
        {
            ListResult page = await backend.ListAsync(
                new ListQuery(prefix, after, ListQuery.MaxLimit, IsStrong: true, fields),
                _began
            );
            string? error =
                page.IsAvailable ? await read(page)
                : after is null || backend.Time.GetElapsedTime(_began) < Backend.MaxWait
                    ? Errors.NothingDone(page.Detail)
                : $"ERR there are too many keys to read them within {Backend.MaxWait.TotalSeconds} s; use SCAN";
            if (error is not null)
            {
                return error;
            }

            after = page.Next;
        } while (after is not null);
        return null;
    }

    // Returns the memory of the added keys, in bytes.
    private async ValueTask<long> MatchAsync(ListedKey[] page, byte[] pattern, List<byte[]> keys)
    {
        long bytes = 0;
        foreach (ListedKey[] some in page.Chunk(Pipeline.MaxCommandsAtOnce))
        {
            await client.YieldAsync();
            foreach (string stored in some.Select(static key => key.Key))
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

    // The prefixes of the stored keys of this database that may begin with a text. They do not overlap.
    private IEnumerable<string> PrefixesOf(string start)
    {
        string plain = Databases.PrefixOf(database) + start;
        string binary = Databases.BinaryPrefixOf(database);
        string[] prefixes = [plain, binary];
        if (Databases.IsReserved(database, start))
        {
            prefixes = [binary];
        }
        else if (binary.StartsWith(plain, StringComparison.Ordinal))
        {
            prefixes = [plain];
        }

        return prefixes.Select(Narrow).OfType<string>();
    }

    private string? Narrow(string prefix) => Narrow(prefix, _tokenPrefix);
}
