using System.Text;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Server.Formats;
using Diststore.Server.Redis.Commands;
using Diststore.Server.Redis.Protocol;

namespace Diststore.Server.Redis.Sessions;

/// <summary>
/// Executes one SCAN, KEYS, RANDOMKEY or DBSIZE. Keys come from the primary, even on <c>Redis:CopiesPort</c>. If the
/// client's access token is limited to a prefix, the client sees only the keys with that prefix. A stored key consists
/// of the prefix of a database and the client's key, either plain or encoded; see <see cref="Databases"/>. Each command
/// writes its reply, or returns the failure.
/// </summary>
internal sealed class KeyScans(ClusterCalls cluster, IClient client, int database, RespWriter reply)
{
    private const int RandomKeyChoices = 100;

    // The stored keys of the databases from 1 on sort between these two.
    private const string BeforeOtherDatabases = Databases.Reserved + "1";
    private const string AfterOtherDatabases = Databases.Reserved + ":";

    private readonly long _began = cluster.Time.GetTimestamp();
    private readonly string _allowedPrefix = client.AllowedKeyPrefix;

    /// <summary>
    /// Returns the longer of two prefixes if it begins with the shorter one. A key then has both prefixes exactly if it
    /// has the returned one. Returns null if no key can have both.
    /// </summary>
    public static string? IntersectPrefixes(string prefix, string other)
    {
        if (prefix.StartsWith(other, StringComparison.Ordinal))
        {
            return prefix;
        }

        return other.StartsWith(prefix, StringComparison.Ordinal) ? other : null;
    }

    // Pages are in the order of the keys, so the scan ends even if the client writes each key that it gets. The primary
    // keeps the cursors, so a client can continue a scan at any node.
    public async Task<Failure?> ScanAsync(byte[][] arguments)
    {
        ScanOptions options;
        try
        {
            options = ScanOptions.Read(arguments, cursorAt: 1);
        }
        catch (CommandException error)
        {
            return error.Message;
        }

        var keys = new MatchingNames(client, options.Pattern);
        long nextCursor = 0; // 0 ends the scan
        if (NarrowToAllowedKeys(Databases.PrefixOf(database)) is { } prefix)
        {
            var query = new ListQuery(prefix, After: null, ListQuery.MaxLimit, IsStrong: true, Cursor: options.Cursor);
            ListResult page = await cluster.ListAsync(query, _began);
            if (!page.IsAvailable)
            {
                return Failure.NothingDone(page.Detail);
            }

            ListedKey[] ofType = Array.FindAll(page.Keys, key => HasType(key.ContentType, options.Type));
            await keys.AddAsync(ofType.Select(ClientKeyOf));
            nextCursor = page.NextCursor ?? 0;
        }

        return keys.WriteTo(reply, $"{nextCursor}");
    }

    /// <summary>Returns whether a key passes the option TYPE, which is null if it is absent.</summary>
    public static bool HasType(string? contentType, string? type)
    {
        ValueKind kind = CollectionValues.KindOf(contentType);
        return type is null || type.Equals(CollectionValues.NameOf(kind), StringComparison.OrdinalIgnoreCase);
    }

    // Returns the text that all matches of a pattern begin with. The text ends before the first byte that is zero or
    // not ASCII, because a stored key may have such bytes in an encoded form.
    private static string AsciiPrefixOf(byte[] pattern)
    {
        ReadOnlySpan<byte> prefix = Glob.PrefixOf(pattern);
        int end = prefix.IndexOfAnyExceptInRange((byte)0x01, (byte)0x7F);
        return Encoding.ASCII.GetString(end < 0 ? prefix : prefix[..end]);
    }

    public async Task<Failure?> KeysAsync(byte[] pattern)
    {
        if (Glob.Check(pattern) is { } patternError)
        {
            return patternError;
        }

        var keys = new MatchingNames(client, pattern);
        foreach (string prefix in StoredPrefixesOf(database, _allowedPrefix, pattern))
        {
            Failure? error = await ReadPagesAsync(prefix, ListFields.Keys, OnPageAsync);
            if (error is not null)
            {
                return error;
            }
        }

        return keys.WriteTo(reply);

        async ValueTask<Failure?> OnPageAsync(ListResult page)
        {
            await keys.AddAsync(page.Keys.Select(ClientKeyOf));
            return keys.SizeBytes > Command.MaxBytes ? "ERR the matching keys come to more than 4 MiB; use SCAN" : null;
        }
    }

    public async Task<Failure?> CountAsync()
    {
        if (!Databases.PrefixOf(database).StartsWith(_allowedPrefix, StringComparison.Ordinal))
        {
            return await CountAllowedKeysAsync();
        }

        ListResult result = await cluster.ListAsync(ListQuery.OfTotals, _began);
        if (!result.IsAvailable)
        {
            return Failure.NothingDone(result.Detail);
        }

        reply.Integer(result.Totals!.Counts.KeysOf(database));
        return null;
    }

    private async Task<Failure?> CountAllowedKeysAsync()
    {
        List<(string Prefix, int Sign)> ranges = [(Databases.PrefixOf(database), +1)];
        if (database == 0)
        {
            // The prefix of database 0 is empty, so the first range counts all stored keys. The second range subtracts
            // the keys that begin with Databases.Reserved, such as the keys of the other databases. The encoded keys of
            // database 0 begin with Databases.Reserved too, so the third range adds them again.
            ranges.Add((Databases.Reserved, -1));
            ranges.Add((Databases.BinaryPrefixOf(0), +1));
        }

        long count = 0;
        foreach ((string prefix, int sign) in ranges)
        {
            if (NarrowToAllowedKeys(prefix) is not { } allowedPrefix)
            {
                continue;
            }

            Failure? error = await ReadPagesAsync(allowedPrefix, ListFields.Count, page =>
            {
                count += sign * page.Count;
                return ValueTask.FromResult<Failure?>(null);
            });
            if (error is not null)
            {
                return error;
            }
        }

        // The ranges are counted one after another, so concurrent writes can make the sum negative.
        reply.Integer(Math.Max(0, count));
        return null;
    }

    // The store cannot find a key by its rank. So each call chooses among the next keys, and the calls of a process go
    // round the database.
    public async Task<Failure?> RandomKeyAsync(Backend backend)
    {
        List<byte[]> keys = [];
        string? after = backend.RandomKeyPositions[database];
        int endsLeft = after is null ? 1 : 2; // from the middle, the search goes on at the first key
        while (keys.Count == 0 && endsLeft > 0 && NarrowToAllowedKeys(Databases.PrefixOf(database)) is { } prefix)
        {
            var query = new ListQuery(prefix, after, RandomKeyChoices, IsStrong: true);
            ListResult page = await cluster.ListAsync(query, _began);
            if (!page.IsAvailable)
            {
                return Failure.NothingDone(page.Detail);
            }

            await client.YieldAsync();
            keys.AddRange(page.Keys.Select(ClientKeyOf).OfType<byte[]>());
            bool isInOtherDatabase =
                database == 0
                && string.CompareOrdinal(page.Next, BeforeOtherDatabases) > 0
                && string.CompareOrdinal(page.Next, AfterOtherDatabases) < 0;
            after = isInOtherDatabase ? AfterOtherDatabases : page.Next;
            backend.RandomKeyPositions[database] = after;
            endsLeft -= after is null ? 1 : 0;
        }

        reply.BulkOrNull(keys.Count == 0 ? null : keys[backend.Random.Next(keys.Count)]);
        return null;
    }

    // Passes each page to onPage, until the listing fails or onPage returns an error. Returns that error, or null.
    private async Task<Failure?> ReadPagesAsync(
        string prefix,
        ListFields fields,
        Func<ListResult, ValueTask<Failure?>> onPage
    )
    {
        string? after = null;
        do
        {
            var query = new ListQuery(prefix, after, ListQuery.MaxLimit, IsStrong: true, fields);
            ListResult page = await cluster.ListAsync(query, _began);
            if (!page.IsAvailable)
            {
                bool hasTooManyPages = after is not null && cluster.Time.GetElapsedTime(_began) >= ClusterCalls.MaxWait;
                if (hasTooManyPages)
                {
                    double seconds = ClusterCalls.MaxWait.TotalSeconds;
                    return $"ERR there are too many keys to read them within {seconds} s; use SCAN";
                }

                return Failure.NothingDone(page.Detail);
            }

            Failure? error = await onPage(page);
            if (error is not null)
            {
                return error;
            }

            after = page.Next;
        } while (after is not null);
        return null;
    }

    // Returns null for a key of another database.
    private byte[]? ClientKeyOf(ListedKey key) => Databases.FromStored(database, key.Key);

    /// <summary>
    /// Returns the stored prefixes that together cover all allowed keys that can match a pattern. A key is stored
    /// plain or encoded, and each form has its own prefix. The prefixes do not overlap, so no key is listed twice.
    /// </summary>
    public static IEnumerable<string> StoredPrefixesOf(int database, string allowedPrefix, byte[] pattern)
    {
        string clientPrefix = AsciiPrefixOf(pattern);
        string plain = Databases.PrefixOf(database) + clientPrefix;
        string encoded = Databases.BinaryPrefixOf(database);
        string[] prefixes = [plain, encoded];
        if (Databases.IsReserved(database, clientPrefix))
        {
            prefixes = [encoded]; // all keys that begin with clientPrefix are stored encoded
        }
        else if (encoded.StartsWith(plain, StringComparison.Ordinal))
        {
            prefixes = [plain]; // this prefix covers the encoded keys too
        }

        return prefixes.Select(prefix => IntersectPrefixes(prefix, allowedPrefix)).OfType<string>();
    }

    private string? NarrowToAllowedKeys(string prefix) => IntersectPrefixes(prefix, _allowedPrefix);
}
