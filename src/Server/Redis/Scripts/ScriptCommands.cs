using Diststore.Server.Redis.Commands;
using Diststore.Server.Redis.Protocol;

namespace Diststore.Server.Redis.Scripts;

/// <summary>EVAL, its relatives, and SCRIPT. As in Redis, the changes of a script stay if it fails.</summary>
internal static class ScriptCommands
{
    public static readonly CommandInfo[] Rows =
    [
        EvalRow("eval", static call => Eval(call, isReadOnly: false)),
        EvalRow("eval_ro", static call => Eval(call, isReadOnly: true)),
        EvalRow("evalsha", static call => EvalByDigest(call, isReadOnly: false)),
        EvalRow("evalsha_ro", static call => EvalByDigest(call, isReadOnly: true)),
        new("script", -2, CommandKind.Script, Script, KeySpec: KeySpec.None)
        {
            IsSetupWith = static arguments => Call.Option(arguments[1]) == "LOAD",
        },
    ];

    private static CommandInfo EvalRow(string name, Action<Call> evaluate) =>
        new(name, -3, CommandKind.Script, evaluate, CommandTraits.ReadsValues, KeySpec.CountedAt(2));

    private static void Eval(Call call, bool isReadOnly)
    {
        CheckKeyCount(call);
        string digest = ScriptStore.DigestOf(call[1]);
        call.Evaluator.Lua.Compile(call, digest, call[1]);
        var scripts = new ScriptStore(call.Keys);
        if (!scripts.TryUse(digest))
        {
            scripts.AddRecent(digest, call[1]);
        }

        call.Evaluator.Lua.Run(call, digest, isReadOnly);
    }

    private static void EvalByDigest(Call call, bool isReadOnly)
    {
        CheckKeyCount(call);
        string digest = DigestAt(call, 1);
        var scripts = new ScriptStore(call.Keys);
        Call.Require(scripts.TryUse(digest), Errors.NoScript);
        LuaSandbox lua = call.Evaluator.Lua;
        if (!lua.HasCompiled(digest))
        {
            lua.Compile(call, digest, scripts.SourceOf(digest) ?? throw new CommandException(Errors.NoScript));
        }

        lua.Run(call, digest, isReadOnly);
    }

    private static void CheckKeyCount(Call call)
    {
        long count = call.IntegerAt(2);
        Call.Require(count >= 0, "ERR Number of keys can't be negative");
        Call.Require(count <= call.Count - 3, "ERR Number of keys can't be greater than number of args");
    }

    private static string DigestAt(Call call, int index) => Errors.ToShortText(call[index]).ToLowerInvariant();

    private static void Script(Call call)
    {
        var scripts = new ScriptStore(call.Keys);
        switch (call.OptionAt(1))
        {
            case "LOAD" when call.Count == 3:
                string digest = ScriptStore.DigestOf(call[2]);
                call.Evaluator.Lua.Compile(call, digest, call[2]);
                scripts.Load(digest, call[2]);
                call.Reply.Bulk(digest);
                break;
            case "EXISTS" when call.Count > 2:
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
            case "KILL" when call.Count == 2:
                throw new CommandException("NOTBUSY No scripts in execution right now.");
            default:
                throw new CommandException(Errors.UnknownSubcommand(call.Arguments));
        }
    }
}
