using System.Collections.Concurrent;
using Diststore.Core.Model.Commands;
using Diststore.Redis.Commands;
using Diststore.Redis.Resp;

namespace Diststore.Redis.Scripts;

/// <summary>Evaluates a <c>redis.call</c> and writes its reply, or throws <see cref="CommandException"/>.</summary>
internal delegate void RedisCall(byte[][] arguments, RespWriter reply);

/// <summary>The flags of a script.</summary>
/// <param name="IsReadOnly">True if commands that may write are refused.</param>
/// <param name="IgnoresQuota">True if even the first write is allowed in a full store.</param>
internal readonly record struct ScriptFlags(bool IsReadOnly, bool IgnoresQuota);

/// <summary>
/// EVAL, its relatives, and SCRIPT. As in Redis, the changes of a script stay if it fails. EVAL_RO and EVALSHA_RO are
/// queries. Otherwise a token that may only read could hold up all writes with an endless script. Thread-safe.
/// </summary>
internal sealed class ScriptCommands
{
    public static readonly DataCommandSpec[] Specs =
    [
        EvalSpec("eval", CommandFlags.Write),
        EvalSpec("eval_ro", CommandFlags.ReadAtPrimary),
        EvalSpec("evalsha", CommandFlags.Write),
        EvalSpec("evalsha_ro", CommandFlags.ReadAtPrimary),
        ScriptSpec("load", 3, CommandFlags.Write),
        ScriptSpec("exists", -3, CommandFlags.ReadAtPrimary),
        ScriptSpec("flush", -2, CommandFlags.Write),
    ];

    // At most one for each thread that evaluates commands.
    private readonly ConcurrentStack<LuaSandbox> _idleSandboxes = new();
    private readonly ScriptCache _ofQueries = new();

    /// <summary>Evaluates the command of one of the <see cref="Specs"/>.</summary>
    /// <param name="context">The command.</param>
    /// <param name="beginCalls">Returns <c>redis.call</c> for its script.</param>
    public void Execute(CommandContext context, Func<ScriptFlags, RedisCall> beginCalls)
    {
        // A limit of work means that the thread has other duties, or a small stack. The interpreter counts no work.
        if (context.Keys.MaxWork != long.MaxValue)
        {
            throw new TooCostlyException();
        }

        LuaSandbox lua = _idleSandboxes.TryPop(out LuaSandbox? idle) ? idle : new LuaSandbox();
        try
        {
            if (context.Spec.Name.Contains('|'))
            {
                Script(lua, context);
            }
            else
            {
                Eval(lua, context, beginCalls);
            }
        }
        finally
        {
            _idleSandboxes.Push(lua);
        }
    }

    private static DataCommandSpec EvalSpec(string name, CommandFlags flags) =>
        new(name, -3, flags | CommandFlags.Script | CommandFlags.ReadsValues, Evaluate: null, KeySpec.NumKeysAt(2));

    private static DataCommandSpec ScriptSpec(string name, int arity, CommandFlags flags) =>
        new($"script|{name}", arity, flags | CommandFlags.Script, KeySpec: KeySpec.None);

    private void Eval(LuaSandbox lua, CommandContext context, Func<ScriptFlags, RedisCall> beginCalls)
    {
        CheckKeyCount(context);
        bool hasSource = context.Spec.Name is "eval" or "eval_ro";
        string digest = hasSource ? CompileSource(lua, context, context[1]) : CompileKnown(lua, context);
        ScriptFlags flags = lua.FlagsOf(digest);
        bool isReadOnly = flags.IsReadOnly || !context.Spec.MayWrite;
        lua.Run(context, digest, beginCalls(flags with { IsReadOnly = isReadOnly }));
    }

    private string CompileSource(LuaSandbox lua, CommandContext context, byte[] source, bool isKeptForGood = false)
    {
        string digest = ScriptStore.DigestOf(source);
        lua.Compile(context, digest, source);
        var scripts = new ScriptStore(context.Keys);
        if (!context.Spec.MayWrite)
        {
            _ofQueries.Add(digest, source);
        }
        else if (isKeptForGood)
        {
            scripts.Load(digest, source);
        }
        else if (!scripts.TryUse(digest))
        {
            scripts.AddRecent(digest, source);
        }

        return digest;
    }

    private string CompileKnown(LuaSandbox lua, CommandContext context)
    {
        string digest = DigestAt(context, 1);
        var scripts = new ScriptStore(context.Keys);
        bool isStored = context.Spec.MayWrite ? scripts.TryUse(digest) : scripts.Contains(digest);
        if (!isStored || !lua.HasCompiled(digest))
        {
            byte[]? source = isStored ? scripts.SourceOf(digest) : _ofQueries.Use(digest);
            lua.Compile(context, digest, source ?? throw new CommandException(Errors.NoScript));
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

    private void Script(LuaSandbox lua, CommandContext context)
    {
        var scripts = new ScriptStore(context.Keys);
        bool hasPrefix = !context.Command.Scope!.Rights.Writable.IsAll;
        switch (context.OptionAt(1))
        {
            case "LOAD":
                // Otherwise an access token with a prefix could fill the room that all clients share.
                context.Reply.Bulk(CompileSource(lua, context, context[2], isKeptForGood: !hasPrefix));
                break;
            case "EXISTS":
                context.Reply.Array(context.Count - 2);
                for (int i = 2; i < context.Count; i++)
                {
                    string digest = DigestAt(context, i);
                    context.Keys.CountWork(KeySpace.LookupWork);
                    context.Reply.Integer(scripts.Contains(digest) || _ofQueries.Use(digest) is not null);
                }

                break;
            default: // FLUSH
                bool hasValidOption =
                    context.Count == 2 || (context.Count == 3 && context.OptionAt(2) is "SYNC" or "ASYNC");
                CommandContext.Require(hasValidOption, "ERR SCRIPT FLUSH only support SYNC|ASYNC option");
                CommandContext.Require(
                    !hasPrefix,
                    "NOPERM all clients share the scripts, and this access token is only for keys with a prefix"
                );
                scripts.Flush();
                _ofQueries.Clear();
                context.Reply.Ok();
                break;
        }
    }
}
