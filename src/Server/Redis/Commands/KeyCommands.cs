using Diststore.Core.Model.Entries;
using Diststore.Server.Formats;
using Diststore.Server.Redis.Protocol;

namespace Diststore.Server.Redis.Commands;

/// <summary>The commands for keys of any type, and for their expiry.</summary>
internal static class KeyCommands
{
    public static string? Count(Call call) =>
        call.Integer(call.Command.Keys.Count(key => call.Keys.Find(key) is not null));

    public static string? Delete(Call call) => call.Integer(call.Command.Keys.Count(call.Keys.Delete));

    public static string? Type(Call call)
    {
        call.Reply.Status(call.Keys.Find(call.Key) is null ? "none" : CollectionValues.NameOf(call.KindOf(call.Key)));
        return null;
    }

    public static string? Rename(Call call, bool replaces)
    {
        if (call.Keys.Find(call.Key) is null)
        {
            return "ERR no such key";
        }

        bool isMoved = call.Key != call.Command.Keys[1] && TryCopy(call, replaces) && call.Keys.Delete(call.Key);
        return replaces ? call.Ok() : call.Integer(isMoved);
    }

    // The session has used the option DB for the second key.
    public static string? Copy(Call call) =>
        ReadCopyOptions(call.Command.Arguments, out _, out bool replaces)
        ?? (
            call.Key == call.Command.Keys[1]
                ? "ERR source and destination objects are the same"
                : call.Integer(TryCopy(call, replaces))
        );

    /// <summary>Reads the options of COPY. Returns the error, or null.</summary>
    public static string? ReadCopyOptions(byte[][] arguments, out int? database, out bool replaces)
    {
        (database, replaces) = (null, false);
        for (int i = 3; i < arguments.Length; i++)
        {
            string option = Call.Option(arguments[i]);
            replaces |= option == "REPLACE";
            if (option == "DB" && i + 1 < arguments.Length)
            {
                if (Databases.Parse(arguments[++i], out int number) is { } error)
                {
                    return error;
                }

                database = number;
            }
            else if (option != "REPLACE")
            {
                return Errors.Syntax;
            }
        }

        return null;
    }

    public static string? Expire(Call call, TimeUnit unit)
    {
        string[] options = [.. call.Command.Arguments.Skip(3).Select(Call.Option)];
        (bool nx, bool xx, bool gt, bool lt) = (
            options.Contains("NX"),
            options.Contains("XX"),
            options.Contains("GT"),
            options.Contains("LT")
        );
        long at = 0;
        string? error =
            Array.FindIndex(options, static option => option is not ("NX" or "XX" or "GT" or "LT"))
                is >= 0
                    and int unknown
                ? $"ERR Unsupported option {Errors.ToShortText(call[3 + unknown])}"
            : nx && (xx || gt || lt) ? "ERR NX and XX, GT or LT options at the same time are not compatible"
            : gt && lt ? "ERR GT and LT options at the same time are not compatible"
            : call.ReadExpiry(2, unit, mustBePositive: false, out at);
        if (error is not null)
        {
            return error;
        }

        // A key without an expiry lives longest.
        EntryHead? head = call.Keys.Find(call.Key);
        long? current = head?.ExpiresAt?.ToUnixTimeMilliseconds();
        if (
            head is null
            || (nx && current is not null)
            || (xx && current is null)
            || (gt && !(at > current))
            || (lt && at >= current)
        )
        {
            return call.Integer(false);
        }

        call.Put(call.Key, call.Keys.ValueOf(call.Key)!, head.ContentType, at);
        return call.Integer(true);
    }

    public static string? Persist(Call call)
    {
        if (call.Keys.Find(call.Key) is not { ExpiresAt: not null } head)
        {
            return call.Integer(false);
        }

        call.Put(call.Key, call.Keys.ValueOf(call.Key)!, head.ContentType, null);
        return call.Integer(true);
    }

    /// <summary>Returns the expiry; -2 for a missing key, -1 for one that does not expire.</summary>
    public static string? Expiry(Call call, TimeUnit unit)
    {
        EntryHead? head = call.Keys.Find(call.Key);
        if (head?.ExpiresAt?.ToUnixTimeMilliseconds() is not { } at)
        {
            return call.Integer(head is null ? -2 : -1);
        }

        long milliseconds = unit is TimeUnit.Seconds or TimeUnit.Milliseconds ? at - call.Now : at;
        return call.Integer(
            unit is TimeUnit.Seconds or TimeUnit.UnixSeconds ? (milliseconds + 500) / 1000 : milliseconds
        );
    }

    private static bool TryCopy(Call call, bool replaces)
    {
        string target = call.Command.Keys[1];
        if (call.Keys.Find(call.Key) is not { } head || (!replaces && call.Keys.Find(target) is not null))
        {
            return false;
        }

        call.Keys.Put(target, call.Keys.ValueOf(call.Key)!, head.ContentType, head.ExpiresAt);
        return true;
    }
}
