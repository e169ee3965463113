using System.Globalization;
using System.Numerics;
using System.Text;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Server.Redis.Commands;
using Diststore.Server.Redis.Protocol;
using Diststore.Server.Redis.Sessions;

namespace Diststore.Server.Redis.Scripts;

/// <summary>Evaluates the calls of one running script.</summary>
/// <param name="script">The command that runs the script.</param>
/// <param name="isReadOnly">True if commands that may write are refused.</param>
/// <param name="ignoresQuota">True if even the first write is allowed in a full store.</param>
internal sealed class ScriptCalls(Call script, bool isReadOnly, bool ignoresQuota)
{
    private const int KeysPerPage = 2000;

    // A cursor of SCAN is this text and the last key, as one number. The text makes it too long for a number of Lua.
    // Otherwise tonumber() could round a cursor, and the scan would miss keys.
    private const string CursorStart = "scanned to ";
    private const int MaxCursorDigits = 3 * KeyRules.MaxBytes;

    // The commands that a session evaluates for a client.
    private static readonly Dictionary<string, Action<ScriptCalls, Call>> OwnCommands = new()
    {
        ["time"] = static (_, call) => ServerCommands.WriteTime(call.Reply, call.Keys.Now),
        ["ping"] = static (_, call) => Ping(call),
        ["echo"] = static (_, call) => call.Reply.Bulk(call[1]),
        ["wait"] = static (_, call) => call.Reply.Integer(0), // no disk has the script's writes yet
        ["select"] = static (calls, call) => calls.Select(call),
        ["keys"] = static (calls, call) => calls.Keys(call),
        ["scan"] = static (calls, call) => calls.Scan(call),
    };

    private readonly int _writesBefore = script.Keys.WriteCount;
    private ScriptScope _scope = script.Command.Scope!;

    public KeySpace KeySpace => script.Keys;

    /// <summary>Evaluates a command and writes its reply, or throws <see cref="CommandException"/>.</summary>
    public void Execute(byte[][] arguments, RespWriter reply)
    {
        CommandInfo? info = CommandTable.Find(arguments[0]);
        Call.Require(info is not null, "ERR Unknown Redis command called from script");
        Call.Require(info.Takes(arguments.Length), "ERR Wrong number of args calling Redis command from script");
        if (OwnCommands.TryGetValue(info.Name, out Action<ScriptCalls, Call>? evaluate))
        {
            evaluate(this, script with { Info = info, Command = new Command(arguments, Keys: []), Reply = reply });
            return;
        }

        bool onlyReads = info.Kind is CommandKind.Read or CommandKind.ReadAtPrimary;
        bool isAllowed =
            info.Evaluate is not null && info.Kind != CommandKind.Script && !info.Has(CommandTraits.Watches);
        Call.Require(isAllowed, "ERR This Redis command is not allowed from script");
        Call.Require(onlyReads || !isReadOnly, "ERR Write commands are not allowed from read-only scripts.");
        Call.RequireNoError(info.FindKeys(arguments, _scope.Database, _scope.AllowedPrefix, out string[] keys));

        // After its first write, a script must be able to complete.
        bool isQuotaEnforced = !ignoresQuota && script.Keys.WriteCount == _writesBefore;
        Command command = info.ToCommand(arguments, keys, reply.Protocol, _scope);
        script.Evaluator.EvaluateStep(command, script.Keys, reply, isQuotaEnforced);
    }

    private static void Ping(Call call)
    {
        if (call.Count > 1)
        {
            call.Reply.Bulk(call[1]);
        }
        else
        {
            call.Reply.Status("PONG");
        }
    }

    private static string CursorOf(string? lastKey)
    {
        byte[] bytes = lastKey is null ? [] : Encoding.UTF8.GetBytes(CursorStart + lastKey);
        return new BigInteger(bytes, isUnsigned: true, isBigEndian: true).ToString(CultureInfo.InvariantCulture);
    }

    private static string? LastKeyOf(byte[] cursor)
    {
        const string Invalid = "ERR invalid cursor";
        Call.Require(cursor.Length <= MaxCursorDigits, Invalid);
        string digits = Encoding.ASCII.GetString(cursor);
        Call.Require(BigInteger.TryParse(digits, NumberStyles.None, provider: null, out BigInteger number), Invalid);
        if (number.IsZero)
        {
            return null;
        }

        string text = Encoding.UTF8.GetString(number.ToByteArray(isUnsigned: true, isBigEndian: true));
        Call.Require(text.StartsWith(CursorStart, StringComparison.Ordinal), Invalid);
        return text[CursorStart.Length..];
    }

    private static void WriteKeys(RespWriter reply, List<byte[]> keys)
    {
        reply.Array(keys.Count);
        keys.ForEach(key => reply.Bulk(key));
    }

    private void Select(Call call)
    {
        Call.RequireNoError(Databases.Parse(call[1], out int database));
        _scope = _scope with { Database = database };
        call.Reply.Ok();
    }

    private void Keys(Call call)
    {
        Call.RequireNoError(Glob.Check(call[1]));
        List<byte[]> keys = [];
        string? lastKey = null;
        do
        {
            lastKey = ReadPage(lastKey, call[1], type: null, keys);
            script.Evaluator.Lua.ThrowIfStopped();
        } while (lastKey is not null);
        WriteKeys(call.Reply, keys);
    }

    private void Scan(Call call)
    {
        string? lastKey = LastKeyOf(call[1]);
        byte[][] arguments = [.. call.Arguments];
        arguments[1] = [(byte)'0'];
        ScanOptions options = ScanOptions.Read(arguments, cursorAt: 1);

        List<byte[]> keys = [];
        lastKey = ReadPage(lastKey, options.Pattern, options.Type, keys);
        call.Reply.Array(2);
        call.Reply.Bulk(CursorOf(lastKey));
        WriteKeys(call.Reply, keys);
    }

    // Adds the matching keys of the next page. Returns the last key that was read; null if no keys follow.
    private string? ReadPage(string? lastKey, byte[] pattern, string? type, List<byte[]> keys)
    {
        foreach (string prefix in KeyScans.StoredPrefixesOf(_scope.Database, _scope.AllowedPrefix, pattern))
        {
            if (lastKey?.StartsWith(prefix, StringComparison.Ordinal) == false)
            {
                continue; // an earlier page has ended this prefix
            }

            HeadPage page = script.Keys.Scan(prefix, lastKey, KeysPerPage);
            foreach (EntryHead head in page.Heads)
            {
                script.Evaluator.Lua.ThrowIfStopped();
                byte[]? key = Databases.FromStored(_scope.Database, head.Key);
                if (key is not null && KeyScans.HasType(head.ContentType, type) && Glob.Matches(pattern, key))
                {
                    keys.Add(key);
                }
            }

            if (page.Next is not null)
            {
                return page.Next;
            }

            lastKey = null;
        }

        return null;
    }
}
