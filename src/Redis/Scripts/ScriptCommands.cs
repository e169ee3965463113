using Diststore.Redis.Commands;
using Diststore.Redis.Resp;

namespace Diststore.Redis.Scripts;

/// <summary>Evaluates a <c>redis.call</c> and writes its reply, or throws <see cref="CommandException"/>.</summary>
internal delegate void RedisCall(byte[][] arguments, RespWriter reply);

/// <summary>The flags of a script.</summary>
/// <param name="IsReadOnly">True if commands that may write are refused.</param>
/// <param name="IgnoresQuota">True if even the first write is allowed in a full store.</param>
internal readonly record struct ScriptFlags(bool IsReadOnly, bool IgnoresQuota);

/// <summary>EVAL, its relatives, and SCRIPT. As in Redis, the changes of a script stay if it fails.</summary>
/// <param name="beginCalls">Returns <c>redis.call</c> for one execution of a script.</param>
internal sealed class ScriptCommands(Func<CommandContext, ScriptFlags, RedisCall> beginCalls)
{
    public static readonly DataCommandSpec[] Specs =
    [
        EvalSpec("eval"),
        EvalSpec("eval_ro"),
        EvalSpec("evalsha"),
        EvalSpec("evalsha_ro"),
        ScriptSpec("load", 3),
        ScriptSpec("exists", -3),
        ScriptSpec("flush", -2),
        ScriptSpec("kill", 2),
    ];

    private readonly LuaSandbox _lua = new();

    /// <summary>Evaluates the command of one of the <see cref="Specs"/>. Not thread-safe.</summary>
    public void Execute(CommandContext context)
    {
        string name = context.Spec.Name;
        if (name.Contains('|'))
        {
            Script(context);
            return;
        }

        CheckKeyCount(context);
        string digest = name is "eval" or "eval_ro" ? CompileSource(context, context[1]) : CompileStored(context);
        ScriptFlags flags = _lua.FlagsOf(digest);
        bool isReadOnly = flags.IsReadOnly || name is "eval_ro" or "evalsha_ro";
        _lua.Run(context, digest, beginCalls(context, flags with { IsReadOnly = isReadOnly }));
    }

    private static DataCommandSpec EvalSpec(string name) =>
        new(name, -3, CommandFlags.Script | CommandFlags.ReadsValues, Evaluate: null, KeySpec.NumKeysAt(2));

    private static DataCommandSpec ScriptSpec(string name, int arity) =>
        new($"script|{name}", arity, CommandFlags.Script, KeySpec: KeySpec.None);

    private string CompileSource(CommandContext context, byte[] source, bool isKeptForGood = false)
    {
        string digest = ScriptStore.DigestOf(source);
        _lua.Compile(context, digest, source);
        var scripts = new ScriptStore(context.Keys);
        if (isKeptForGood)
        {
            scripts.Load(digest, source);
        }
        else if (!scripts.TryUse(digest))
        {
            scripts.AddRecent(digest, source);
        }

        return digest;
    }

    private string CompileStored(CommandContext context)
    {
        string digest = DigestAt(context, 1);
        var scripts = new ScriptStore(context.Keys);
        CommandContext.Require(scripts.TryUse(digest), Errors.NoScript);
        if (!_lua.HasCompiled(digest))
        {
            _lua.Compile(context, digest, scripts.SourceOf(digest) ?? throw new CommandException(Errors.NoScript));
        }

        return digest;
    }

    private static void CheckKeyCount(CommandContext context)
    {
        long count = context.IntegerAt(2);
        CommandContext.Require(count >= 0, "ERR Number of keys can't be negative");
        CommandContext.Require(count <= context.Count - 3, "ERR Number of keys can't be greater than number of args");
    }

    private static string DigestAt(CommandContext context, int index) =>
        Errors.ToShortText(context[index]).ToLowerInvariant();

    private void Script(CommandContext context)
    {
        var scripts = new ScriptStore(context.Keys);
        bool hasPrefix = !context.Command.Scope!.Rights.Writable.IsAll;
        switch (context.OptionAt(1))
        {
            case "LOAD":
                // Otherwise an access token with a prefix could fill the room that all clients share.
                context.Reply.Bulk(CompileSource(context, context[2], isKeptForGood: !hasPrefix));
                break;
            case "EXISTS":
                context.Reply.Array(context.Count - 2);
                for (int i = 2; i < context.Count; i++)
                {
                    context.Reply.Integer(scripts.Contains(DigestAt(context, i)));
                }

                break;
            case "FLUSH":
                bool hasValidOption =
                    context.Count == 2 || (context.Count == 3 && context.OptionAt(2) is "SYNC" or "ASYNC");
                CommandContext.Require(hasValidOption, "ERR SCRIPT FLUSH only support SYNC|ASYNC option");
                CommandContext.Require(
                    !hasPrefix,
                    "NOPERM all clients share the scripts, and this access token is only for keys with a prefix"
                );
                scripts.Flush();
                context.Reply.Ok();
                break;
            default:
                throw new CommandException("NOTBUSY No scripts in execution right now.");
        }
    }
}
