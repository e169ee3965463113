using Diststore.Redis.Commands;
using Diststore.Redis.Resp;

namespace Diststore.Redis.Scripts;

/// <summary>Evaluates a call of a script and writes its reply, or throws <see cref="CommandException"/>.</summary>
internal delegate void RedisCall(byte[][] arguments, RespWriter reply);

/// <summary>The flags of a script.</summary>
/// <param name="IsReadOnly">True if commands that may write are refused.</param>
/// <param name="IgnoresQuota">True if even the first write is allowed in a full store.</param>
internal readonly record struct ScriptFlags(bool IsReadOnly, bool IgnoresQuota);

/// <summary>EVAL, its relatives, and SCRIPT. As in Redis, the changes of a script stay if it fails.</summary>
/// <param name="beginCalls">Returns <c>redis.call</c> for one execution of a script.</param>
internal sealed class ScriptCommands(Func<Call, ScriptFlags, RedisCall> beginCalls)
{
    public static readonly CommandInfo[] Rows =
    [
        EvalRow("eval"),
        EvalRow("eval_ro"),
        EvalRow("evalsha"),
        EvalRow("evalsha_ro"),
        ScriptRow("load", 3),
        ScriptRow("exists", -3),
        ScriptRow("flush", -2),
        ScriptRow("kill", 2),
    ];

    private readonly LuaSandbox _lua = new();

    /// <summary>Evaluates the command of one of the <see cref="Rows"/>. Not thread-safe.</summary>
    public void Execute(Call call)
    {
        string name = call.Info.Name;
        if (name.Contains('|'))
        {
            Script(call);
            return;
        }

        CheckKeyCount(call);
        string digest = name is "eval" or "eval_ro" ? CompileSource(call) : CompileStored(call);
        ScriptFlags flags = _lua.FlagsOf(digest);
        bool isReadOnly = flags.IsReadOnly || name is "eval_ro" or "evalsha_ro";
        _lua.Run(call, digest, beginCalls(call, flags with { IsReadOnly = isReadOnly }));
    }

    private static CommandInfo EvalRow(string name) =>
        new(name, -3, CommandFlags.Script | CommandFlags.ReadsValues, Evaluate: null, KeySpec.CountedAt(2));

    private static CommandInfo ScriptRow(string name, int arity) =>
        new($"script|{name}", arity, CommandFlags.Script, KeySpec: KeySpec.None);

    private string CompileSource(Call call)
    {
        string digest = ScriptStore.DigestOf(call[1]);
        _lua.Compile(call, digest, call[1]);
        var scripts = new ScriptStore(call.Keys);
        if (!scripts.TryUse(digest))
        {
            scripts.AddRecent(digest, call[1]);
        }

        return digest;
    }

    private string CompileStored(Call call)
    {
        string digest = DigestAt(call, 1);
        var scripts = new ScriptStore(call.Keys);
        Call.Require(scripts.TryUse(digest), Errors.NoScript);
        if (!_lua.HasCompiled(digest))
        {
            _lua.Compile(call, digest, scripts.SourceOf(digest) ?? throw new CommandException(Errors.NoScript));
        }

        return digest;
    }

    private static void CheckKeyCount(Call call)
    {
        long count = call.IntegerAt(2);
        Call.Require(count >= 0, "ERR Number of keys can't be negative");
        Call.Require(count <= call.Count - 3, "ERR Number of keys can't be greater than number of args");
    }

    private static string DigestAt(Call call, int index) => Errors.ToShortText(call[index]).ToLowerInvariant();

    private void Script(Call call)
    {
        var scripts = new ScriptStore(call.Keys);
        switch (call.OptionAt(1))
        {
            case "LOAD":
                string digest = ScriptStore.DigestOf(call[2]);
                _lua.Compile(call, digest, call[2]);
                scripts.Load(digest, call[2]);
                call.Reply.Bulk(digest);
                break;
            case "EXISTS":
                call.Reply.Array(call.Count - 2);
                for (int i = 2; i < call.Count; i++)
                {
                    call.Reply.Integer(scripts.Contains(DigestAt(call, i)));
                }

                break;
            case "FLUSH":
                bool hasValidOption = call.Count == 2 || (call.Count == 3 && call.OptionAt(2) is "SYNC" or "ASYNC");
                Call.Require(hasValidOption, "ERR SCRIPT FLUSH only support SYNC|ASYNC option");
                Call.Require(
                    call.Command.Scope!.AllowedPrefix.Length == 0,
                    "NOPERM all clients share the scripts, and this token is only for keys with a prefix"
                );
                scripts.Flush();
                call.Reply.Ok();
                break;
            default:
                throw new CommandException("NOTBUSY No scripts in execution right now.");
        }
    }
}
