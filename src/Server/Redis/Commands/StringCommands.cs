using Diststore.Core.Model.Entries;
using Diststore.Server.Formats;
using Diststore.Server.Redis.Protocol;

namespace Diststore.Server.Redis.Commands;

/// <summary>The commands for strings. A string is the value as it is, so HTTP clients see the same bytes.</summary>
internal static class StringCommands
{
    // As for counters of the HTTP API.
    private const string NumberType = "text/plain";

    public static string? Get(Call call) => call.Value(call.Keys.ValueOf(call.Key));

    public static string? GetMany(Call call)
    {
        // A key can be named many times.
        if (
            call.Command.Keys.Sum(key => (long)(call.Keys.Find(key)?.ValueBytes ?? 0))
            > Math.Max(Command.MaxBytes, call.Keys.MaxValueBytes)
        )
        {
            return Errors.TooLarge;
        }

        call.Reply.Array(call.Command.Keys.Length);
        Array.ForEach(call.Command.Keys, key =>
            call.Reply.BulkOrNull(call.KindOf(key) == ValueKind.String ? call.Keys.ValueOf(key) : null)
        );
        return null;
    }

    public static string? Length(Call call) => call.Integer(call.Keys.Find(call.Key)?.ValueBytes ?? 0);

    public static string? GetRange(Call call)
    {
        if (!Numbers.TryParse(call[2], out long start) || !Numbers.TryParse(call[3], out long end))
        {
            return Errors.NoInteger;
        }

        byte[] value = call.Keys.ValueOf(call.Key) ?? [];
        long first = Math.Max(0, start < 0 ? value.Length + start : start);
        long last = Math.Min(value.Length - 1, Math.Max(0, end < 0 ? value.Length + end : end));
        call.Reply.Bulk(
            first > last || (end < 0 && start < 0 && start > end)
                ? []
                : value.AsSpan((int)first, (int)(last - first + 1))
        );
        return null;
    }

    public static string? Set(Call call)
    {
        if ((ReadOptions(call, first: 3, out Options options) ?? call.CheckLength(call[2].Length)) is { } error)
        {
            return error;
        }

        if (options.Gets && call.KindOf(call.Key) != ValueKind.String)
        {
            return Errors.WrongType;
        }

        EntryHead? head = call.Keys.Find(call.Key);
        byte[]? former = options.Gets ? call.Keys.ValueOf(call.Key) : null;
        bool stores = options.Condition is null || (options.Condition == "XX") == (head is not null);
        if (stores)
        {
            call.Put(
                call.Key,
                call[2],
                null,
                options.Expiry == "KEEPTTL" ? head?.ExpiresAt?.ToUnixTimeMilliseconds() : options.ExpiresAt
            );
        }

        return options.Gets || !stores ? call.Value(former) : call.Ok();
    }

    public static string? SetExpiring(Call call, TimeUnit unit)
    {
        if (
            (call.ReadExpiry(2, unit, mustBePositive: true, out long at) ?? call.CheckLength(call[3].Length)) is
            { } error
        )
        {
            return error;
        }

        call.Put(call.Key, call[3], null, at);
        return call.Ok();
    }

    public static string? SetMany(Call call) => CheckPairs(call) ?? PutPairs(call) ?? call.Ok();

    public static string? SetManyIfAbsent(Call call) =>
        CheckPairs(call)
        ?? (
            call.Command.Keys.Any(key => call.Keys.Find(key) is not null)
                ? call.Integer(false)
                : PutPairs(call) ?? call.Integer(true)
        );

    public static string? GetAndSet(Call call)
    {
        byte[]? former = call.Keys.ValueOf(call.Key);
        return PutPairs(call) ?? call.Value(former);
    }

    public static string? GetAndDelete(Call call)
    {
        byte[]? former = call.Keys.ValueOf(call.Key);
        call.Keys.Delete(call.Key);
        return call.Value(former);
    }

    public static string? GetAndExpire(Call call)
    {
        // Redis checks the time only if the key exists.
        if (
            ReadOptions(call, first: 2, out Options options) is { } error
            && (error == Errors.Syntax || call.Keys.Find(call.Key) is not null)
        )
        {
            return error;
        }

        byte[]? value = call.Keys.ValueOf(call.Key);
        if (
            call.Keys.Find(call.Key) is { } head
            && (options.ExpiresAt is not null || (options.Expiry == "PERSIST" && head.ExpiresAt is not null))
        )
        {
            call.Put(call.Key, value!, head.ContentType, options.ExpiresAt);
        }

        return call.Value(value);
    }

    public static string? Append(Call call) =>
        Overwrite(call, call.Keys.Find(call.Key)?.ValueBytes ?? 0, call[2]) ?? Length(call);

    public static string? SetRange(Call call) =>
        !Numbers.TryParse(call[2], out long offset) ? Errors.NoInteger
        : offset < 0 ? "ERR offset is out of range"
        : call[3].Length == 0 ? Length(call)
        : Overwrite(call, Math.Min(offset, int.MaxValue), call[3]) ?? Length(call);

    public static string? GetBit(Call call) =>
        FindBit(call, out _, out int former, out int mask) ?? call.Integer((former & mask) != 0);

    public static string? SetBit(Call call) =>
        FindBit(call, out long offset, out int former, out int mask)
        ?? (call[3] is [(byte)'0' or (byte)'1'] ? null : "ERR bit is not an integer or out of range")
        ?? Overwrite(call, offset, [(byte)(call[3][0] == '1' ? former | mask : former & ~mask)])
        ?? call.Integer((former & mask) != 0);

    /// <summary>Adds the argument, or 1 without one. Subtracts it if <paramref name="sign"/> is -1.</summary>
    public static string? Add(Call call, int sign)
    {
        long step = 1,
            number = 0;
        bool hasStep = call.Count == 2 || Numbers.TryParse(call[2], out step);
        if (hasStep && sign < 0 && step == long.MinValue)
        {
            return "ERR decrement would overflow";
        }

        if (!hasStep || (call.Keys.ValueOf(call.Key) is { } value && !Numbers.TryParse(value, out number)))
        {
            return Errors.NoInteger;
        }

        if (Numbers.AddOrGetError(number, sign * step, out long sum) is { } error)
        {
            return error;
        }

        call.Update(IntegerValue.Format(sum), NumberType);
        return call.Integer(sum);
    }

    public static string? AddFloat(Call call)
    {
        if (Numbers.AddOrGetError(call.Keys.ValueOf(call.Key) ?? "0"u8, call[2], out byte[] sum) is { } error)
        {
            return error;
        }

        call.Update(sum, NumberType);
        return call.Value(sum);
    }

    // Redis finds this only when the command runs, so it does not abort a transaction.
    private static string? CheckPairs(Call call) => call.Count % 2 == 0 ? Errors.Arity(call.Info.Name) : null;

    private static string? PutPairs(Call call)
    {
        string[] keys = call.Command.Keys;
        string? error = call.CheckLength(Enumerable.Range(0, keys.Length).Max(i => call[2 + (2 * i)].Length));
        for (int i = 0; error is null && i < keys.Length; i++)
        {
            call.Put(keys[i], call[2 + (2 * i)], null, null);
        }

        return error;
    }

    private static string? Overwrite(Call call, long offset, byte[] bytes)
    {
        if (call.CheckLength(offset + bytes.Length) is { } error)
        {
            return error;
        }

        byte[] former = call.Keys.ValueOf(call.Key) ?? [];
        byte[] value = new byte[Math.Max(former.Length, offset + bytes.Length)];
        former.CopyTo(value, 0);
        bytes.CopyTo(value, offset);
        call.Update(value);
        return null;
    }

    // Bit 0 is the highest bit of the first byte.
    private static string? FindBit(Call call, out long offset, out int former, out int mask)
    {
        bool isValid = Numbers.TryParse(call[2], out long bit) && bit is >= 0 and <= uint.MaxValue;
        (offset, mask) = (bit >> 3, 0x80 >> (int)(bit & 7));
        former = isValid && call.Keys.ValueOf(call.Key) is { } value && offset < value.Length ? value[offset] : 0;
        return isValid ? null : "ERR bit offset is not an integer or out of range";
    }

    // The options of SET, which begin at 3, and of GETEX. An option may be repeated, but not contradicted.
    private static string? ReadOptions(Call call, int first, out Options options)
    {
        options = default;
        (int Index, TimeUnit Unit)? expiry = null;
        for (int i = first; i < call.Count; i++)
        {
            string option = Call.Option(call[i]);
            TimeUnit? unit = option switch
            {
                "EX" => TimeUnit.Seconds,
                "PX" => TimeUnit.Milliseconds,
                "EXAT" => TimeUnit.UnixSeconds,
                "PXAT" => TimeUnit.UnixMilliseconds,
                _ => null,
            };
            if (first == 3 && option is "NX" or "XX" && (options.Condition ?? option) == option)
            {
                options = options with { Condition = option };
            }
            else if (first == 3 && option == "GET")
            {
                options = options with { Gets = true };
            }
            else if (
                (unit is null ? option == (first == 3 ? "KEEPTTL" : "PERSIST") : i + 1 < call.Count)
                && (options.Expiry ?? option) == option
            )
            {
                options = options with { Expiry = option };
                expiry = unit is null ? null : (++i, unit.Value);
            }
            else
            {
                return Errors.Syntax;
            }
        }

        long at = 0;
        string? error = expiry is var (index, counted)
            ? call.ReadExpiry(index, counted, mustBePositive: true, out at)
            : null;
        options = options with { ExpiresAt = expiry is null ? null : at };
        return error;
    }

    private readonly record struct Options(string? Condition, bool Gets, string? Expiry, long? ExpiresAt);
}
