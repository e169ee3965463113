using System.Diagnostics;
using System.Diagnostics.CodeAnalysis;
using System.Runtime.InteropServices;
using System.Text;
using Diststore.Core.Model.Entries;
using Diststore.Server.Redis.Commands;
using Diststore.Server.Redis.Protocol;
using Diststore.Server.Redis.Sessions;
using KeraLua;

namespace Diststore.Server.Redis.Scripts;

/// <summary>
/// An interpreter that runs one script after the other, within limits. <c>sandbox.lua</c> has the part that scripts
/// see. Lua raises errors by <c>longjmp</c>, which must not pass a frame of .NET. So the functions that it calls never
/// throw, and get all the memory that they ask for. Not thread-safe.
/// </summary>
[SuppressMessage("Reliability", "CA1001", Justification = "It lives as long as the process.")]
internal sealed class LuaSandbox
{
    /// <summary>The maximum length of a script, in bytes.</summary>
    public const int MaxSourceBytes = 64 * 1024;

    /// <summary>The memory of the interpreter with a script's data and garbage, in bytes.</summary>
    public const int MaxBytes = 16 << 20;

    /// <summary>
    /// The time of a script, or of all in a transaction. The longest pause does not count, because that may be one of
    /// the whole process.
    /// </summary>
    public static readonly TimeSpan MaxTime = TimeSpan.FromMilliseconds(200);

    /// <summary>The beginning of the error of a script that has reached a limit.</summary>
    public const string Stopped = "ERR the script was stopped and has changed nothing: ";

    /// <summary>
    /// The keys of one table, apart from the elements of a list. If a table grows, one instruction inserts all its keys
    /// again. A script can choose numbers that all collide then: 131,072 of them take half a minute.
    /// </summary>
    public const int MaxTableKeys = 1 << 15;

    private const int MaxKeptBytes = 1 << 20;
    private const int TableKeyBytes = 24; // see Node in lobject.h
    private const int LargeBlockBytes = 4096;

    private readonly Lua _lua;
    private readonly LuaAlloc _allocate; // the interpreter has only the addresses of these delegates
    private readonly LuaFunction[] _functions;
    private readonly RespWriter _reply = new();
    private long _bytes;
    private bool _isInLua;
    private LuaType _lastCreated;
    private Run _run = new(default);
    private (long BeganAt, long CheckedAt, long LongestPause) _clock; // timestamps of the stopwatch

    public LuaSandbox()
    {
        _allocate = Allocate;
        _functions = [_ => Answer(Execute), _ => Answer(CheckLimits), _ => Answer(Digest)];
        _lua = new Lua(_allocate, 0);
        _lua.OpenLibs();
        using var source = new StreamReader(typeof(LuaSandbox).Assembly.GetManifestResourceStream("sandbox.lua")!);
        _lua.LoadString(source.ReadToEnd(), "@sandbox");
        Array.ForEach(_functions, _lua.PushCFunction);
        if (_lua.PCall(_functions.Length, 1, 0) != LuaStatus.OK)
        {
            throw new InvalidOperationException(_lua.ToString(-1, false));
        }
    }

    /// <summary>Begins the time of the next command.</summary>
    public void StartClock() => _clock = (Stopwatch.GetTimestamp(), Stopwatch.GetTimestamp(), 0);

    /// <summary>Returns the error of a script that cannot run, or null.</summary>
    public string? Compile(byte[] source)
    {
        StartClock();
        return Enter(source, default, out byte[] reply) ?? Errors.TextOf(reply);
    }

    /// <summary>
    /// Evaluates EVAL. As in Redis, the changes of a script stay if it fails. If this returns an error, the caller must
    /// take them back.
    /// </summary>
    public string? Evaluate(Call call)
    {
        byte[] reply = [];
        string? error =
            !Numbers.TryParse(call[2], out long keys) ? Errors.NoInteger
            : keys < 0 ? "ERR Number of keys can't be negative"
            : keys > call.Count - 3 ? "ERR Number of keys can't be greater than number of args"
            : Enter(call[1], call, out reply);
        call.Reply.Raw(reply);
        return error;
    }

    private string? Enter(byte[] source, Call call, out byte[] reply)
    {
        reply = [];
        if (source.Length > MaxSourceBytes)
        {
            return $"ERR a script may have at most {MaxSourceBytes} bytes";
        }

        _run = new Run(call);
        _lua.PushCopy(1);
        _lua.PushBuffer(source);
        _lua.PushString(call.Reply?.Protocol == 3 ? "_\r\n" : "$-1\r\n");
        if (call.Command is { Keys.Length: int keys, Arguments: { } arguments })
        {
            PushArray(arguments.AsSpan(3, keys));
            PushArray(arguments.AsSpan(3 + keys));
        }

        _isInLua = true;
        LuaStatus status = _lua.PCall(_lua.GetTop() - 2, 1, 0);
        _isInLua = false;
        string? limit = _run.Limit
            ?? (
                status != LuaStatus.OK ? _lua.ToString(-1, false)
                : _lua.RawLen(-1) > Command.MaxBytes ? "its reply has more than 4 MiB"
                : null
            );
        reply = limit is null ? _lua.ToBuffer(-1, false) : [];
        _lua.SetTop(1);
        _run = new Run(default);
        if (_bytes > MaxKeptBytes)
        {
            _lua.GarbageCollector(LuaGC.Collect, 0); // otherwise the garbage would count for the next script
        }

        return limit is null ? null : Stopped + limit;
    }

    private void PushArray(ReadOnlySpan<byte[]> elements)
    {
        _lua.CreateTable(elements.Length, 0);
        for (int i = 0; i < elements.Length; i++)
        {
            _lua.PushBuffer(elements[i]);
            _lua.RawSetInteger(-2, i + 1);
        }
    }

    // See lua_Alloc in the Lua reference manual.
    private nint Allocate(nint state, nint block, nuint formerSize, nuint size)
    {
        long growth = (long)Math.Min(size, int.MaxValue) - (block == 0 ? 0 : (long)formerSize);
        if (growth > 0 && _isInLua && !MayAllocate(growth, isPlain: block == 0 && formerSize == 0))
        {
            return 0;
        }

        if (block == 0)
        {
            _lastCreated = (LuaType)formerSize;
        }

        // One comparison of such strings can take 100 ms. So the time is checked after each instruction from now on.
        if (growth > MaxKeptBytes / 2 && block == 0 && formerSize == (nuint)LuaType.String && _lua.Hook is { } hook)
        {
            _lua.SetHook(hook, LuaHookMask.Call | LuaHookMask.Count, 1);
        }

        _bytes += growth;
        if (size == 0)
        {
            Marshal.FreeHGlobal(block);
            return 0;
        }

        return Marshal.ReAllocHGlobal(block, (nint)size);
    }

    // A plain block is a new one that is no object: the buffer of a userdata, or the places for 2^n keys of a table.
    // A list that is created with exactly 3 * 2^n elements has such a size too, so it is refused from 98,304 on.
    private bool MayAllocate(long bytes, bool isPlain)
    {
        if (_bytes + bytes > MaxBytes)
        {
            _run.Limit ??= $"it needs more than {MaxBytes >> 20} MiB of memory";
            return false;
        }

        (long keys, long rest) = Math.DivRem(bytes, TableKeyBytes);
        if (isPlain && _lastCreated != LuaType.UserData && rest == 0 && long.IsPow2(keys) && keys > MaxTableKeys)
        {
            _run.Limit ??= $"a table has more than {MaxTableKeys} keys";
            return false;
        }

        // A function of C can rebuild a table again and again. Small blocks are allowed, because each refusal collects
        // all garbage.
        return bytes < LargeBlockBytes || !IsStopped();
    }

    // Runs a function that Lua has called. It leaves one result.
    private int Answer(Action function)
    {
        bool wasInLua = _isInLua;
        _isInLua = false;
        try
        {
            function();
        }
        catch (Exception exception)
        {
            _run.Limit ??= $"internal error: {exception.GetType().Name}: {exception.Message}";
            _lua.PushBoolean(true);
        }

        _isInLua = wasInLua;
        return 1;
    }

    private void Digest() => _lua.PushString(ScriptStore.DigestOf(_lua.ToBuffer(1, false)));

    private void CheckLimits() => _lua.PushBoolean(IsStopped());

    private bool IsStopped()
    {
        long now = Stopwatch.GetTimestamp();
        _clock = (_clock.BeganAt, now, Math.Max(_clock.LongestPause, now - _clock.CheckedAt));
        if (Stopwatch.GetElapsedTime(_clock.BeganAt + _clock.LongestPause, now) > MaxTime)
        {
            _run.Limit ??= $"it runs for more than {MaxTime.TotalMilliseconds} ms";
        }

        return _run.Limit is not null;
    }

    // redis.call: gets a table of strings, and leaves the reply.
    private void Execute()
    {
        var arguments = new byte[_lua.RawLen(1)][];
        long bytes = 0;
        for (int i = 0; i < arguments.Length && bytes <= Command.MaxBytes; i++)
        {
            _lua.RawGetInteger(1, i + 1);
            arguments[i] = _lua.ToBuffer(-1, false);
            // A table can have the same long string many times.
            bytes += arguments[i].Length + Command.ArgumentOverheadBytes;
            _lua.Pop(1);
        }

        if (bytes <= Command.MaxBytes && Evaluate(arguments) is { } error)
        {
            _reply.Error(error);
        }

        if (Math.Max(bytes, _run.Call.Keys.UsedBytes - _run.UsedBefore) > Command.MaxBytes)
        {
            _run.Limit ??= "its values come to more than 4 MiB";
        }

        _lua.PushBuffer(_reply.Take());
    }

    private string? Evaluate(byte[][] arguments)
    {
        KeySpace keys = _run.Call.Keys;
        switch (CommandTable.Find(arguments[0]))
        {
            case null:
                return $"ERR Unknown Redis command called from script: '{Errors.ToShortText(arguments[0])}'";
            case { } info when !info.Takes(arguments.Length):
                return "ERR Wrong number of args calling Redis command from script";
            case { Name: "time" }:
                ServerCommands.WriteTime(_reply, keys.Now);
                return null;
            case { Name: "ping" } when arguments.Length == 1:
                _reply.Status("PONG");
                return null;
            case { Evaluate: null } or { Name: "watch" }:
            case { Name: "copy" }
                when KeyCommands.ReadCopyOptions(arguments, out int? database, out _) is null && database is not null:
                return "ERR This Redis command is not allowed from script";
            case var info:
                byte[][] named =
                [
                    .. Enumerable.Range(0, info.CountKeys(arguments)).Select(i => arguments[info.PositionOfKey(i)]),
                ];
                string?[] stored = Array.ConvertAll(named, _run.Find);
                return Array.IndexOf(stored, null) is >= 0 and int other
                    ? $"ERR a script may use only the keys that it gets in KEYS; pass '{Errors.ToShortText(named[other])}' there"
                    : CommandEvaluator.Evaluate(new Command(arguments, stored!), keys, _reply, lua: null);
        }
    }

    // The script that runs.
    private sealed class Run(Call call)
    {
        private Dictionary<string, string>? _stored;

        public Call Call => call;

        public long UsedBefore { get; } = call.Keys?.UsedBytes ?? 0;

        /// <summary>The limit that it has reached.</summary>
        public string? Limit { get; set; }

        /// <summary>Returns the stored key for one of KEYS; null for another key.</summary>
        public string? Find(byte[] key)
        {
            _stored ??= call.Texts(3).Zip(call.Command.Keys).Distinct().ToDictionary(StringComparer.Ordinal);
            return _stored.GetValueOrDefault(Encoding.Latin1.GetString(key));
        }
    }
}
