using System.Text;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Redis.Commands.Collections;
using Diststore.Redis.Commands.Keys;
using Diststore.Redis.Resp;
using Diststore.Redis.Types;
using static Diststore.Redis.Commands.CommandFlags;

namespace Diststore.Redis.Commands.Strings;

/// <summary>The commands for strings. A string is the value as it is, so HTTP clients see the same bytes.</summary>
internal static class StringCommands
{
    private const CommandFlags Write = CommandFlags.Write;
    private const CommandFlags ReadsAndGrows = ReadsValues | Grows;

    // As for counters of the HTTP API.
    private const string NumberMediaType = "text/plain";

    public static readonly DataCommandSpec[] Specs =
    [
        new("get", 2, ReadsValues, Get),
        new("mget", -2, ReadsValues, GetMany, KeySpec.All),
        new("strlen", 2, Read, static context => context.Reply.Integer(LengthOf(context))),
        new("getrange", 4, ReadsPart, GetRange),
        new("substr", 4, ReadsPart, GetRange),
        new("lcs", -3, ReadsValues | Slow, CommonSubsequence.Evaluate, KeySpec.Two),
        new("set", -3, Write | Grows, Set) { ReadsValuesWith = HasGetOption },
        new("setex", 4, Write | Grows, static context => SetExpiring(context, TimeUnit.Seconds)),
        new("psetex", 4, Write | Grows, static context => SetExpiring(context, TimeUnit.Milliseconds)),
        new("setnx", 3, Write | Grows, SetManyIfAbsent),
        new("mset", -3, Write | Grows, SetMany, new KeySpec(First: 1, KeySpec.ToEnd, Step: 2)),
        new("msetnx", -3, Write | Grows, SetManyIfAbsent, new KeySpec(First: 1, KeySpec.ToEnd, Step: 2)),
        new("getset", 3, Write | ReadsAndGrows, GetAndSet),
        new("getdel", 2, Write | ReadsValues, GetAndDelete),
        new("getex", -2, Write | ReadsValues, GetAndExpire),
        new("append", 3, Write | ReadsAndGrows, static context =>
            OverwriteAndReply(context, LengthOf(context), context[2])
        ),
        new("setrange", 4, Write | ReadsAndGrows, SetRange),
        new("incr", 2, Write | ReadsAndGrows, static context => Add(context, amount: 1)),
        new("decr", 2, Write | ReadsAndGrows, static context => Add(context, amount: -1)),
        new("incrby", 3, Write | ReadsAndGrows, static context => Add(context, context.IntegerAt(2))),
        new("decrby", 3, Write | ReadsAndGrows, Subtract),
        new("incrbyfloat", 3, Write | ReadsAndGrows, AddFloat),
    ];

    /// <summary>Replaces a key of any type with a string. Deletes the key if the expiry has passed.</summary>
    public static void Replace(
        CommandContext context,
        string key,
        byte[] value,
        DateTimeOffset? expiresAt = null,
        bool keepsExpiry = false
    )
    {
        RequireLength(context, value.Length);
        KeySpace keys = context.Keys;
        DateTimeOffset? keptExpiry = keepsExpiry ? keys.Find(key)?.ExpiresAt : null;
        bool hasExpired = expiresAt <= keys.Now;
        if (hasExpired)
        {
            keys.Delete(key);
        }
        else
        {
            keys.Put(key, value, format: default, expiresAt ?? keptExpiry);
        }

        keys.Notify(KeyEventMask.Strings, "set", key);
        if (expiresAt is not null)
        {
            keys.Notify(KeyEventMask.Generic, "expire", key);
        }

        // Redis stores such a key, and lets it expire.
        if (hasExpired)
        {
            keys.Notify(KeyEventMask.Expired, "expired", key);
        }
    }

    /// <summary>Changes the first key, which is a string or missing. It keeps its expiry and its media type.</summary>
    public static void Update(CommandContext context, byte[] value, string? mediaTypeIfNew = null)
    {
        RequireLength(context, value.Length);
        EntryHeader? header = context.FindKey();
        context.Keys.Put(context.Key, value, header?.Format ?? mediaTypeIfNew, header?.ExpiresAt);
    }

    /// <summary>Replaces a part of the first key, which is a string or missing. Zeros extend it if necessary.</summary>
    public static void Overwrite(CommandContext context, long offset, ReadOnlySpan<byte> bytes)
    {
        RequireLength(context, Math.Max(LengthOf(context), offset + bytes.Length));
        context.Keys.Overwrite(context.Key, (int)offset, bytes);
    }

    /// <summary>Returns the length of the first key, which is a string or missing. Reads only its header.</summary>
    public static int LengthOf(CommandContext context)
    {
        CommandContext.Require(context.KindOf(context.Key) == ValueKind.String, Errors.WrongType);
        return context.FindKey()?.ValueBytes ?? 0;
    }

    /// <summary>
    /// Returns a range of bytes or bits. Unlike in a list, a stop before the beginning stands for the first position.
    /// </summary>
    public static RankRange RangeOf(long start, long stop, long length)
    {
        bool isReversed = start < 0 && stop < start;
        return isReversed ? default : RankRange.Of(start, Math.Max(stop, -length), length);
    }

    private static void RequireLength(CommandContext context, long bytes)
    {
        if (bytes > context.Keys.MaxValueBytes)
        {
            throw new CommandException(
                $"ERR string exceeds maximum allowed size of {context.Keys.MaxValueBytes} bytes (Limits:MaxValueBytes)"
            );
        }
    }

    private static void Get(CommandContext context) => context.Reply.BulkOrNull(context.StringOf(context.Key));

    private static void GetMany(CommandContext context)
    {
        context.Reply.Array(context.KeyCount);
        foreach (string key in context.Command.Keys)
        {
            context.Reply.BulkOrNull(context.KindOf(key) == ValueKind.String ? context.Keys.ValueOf(key) : null);
        }
    }

    private static void GetRange(CommandContext context)
    {
        long start = context.IntegerAt(2);
        long stop = context.IntegerAt(3);
        RankRange range = RangeOf(start, stop, LengthOf(context));
        context.Reply.Bulk(context.Keys.PartOf(context.Key, range.First, (int)range.Count));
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

    private static void Set(CommandContext context)
    {
        string? condition = null;
        bool returnsFormer = false;
        ExpiryOption expiry = default;
        for (int i = 3; i < context.Count; i++)
        {
            string option = context.OptionAt(i);
            if (option == "GET")
            {
                returnsFormer = true;
            }
            else if (option is "NX" or "XX")
            {
                CommandContext.RequireSyntax(condition is null || condition == option);
                condition = option;
            }
            else
            {
                expiry = expiry.ReadNext(context, ref i, optionWithoutTime: "KEEPTTL");
            }
        }

        DateTimeOffset? expiresAt = expiry.ReadTime(context);
        byte[]? former = returnsFormer ? context.StringOf(context.Key) : null;
        bool stores = condition switch
        {
            "NX" => context.FindKey() is null,
            "XX" => context.FindKey() is not null,
            _ => true,
        };
        if (stores)
        {
            Replace(context, context.Key, context[2], expiresAt, keepsExpiry: expiry.Name == "KEEPTTL");
        }

        if (stores && !returnsFormer)
        {
            context.Reply.Ok();
        }
        else
        {
            context.Reply.BulkOrNull(former);
        }
    }

    private static void SetExpiring(CommandContext context, TimeUnit unit)
    {
        Replace(context, context.Key, context[3], unit.ReadExpiry(context, index: 2));
        context.Reply.Ok();
    }

    private static void SetMany(CommandContext context)
    {
        RequirePairs(context);
        ReplacePairs(context);
        context.Reply.Ok();
    }

    private static void SetManyIfAbsent(CommandContext context)
    {
        RequirePairs(context);
        bool areAbsent = context.Command.Keys.All(key => context.Keys.Find(key) is null);
        if (areAbsent)
        {
            ReplacePairs(context);
        }

        context.Reply.Integer(areAbsent);
    }

    // Redis detects a missing value only when the command runs, so it does not abort a transaction.
    private static void RequirePairs(CommandContext context) => context.RequireArity(context.Count % 2 == 1);

    private static void ReplacePairs(CommandContext context)
    {
        for (int i = 0; i < context.KeyCount; i++)
        {
            Replace(context, context.Command.Keys[i], context[2 + (2 * i)]);
        }
    }

    private static void GetAndSet(CommandContext context)
    {
        Get(context);
        Replace(context, context.Key, context[2]);
    }

    private static void GetAndDelete(CommandContext context)
    {
        Get(context);
        context.Keys.DeleteAndNotify(context.Key);
    }

    private static void GetAndExpire(CommandContext context)
    {
        ExpiryOption expiry = default;
        for (int i = 2; i < context.Count; i++)
        {
            expiry = expiry.ReadNext(context, ref i, optionWithoutTime: "PERSIST");
        }

        Get(context);
        if (expiry.Name == "PERSIST")
        {
            KeyCommands.Persist(context);
        }
        else if (expiry.Name is not null && context.FindKey() is not null)
        {
            KeyCommands.SetExpiry(context, expiry.ReadTime(context));
        }
    }

    private static void SetRange(CommandContext context)
    {
        long offset = context.IntegerAt(2);
        CommandContext.Require(offset >= 0, "ERR offset is out of range");
        if (context[3].Length == 0)
        {
            context.Reply.Integer(LengthOf(context));
            return;
        }

        // The minimum keeps the sum with the length from overflowing.
        OverwriteAndReply(context, Math.Min(offset, int.MaxValue), context[3]);
    }

    private static void OverwriteAndReply(CommandContext context, long offset, byte[] bytes)
    {
        Overwrite(context, offset, bytes);
        context.NotifyString(context.Spec.Name);
        context.Reply.Integer(LengthOf(context));
    }

    private static void Subtract(CommandContext context)
    {
        long amount = context.IntegerAt(2);
        CommandContext.Require(amount != long.MinValue, "ERR decrement would overflow");
        Add(context, -amount);
    }

    private static void Add(CommandContext context, long amount)
    {
        CommandContext.Require(
            Numbers.TryParse(context.StringOf(context.Key) ?? "0"u8, out long number),
            Errors.NotAnInteger
        );
        CommandContext.RequireNoError(Numbers.AddOrGetError(number, amount, out long sum));
        Update(context, IntegerValue.Format(sum), NumberMediaType);
        context.NotifyString("incrby");
        context.Reply.Integer(sum);
    }

    private static void AddFloat(CommandContext context)
    {
        CommandContext.RequireNoError(
            Numbers.AddOrGetError(context.StringOf(context.Key) ?? "0"u8, context[2], out byte[] sum)
        );
        Update(context, sum, NumberMediaType);
        context.NotifyString("incrbyfloat");
        context.Reply.Bulk(sum);
    }

    // The option of SET or GETEX that concerns the expiry. Redis reads its time only after all other options.
    private readonly record struct ExpiryOption(string? Name, TimeUnit? Unit, int TimeAt)
    {
        // Moves the index to the option's last argument. An option may be repeated, but not contradicted.
        public ExpiryOption ReadNext(CommandContext context, ref int index, string optionWithoutTime)
        {
            string option = context.OptionAt(index);
            CommandContext.RequireSyntax(Name is null || Name == option);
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
            CommandContext.RequireSyntax(index < context.Count);
            return new ExpiryOption(option, unit, index);
        }

        public DateTimeOffset? ReadTime(CommandContext context) => Unit?.ReadExpiry(context, TimeAt);
    }
}
