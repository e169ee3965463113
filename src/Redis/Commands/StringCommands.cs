using System.Text;
using Diststore.Core.Model.Entries;
using Diststore.Redis.Resp;
using Diststore.Redis.Types;
using static Diststore.Redis.Commands.CommandFlags;

namespace Diststore.Redis.Commands;

/// <summary>The commands for strings. A string is the value as it is, so HTTP clients see the same bytes.</summary>
internal static class StringCommands
{
    private const CommandFlags Write = CommandFlags.Write;
    private const CommandFlags Updates = ReadsValues | Grows;

    // As for counters of the HTTP API.
    private const string NumberType = "text/plain";

    public static readonly CommandInfo[] Rows =
    [
        new("get", 2, ReadsValues, Get),
        new("mget", -2, ReadsValues, GetMany, KeySpec.All),
        new("strlen", 2, Read, static call => call.Reply.Integer(LengthOf(call))),
        new("getrange", 4, ReadsValues, GetRange),
        new("substr", 4, ReadsValues, GetRange),
        new("lcs", -3, ReadsValues | Slow, CommonSubsequence.Evaluate, KeySpec.Two),
        new("set", -3, Write | Grows, Set) { ReadsValuesWith = HasGetOption },
        new("setex", 4, Write | Grows, static call => SetExpiring(call, TimeUnit.Seconds)),
        new("psetex", 4, Write | Grows, static call => SetExpiring(call, TimeUnit.Milliseconds)),
        new("setnx", 3, Write | Grows, SetManyIfAbsent),
        new("mset", -3, Write | Grows, SetMany, new KeySpec(First: 1, KeySpec.ToEnd, Step: 2)),
        new("msetnx", -3, Write | Grows, SetManyIfAbsent, new KeySpec(First: 1, KeySpec.ToEnd, Step: 2)),
        new("getset", 3, Write | Updates, GetAndSet),
        new("getdel", 2, Write | ReadsValues | Removes, GetAndDelete),
        new("getex", -2, Write | ReadsValues, GetAndExpire),
        new("append", 3, Write | Updates, static call => Overwrite(call, LengthOf(call), call[2])),
        new("setrange", 4, Write | Updates, SetRange),
        new("incr", 2, Write | Updates, static call => Add(call, step: 1)),
        new("decr", 2, Write | Updates, static call => Add(call, step: -1)),
        new("incrby", 3, Write | Updates, static call => Add(call, call.IntegerAt(2))),
        new("decrby", 3, Write | Updates, Subtract),
        new("incrbyfloat", 3, Write | Updates, AddFloat),
    ];

    /// <summary>Replaces a key of any type with a string. Deletes the key if the expiry has passed.</summary>
    public static void Replace(Call call, string key, byte[] value, DateTimeOffset? expiresAt = null)
    {
        RequireLength(call, value.Length);
        if (expiresAt <= call.Keys.Now)
        {
            call.Keys.Delete(key);
            return;
        }

        call.Keys.Put(key, value, format: default, expiresAt);
    }

    /// <summary>Changes the first key, which is a string or missing. It keeps its expiry and its media type.</summary>
    public static void Update(Call call, byte[] value, string? typeIfNew = null)
    {
        RequireLength(call, value.Length);
        EntryHead? head = call.FindKey();
        call.Keys.Put(call.Key, value, head?.Format ?? typeIfNew, head?.ExpiresAt);
    }

    /// <summary>Returns a copy of a value that may be changed. Zeros extend it to a minimum length.</summary>
    public static byte[] CopyOf(Call call, byte[] value, long minBytes)
    {
        RequireLength(call, minBytes);
        byte[] copy = new byte[Math.Max(value.Length, minBytes)];
        value.CopyTo(copy, 0);
        return copy;
    }

    /// <summary>
    /// Returns a range of bytes or bits. Unlike in a list, a stop before the beginning stands for the first position.
    /// </summary>
    public static RankRange RangeOf(long start, long stop, long length)
    {
        bool isReversed = start < 0 && stop < start;
        return isReversed ? default : RankRange.Of(start, Math.Max(stop, -length), length);
    }

    private static void RequireLength(Call call, long bytes)
    {
        if (bytes > call.Keys.MaxValueBytes)
        {
            throw new CommandException(
                $"ERR string exceeds maximum allowed size of {call.Keys.MaxValueBytes} bytes (Limits:MaxValueBytes)"
            );
        }
    }

    // Needs no value.
    private static int LengthOf(Call call)
    {
        Call.Require(call.KindOf(call.Key) == ValueKind.String, Errors.WrongType);
        return call.FindKey()?.ValueBytes ?? 0;
    }

    private static void Get(Call call) => call.Reply.BulkOrNull(call.StringOf(call.Key));

    private static void GetMany(Call call)
    {
        call.Reply.Array(call.KeyCount);
        foreach (string key in call.Command.Keys)
        {
            call.Reply.BulkOrNull(call.KindOf(key) == ValueKind.String ? call.Keys.ValueOf(key) : null);
        }
    }

    private static void GetRange(Call call)
    {
        long start = call.IntegerAt(2);
        long stop = call.IntegerAt(3);
        byte[] value = call.StringOf(call.Key) ?? [];
        RankRange range = RangeOf(start, stop, value.Length);
        call.Reply.Bulk(value.AsSpan((int)range.First, (int)range.Count));
    }

    private static bool HasGetOption(byte[][] arguments)
    {
        foreach (byte[] argument in arguments.AsSpan(3))
        {
            if (Ascii.EqualsIgnoreCase(argument, "GET"u8))
            {
                return true;
            }
        }

        return false;
    }

    private static void Set(Call call)
    {
        string? condition = null;
        bool returnsFormer = false;
        ExpiryOption expiry = default;
        for (int i = 3; i < call.Count; i++)
        {
            string option = call.OptionAt(i);
            if (option == "GET")
            {
                returnsFormer = true;
            }
            else if (option is "NX" or "XX")
            {
                Call.RequireSyntax(condition is null || condition == option);
                condition = option;
            }
            else
            {
                expiry = expiry.ReadNext(call, ref i, optionWithoutTime: "KEEPTTL");
            }
        }

        DateTimeOffset? expiresAt = expiry.ReadTime(call);
        if (expiry.Name == "KEEPTTL")
        {
            expiresAt = call.FindKey()?.ExpiresAt;
        }

        byte[]? former = returnsFormer ? call.StringOf(call.Key) : null;
        bool stores = condition switch
        {
            "NX" => call.FindKey() is null,
            "XX" => call.FindKey() is not null,
            _ => true,
        };
        if (stores)
        {
            Replace(call, call.Key, call[2], expiresAt);
        }

        if (stores && !returnsFormer)
        {
            call.Reply.Ok();
        }
        else
        {
            call.Reply.BulkOrNull(former);
        }
    }

    private static void SetExpiring(Call call, TimeUnit unit)
    {
        Replace(call, call.Key, call[3], unit.ReadExpiry(call, index: 2));
        call.Reply.Ok();
    }

    private static void SetMany(Call call)
    {
        RequirePairs(call);
        ReplacePairs(call);
        call.Reply.Ok();
    }

    private static void SetManyIfAbsent(Call call)
    {
        RequirePairs(call);
        bool areAbsent = call.Command.Keys.All(key => call.Keys.Find(key) is null);
        if (areAbsent)
        {
            ReplacePairs(call);
        }

        call.Reply.Integer(areAbsent);
    }

    // Redis finds this only when the command runs, so it does not abort a transaction.
    private static void RequirePairs(Call call) => call.RequireArity(call.Count % 2 == 1);

    private static void ReplacePairs(Call call)
    {
        for (int i = 0; i < call.KeyCount; i++)
        {
            Replace(call, call.Command.Keys[i], call[2 + (2 * i)]);
        }
    }

    private static void GetAndSet(Call call)
    {
        Get(call);
        Replace(call, call.Key, call[2]);
    }

    private static void GetAndDelete(Call call)
    {
        Get(call);
        call.Keys.Delete(call.Key);
    }

    private static void GetAndExpire(Call call)
    {
        ExpiryOption expiry = default;
        for (int i = 2; i < call.Count; i++)
        {
            expiry = expiry.ReadNext(call, ref i, optionWithoutTime: "PERSIST");
        }

        Get(call);
        if (expiry.Name == "PERSIST")
        {
            KeyCommands.Persist(call);
        }
        else if (expiry.Name is not null && call.FindKey() is not null)
        {
            KeyCommands.SetExpiry(call, expiry.ReadTime(call));
        }
    }

    private static void SetRange(Call call)
    {
        long offset = call.IntegerAt(2);
        Call.Require(offset >= 0, "ERR offset is out of range");
        if (call[3].Length == 0)
        {
            call.Reply.Integer(LengthOf(call));
            return;
        }

        // The minimum keeps the sum with the length from overflowing.
        Overwrite(call, Math.Min(offset, int.MaxValue), call[3]);
    }

    private static void Overwrite(Call call, long offset, byte[] bytes)
    {
        byte[] value = CopyOf(call, call.StringOf(call.Key) ?? [], offset + bytes.Length);
        bytes.CopyTo(value, offset);
        Update(call, value);
        call.Reply.Integer(value.Length);
    }

    private static void Subtract(Call call)
    {
        long step = call.IntegerAt(2);
        Call.Require(step != long.MinValue, "ERR decrement would overflow");
        Add(call, -step);
    }

    private static void Add(Call call, long step)
    {
        Call.Require(Numbers.TryParse(call.StringOf(call.Key) ?? "0"u8, out long number), Errors.NoInteger);
        Call.RequireNoError(Numbers.AddOrGetError(number, step, out long sum));
        Update(call, IntegerValue.Format(sum), NumberType);
        call.Reply.Integer(sum);
    }

    private static void AddFloat(Call call)
    {
        Call.RequireNoError(Numbers.AddOrGetError(call.StringOf(call.Key) ?? "0"u8, call[2], out byte[] sum));
        Update(call, sum, NumberType);
        call.Reply.Bulk(sum);
    }

    // The option of SET or GETEX that concerns the expiry. Redis reads its time only after all other options.
    private readonly record struct ExpiryOption(string? Name, TimeUnit? Unit, int TimeAt)
    {
        // Moves the index to the option's last argument. An option may be repeated, but not contradicted.
        public ExpiryOption ReadNext(Call call, ref int index, string optionWithoutTime)
        {
            string option = call.OptionAt(index);
            Call.RequireSyntax(Name is null || Name == option);
            if (option == optionWithoutTime)
            {
                return this with { Name = option };
            }

            TimeUnit unit = option switch
            {
                "EX" => TimeUnit.Seconds,
                "PX" => TimeUnit.Milliseconds,
                "EXAT" => TimeUnit.UnixSeconds,
                "PXAT" => TimeUnit.UnixMilliseconds,
                _ => throw new CommandException(Errors.Syntax),
            };
            index++;
            Call.RequireSyntax(index < call.Count);
            return new ExpiryOption(option, unit, index);
        }

        public DateTimeOffset? ReadTime(Call call) => Unit?.ReadExpiry(call, TimeAt);
    }
}
