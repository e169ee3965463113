using Diststore.Core.Model.Commands;
using Diststore.Redis.Commands;
using Diststore.Redis.Resp;
using KeraLua;

namespace Diststore.Redis.Scripts;

/// <summary>
/// An interpreter that runs one script after the other, and keeps them compiled. <c>sandbox.lua</c> has the part that
/// scripts see. The interpreter's finalizer frees its memory. Not thread-safe.
/// </summary>
internal sealed class LuaSandbox
{
    // If the compiled scripts need more memory, they are all dropped.
    private const int MaxCompiledBytes = 16 << 20;

    // Garbage is collected at once if the memory has grown by this much. Smaller amounts are left to Lua's collector.
    private const int MaxGarbageBytes = 8 << 20;

    /// <summary>The files of the sandbox. Each becomes a global, which the later files can use.</summary>
    public static readonly string[] Files =
    [
        "convert",
        "operators",
        "standard",
        "cjson",
        "cmsgpack",
        "struct",
        "bit",
        "sandbox",
    ];

    private readonly LuaLimits _limits = new();
    private readonly Lua _lua;
    private readonly LuaValues _values;
    private readonly List<LuaFunction> _functions = []; // the interpreter has only the addresses of these delegates
    private readonly Dictionary<string, Compiled> _compiled = []; // by digest
    private readonly RespWriter _callReply = new();
    private long _bytesAfterCollection;
    private KeySpace? _keys; // of the running script
    private RedisCall? _redisCall; // of the running script

    public LuaSandbox()
    {
        _lua = _limits.Lua;
        _values = new LuaValues(_lua, _limits);
        _lua.OpenLibs();
        Export("execute", Execute);
        Export("sha1hex", Digest);
        Export("translate", Translate);
        Export("format_string", new FormatFunction(_lua, _limits).Format);
        Export("encode_json", () => new JsonEncoder(_lua, _limits).Encode());
        Export("decode_json", new JsonDecoder(_lua, _limits).Decode);
        Export("pack_msgpack", () => new MessagePackCodec(_lua, _limits).Pack());
        Export("unpack_msgpack", () => new MessagePackCodec(_lua, _limits).Unpack());
        var patterns = new PatternFunctions(_lua, _limits);
        Export("find_pattern", patterns.Find);
        Export("search_pattern", () => patterns.Find(isPlain: false));
        Export("match_pattern", patterns.Match);
        Export("match_each", patterns.MatchEach);
        Export("replace_pattern", patterns.Replace);
        Export("hyperbolic_sine", () => _lua.PushNumber(Math.Sinh(_lua.ToNumber(1))));
        Export("hyperbolic_cosine", () => _lua.PushNumber(Math.Cosh(_lua.ToNumber(1))));
        Export("hyperbolic_tangent", () => _lua.PushNumber(Math.Tanh(_lua.ToNumber(1))));
        Export("scale_by_two", () => _lua.PushNumber(Math.ScaleB(_lua.ToNumber(1), (int)_lua.ToInteger(2))));
        Export("take_problem", () => _lua.PushString(_limits.TakeProblem()));
        _lua.PushLightUserData(0);
        _lua.SetGlobal("json_null");
        foreach (string name in Files)
        {
            using var file = new StreamReader(typeof(LuaSandbox).Assembly.GetManifestResourceStream($"{name}.lua")!);
            if (_lua.LoadString(file.ReadToEnd(), $"={name}") != LuaStatus.OK || _lua.PCall(0, 1, 0) != LuaStatus.OK)
            {
                throw new InvalidOperationException(_lua.ToString(-1, callMetamethod: false));
            }

            _lua.SetGlobal(name);
        }

        _lua.AllowGotoAsName();
    }

    /// <summary>Returns whether <see cref="Run"/> can run a script without <see cref="Compile"/>.</summary>
    public bool HasCompiled(string digest) => _compiled.ContainsKey(digest);

    /// <summary>Returns the flags in the first line of a compiled script.</summary>
    public ScriptFlags FlagsOf(string digest) => _compiled[digest].Flags;

    /// <summary>Compiles a script, or throws <see cref="CommandException"/>.</summary>
    public void Compile(CommandContext context, string digest, byte[] source)
    {
        if (HasCompiled(digest))
        {
            return;
        }

        _limits.Begin(context.Keys);
        try
        {
            if (_bytesAfterCollection > MaxCompiledBytes)
            {
                DropCompiled();
            }

            _lua.GetGlobal("compile");
            _lua.PushBytes(source);
            _limits.CallLua(arguments: 1, results: 3);
            if (!_lua.IsFunction(3))
            {
                throw new CommandException(_lua.ToString(3, callMetamethod: false));
            }

            _compiled[digest] = new Compiled(
                new ScriptFlags(_lua.ToBoolean(1), _lua.ToBoolean(2)),
                _lua.Ref(LuaRegistry.Index)
            );
        }
        finally
        {
            End();
        }
    }

    /// <summary>Runs a compiled script, and writes its result or its error.</summary>
    public void Run(CommandContext context, string digest, RedisCall redisCall)
    {
        Compiled script = _compiled[digest];
        ReadOnlySpan<byte[]> arguments = context.Arguments.AsSpan(3);
        int keyCount = context.KeyCount;
        _keys = context.Keys;
        _redisCall = redisCall;
        _callReply.MaxBytes = context.Keys.MaxCallReplyBytes;
        _limits.Begin(context.Keys);
        try
        {
            _lua.GetGlobal("run");
            _lua.RawGetInteger(LuaRegistry.Index, script.Reference);
            _lua.PushString(digest);
            _lua.PushInteger(context.Keys.Random.NextInt64());
            _values.PushList(arguments[..keyCount]);
            _values.PushList(arguments[keyCount..]);
            _limits.CallLua(arguments: 5, results: 2);
            _values.WriteReply(context.Reply, hasBooleans: _lua.ToInteger(1) == 3);
        }
        finally
        {
            End();
        }
    }

    private void Export(string name, Action function)
    {
        _functions.Add(_limits.Export(function));
        _lua.Register(name, _functions[^1]);
    }

    private void End()
    {
        _keys = null;
        _redisCall = null;
        _callReply.Clear();
        _lua.SetTop(0);
        _lua.SetHook(null, LuaHookMask.Disabled, 0); // after a stopped script, the hook would fail each call
        _lua.GetGlobal("clean_up");
        _lua.PCall(0, 0, 0);
        if (_limits.Bytes > _bytesAfterCollection + MaxGarbageBytes)
        {
            Collect();
        }

        _limits.End();
    }

    private void DropCompiled()
    {
        foreach (Compiled script in _compiled.Values)
        {
            _lua.Unref(LuaRegistry.Index, script.Reference);
        }

        _compiled.Clear();
        Collect();
    }

    private void Collect()
    {
        _lua.GarbageCollector(LuaGC.Collect, 0);
        _bytesAfterCollection = _limits.Bytes;
    }

    // redis.call: Lua's stack has the RESP version, and then the command. Pushes the reply, and whether it is an error.
    private void Execute()
    {
        _callReply.Clear();
        _callReply.Protocol = (int)_lua.ToInteger(1);
        KeySpace keys = _keys!;
        TimeSpan beganAt = keys.Clock.Read();
        try
        {
            _redisCall!(_values.ReadArguments(first: 2, keys.Limits.WrittenBytes), _callReply);
        }
        catch (CommandException error)
        {
            _callReply.Error(error.Message);
        }

        _limits.OnCalled(keys.Clock.Read() - beganAt);
        keys.CountWork(KeySpace.LookupWork + _callReply.Length);
        ReadOnlySpan<byte> reply = _callReply.Written.Span;
        bool isError = _callReply.Outcome == CommandStatus.Error;
        _values.PushReply(ref reply);
        _lua.PushBoolean(isError);
    }

    private void Translate() =>
        _lua.PushBytes(OperatorMarks.Insert(ImplicitArg.Declare(LuaLiterals.Rewrite(_lua.BytesAt(1)))));

    private void Digest() => _lua.PushString(ScriptStore.DigestOf(_lua.ToBuffer(1, callMetamethod: false)));

    // The reference is the script's index in Lua's registry.
    private readonly record struct Compiled(ScriptFlags Flags, int Reference);
}
