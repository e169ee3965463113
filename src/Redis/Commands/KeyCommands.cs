using System.Text;
using Diststore.Core.Model.Entries;
using Diststore.Redis.Resp;
using Diststore.Redis.Types;
using static Diststore.Redis.Commands.CommandFlags;

namespace Diststore.Redis.Commands;

/// <summary>
/// The commands for keys of any type, and for their expiry. Only COPY and MEMORY need the pages of a paged key. The
/// others work on its root.
/// </summary>
internal static class KeyCommands
{
    private const CommandFlags Write = CommandFlags.Write;
    private const string SameKey = "ERR source and destination objects are the same";
    private const int DefaultSamples = 5;

    public static readonly CommandInfo[] Rows =
    [
        new("exists", -2, Read, CountExisting, KeySpec.All),
        new("touch", -2, Read, CountExisting, KeySpec.All),
        new("type", 2, Read, TypeOf),
        .. "encoding refcount idletime freq"
            .Split(' ')
            .Select(static name => new CommandInfo($"object|{name}", 3, Read, DescribeObject, KeySpec.Second)),
        new("memory|usage", -3, Pages, MeasureUsage, KeySpec.Second),
        // The result of the pipeline has the version of each key that was read.
        new("watch", -2, ReadAtPrimary, Watch, KeySpec.All),
        new("del", -2, Write | Removes, Delete, KeySpec.All),
        new("unlink", -2, Write | Removes, Delete, KeySpec.All),
        new("rename", 3, Write | ReadsValues, Rename, KeySpec.Two),
        new("renamenx", 3, Write | ReadsValues, RenameIfAbsent, KeySpec.Two),
        new("move", 3, Write | ReadsValues, MoveToDatabase, new KeySpec(First: 1, Count: 2, Step: 0))
        {
            SecondKeyDatabase = static arguments => DatabaseOrNull(arguments[2]),
        },
        new("copy", -3, Write | Pages | Grows, Copy, KeySpec.Two) { SecondKeyDatabase = DatabaseOfCopy },
        new("expire", -3, Write | ReadsValues, static call => Expire(call, TimeUnit.Seconds)),
        new("pexpire", -3, Write | ReadsValues, static call => Expire(call, TimeUnit.Milliseconds)),
        new("expireat", -3, Write | ReadsValues, static call => Expire(call, TimeUnit.UnixSeconds)),
        new("pexpireat", -3, Write | ReadsValues, static call => Expire(call, TimeUnit.UnixMilliseconds)),
        new("persist", 2, Write | ReadsValues, static call => call.Reply.Integer(Persist(call))),
        new("ttl", 2, ReadAtPrimary, static call => GetExpiry(call, TimeUnit.Seconds)),
        new("pttl", 2, ReadAtPrimary, static call => GetExpiry(call, TimeUnit.Milliseconds)),
        new("expiretime", 2, ReadAtPrimary, static call => GetExpiry(call, TimeUnit.UnixSeconds)),
        new("pexpiretime", 2, ReadAtPrimary, static call => GetExpiry(call, TimeUnit.UnixMilliseconds)),
    ];

    /// <summary>Changes the expiry of the first key, which exists. Deletes the key if that time has passed.</summary>
    public static void SetExpiry(Call call, DateTimeOffset? expiresAt)
    {
        if (expiresAt <= call.Keys.Now)
        {
            call.Keys.Delete(call.Key);
            return;
        }

        call.Keys.Put(call.Key, call.Keys.ValueOf(call.Key)!, call.FindKey()!.Format, expiresAt);
    }

    /// <summary>Removes the expiry of the first key. Returns whether it had one.</summary>
    public static bool Persist(Call call)
    {
        bool expires = call.FindKey()?.ExpiresAt is not null;
        if (expires)
        {
            SetExpiry(call, expiresAt: null);
        }

        return expires;
    }

    private static void CountExisting(Call call) =>
        call.Reply.Integer(call.Command.Keys.Count(key => call.Keys.Find(key) is not null));

    private static void Watch(Call call)
    {
        Array.ForEach(call.Command.Keys, key => call.Keys.Find(key));
        call.Reply.Ok();
    }

    private static void Delete(Call call) => call.Reply.Integer(call.Command.Keys.Count(call.Keys.Delete));

    private static void TypeOf(Call call)
    {
        EntryHead? head = call.FindKey();
        call.Reply.Status(head is null ? "none" : CollectionValues.NameOf(CollectionValues.KindOf(head.Format)));
    }

    private static void DescribeObject(Call call)
    {
        string subcommand = call.OptionAt(1);

        if (call.FindKey() is not { } head)
        {
            call.Reply.Null();
        }
        else if (subcommand == "REFCOUNT")
        {
            call.Reply.Integer(1);
        }
        else
        {
            Call.Require(subcommand == "ENCODING", "ERR the time and the frequency of accesses are not tracked");
            call.Reply.Bulk(EncodingOf(head.Format));
        }
    }

    // Clients know only the names of Redis. Its compact encoding stands for one entry, and its large ones for pages.
    private static string EncodingOf(ValueFormat format) =>
        CollectionValues.KindOf(format) switch
        {
            ValueKind.String => "raw",
            ValueKind.Stream => "stream",
            _ when format.Tree is null => "listpack",
            ValueKind.List => "quicklist",
            ValueKind.SortedSet => "skiplist",
            _ => "hashtable",
        };

    // MEMORY USAGE key [SAMPLES count]
    private static void MeasureUsage(Call call)
    {
        Call.RequireSyntax(call.Count == 3 || (call.Count == 5 && call.OptionAt(3) == "SAMPLES"));
        long samples = call.Count == 3 ? DefaultSamples : call.IntegerAt(4, min: 0);
        if (call.FindKey() is not { } head)
        {
            call.Reply.Null();
            return;
        }

        long bytes = Encoding.UTF8.GetByteCount(call.Key) + head.ValueBytes;
        if (head.Format.Tree is not null)
        {
            bytes += call.Open(call.Key, CollectionValues.KindOf(head.Format)).MeasureBytes(samples);
        }

        call.Reply.Integer(bytes);
    }

    private static void Rename(Call call)
    {
        Call.Require(call.FindKey() is not null, "ERR no such key");
        TryMove(call, replaces: true);
        call.Reply.Ok();
    }

    private static void RenameIfAbsent(Call call)
    {
        Call.Require(call.FindKey() is not null, "ERR no such key");
        call.Reply.Integer(TryMove(call, replaces: false));
    }

    // The second key is the first one in the other database.
    private static void MoveToDatabase(Call call)
    {
        Call.RequireNoError(Databases.Parse(call[2], out _));
        Call.Require(call.Key != call.SecondKey, SameKey);
        call.Reply.Integer(TryMove(call, replaces: false));
    }

    // The pages of a paged key stay where they are, because their keys have the id of the tree and not the user's key.
    private static bool TryMove(Call call, bool replaces)
    {
        if (call.Key == call.SecondKey || FindSource(call, replaces) is not { } source)
        {
            return false;
        }

        CopyEntry(call, source);
        call.Keys.Delete(call.Key);
        return true;
    }

    private static void Copy(Call call)
    {
        bool replaces = false;
        for (int i = 3; i < call.Count; i++)
        {
            if (call.OptionAt(i) == "DB")
            {
                i++;
                Call.RequireNoError(Databases.Parse(call[i], out _));
            }
            else
            {
                Call.RequireSyntax(call.OptionAt(i) == "REPLACE");
                replaces = true;
            }
        }

        Call.Require(call.Key != call.SecondKey, SameKey);
        EntryHead? source = FindSource(call, replaces);
        if (source?.Format.Tree is not null)
        {
            call.Open(call.Key, call.KindOf(call.Key)).CopyTo(call.SecondKey);
        }
        else if (source is not null)
        {
            CopyEntry(call, source);
        }

        call.Reply.Integer(source is not null);
    }

    private static void CopyEntry(Call call, EntryHead source) =>
        call.Keys.Put(call.SecondKey, call.Keys.ValueOf(call.Key)!, source.Format, source.ExpiresAt);

    // Returns the first key; null if it does not exist, or if the second key exists and must stay.
    private static EntryHead? FindSource(Call call, bool replaces) =>
        replaces || call.Keys.Find(call.SecondKey) is null ? call.FindKey() : null;

    // The last option DB counts. The command reports invalid options when it runs.
    private static int? DatabaseOfCopy(byte[][] arguments)
    {
        int at = Array.FindLastIndex(arguments, arguments.Length - 2, static argument => Call.Option(argument) == "DB");
        return at >= 3 ? DatabaseOrNull(arguments[at + 1]) : null;
    }

    private static int? DatabaseOrNull(byte[] argument) =>
        Databases.Parse(argument, out int database) is null ? database : null;

    private static void Expire(Call call, TimeUnit unit)
    {
        HashSet<string> conditions = ReadConditions(call);
        DateTimeOffset expiresAt = unit.ReadExpiry(call, index: 2, min: long.MinValue);
        EntryHead? head = call.FindKey();
        bool isSet = head is not null && conditions.All(condition => IsMet(condition, head.ExpiresAt, expiresAt));
        if (isSet)
        {
            SetExpiry(call, expiresAt);
        }

        call.Reply.Integer(isSet);
    }

    private static HashSet<string> ReadConditions(Call call)
    {
        var conditions = new HashSet<string>();
        for (int i = 3; i < call.Count; i++)
        {
            string option = call.OptionAt(i);
            if (option is not ("NX" or "XX" or "GT" or "LT"))
            {
                throw new CommandException($"ERR Unsupported option {Errors.ToShortText(call[i])}");
            }

            conditions.Add(option);
        }

        Call.Require(
            !conditions.Contains("NX") || conditions.Count == 1,
            "ERR NX and XX, GT or LT options at the same time are not compatible"
        );
        Call.Require(
            !conditions.Contains("GT") || !conditions.Contains("LT"),
            "ERR GT and LT options at the same time are not compatible"
        );
        return conditions;
    }

    // A key without an expiry lives longest.
    private static bool IsMet(string condition, DateTimeOffset? current, DateTimeOffset wanted) =>
        condition switch
        {
            "NX" => current is null,
            "XX" => current is not null,
            "GT" => wanted > current,
            _ => current is null || wanted < current,
        };

    private static void GetExpiry(Call call, TimeUnit unit)
    {
        const int NoExpiry = -1;
        const int NoKey = -2;
        EntryHead? head = call.FindKey();
        if (head?.ExpiresAt is { } expiresAt)
        {
            call.Reply.Integer(unit.CountTo(call, expiresAt));
        }
        else
        {
            call.Reply.Integer(head is null ? NoKey : NoExpiry);
        }
    }
}
