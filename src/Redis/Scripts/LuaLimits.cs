using System.Buffers;
using System.Diagnostics.CodeAnalysis;
using System.Runtime.ExceptionServices;
using System.Runtime.InteropServices;
using System.Text;
using Diststore.Core.Model.Commands;
using KeraLua;

namespace Diststore.Redis.Scripts;

/// <summary>
/// Creates an interpreter, and limits its time and memory. Lua raises errors by <c>longjmp</c>, which must not unwind a
/// frame of .NET. So .NET gets all the memory that it asks for, and only a hook that is written in Lua raises an error.
/// Not thread-safe.
/// </summary>
[SuppressMessage("Reliability", "CA1001", Justification = "The interpreter has a finalizer.")]
internal sealed class LuaLimits
{
    // One instruction or call can read a whole string, at up to 15 ns for each byte. So strings have a limited length,
    // and the time is checked more often if a script has large blocks. A byte of a table or of the stack costs less.
    private const int MaxStringBytes = 17 << 20;
    private const int MaxBytesBetweenChecks = 8 << 20;
    private const int TableCostDivisor = 8;
    private const int MaxInstructionsBetweenChecks = 1024;
    private const int ValuesBetweenChecks = 32;
    private const int LargeBlockBytes = 4096;
    private const int TableKeyBytes = 24; // see Node in lobject.h

    private static readonly string TooLong = $"a string has more than {MaxStringBytes >> 20} MiB";

    // Static, because the interpreter's finalizer frees its memory when this object may be gone.
    private static readonly LuaAlloc Allocator = Allocate;

    [ThreadStatic]
    private static LuaLimits? _current;

    private readonly LuaHookFunction _checkingHook; // the interpreter has only the address of this delegate
    private LuaHookFunction? _stoppingHook;
    private CommandClock? _clock;
    private TimeSpan _beganAt; // on _clock, as if the earlier scripts of a transaction were part of this one
    private CommandLimits _limits = CommandLimits.Normal;
    private TimeSpan? _tooCostlyAfter; // on _clock; a query then begins again on a slower thread

    private long _bytesBefore;
    private int _instructionsBetweenChecks;
    private uint _values; // that .NET has handled for the running script
    private bool _isInLua;
    private LuaType _lastCreated;
    private Exception? _failure;
    private string? _problem; // of the exported function that is returning

    public LuaLimits() => _checkingHook = (_, _) => CheckTime();

    public Lua Lua { get; } = new(Allocator, 0) { Encoding = Encoding.UTF8 };

    /// <summary>The memory that scripts have allocated and that is not freed yet, in bytes.</summary>
    public long Bytes { get; private set; }

    /// <summary>
    /// Throws if .NET would give a table too many keys. A script could replace them with numbers that collide when the
    /// table shrinks.
    /// </summary>
    public void CheckTableKeys(long keys)
    {
        if (keys > _limits.LuaTableKeys)
        {
            throw TooManyKeys();
        }
    }

    /// <summary>Throws if .NET would create a string that is too long.</summary>
    public static void CheckStringBytes(long bytes)
    {
        if (bytes > MaxStringBytes)
        {
            throw new WorkLimitException(TooLong);
        }
    }

    /// <summary>Starts measuring the time and the memory of a script.</summary>
    public void Begin(KeySpace keys)
    {
        _stoppingHook ??= Lua.Hook;
        _current = this;
        _clock = keys.Clock;
        _limits = keys.Limits;
        _tooCostlyAfter = keys.QueryTimeLimit < _limits.Time ? keys.QueryTimeLimit : null;

        _beganAt = _clock.Read() - _clock.ScriptTime;
        _bytesBefore = Bytes;
        _values = 0;
        CheckEvery(MaxInstructionsBetweenChecks);
    }

    /// <summary>
    /// Excludes the time of a command from the script's time. Otherwise a job queue could not move a thousand jobs on a
    /// slow machine. <see cref="CommandLimits.Time"/> limits both together.
    /// </summary>
    public void OnCalled(TimeSpan commandTime)
    {
        if (!_limits.IsLarge)
        {
            _beganAt += commandTime;
        }
    }

    public void End()
    {
        _clock!.ScriptTime = _clock.Read() - _beganAt;
        _clock = null;
        _failure = null;
        _current = null;
    }

    /// <summary>Calls the function on the stack, and throws if it was stopped.</summary>
    public void CallLua(int arguments, int results)
    {
        _isInLua = true;
        LuaStatus status = Lua.PCall(arguments, results, 0);
        _isInLua = false;
        CheckTime();
        ThrowIfStopped();
        if (status != LuaStatus.OK)
        {
            throw new InvalidOperationException(Lua.ToString(-1, callMetamethod: false));
        }
    }

    /// <summary>
    /// Returns a function that Lua can call. Its results are the values that <paramref name="function"/> pushes. A
    /// <see cref="ScriptException"/> becomes an error, which the hook raises at the return. Any other exception stops
    /// the script.
    /// </summary>
    public LuaFunction Export(Action function) =>
        _ =>
        {
            bool wasInLua = _isInLua; // false for a hook within a call that .NET has made
            _isInLua = false;
            int arguments = Lua.GetTop();
            try
            {
                function();
            }
            catch (ScriptException error) when (_failure is null)
            {
                Lua.SetTop(arguments);
                _problem = error.Message;
                Lua.SetHook(_stoppingHook, LuaHookMask.Return, 0);
            }
            catch (Exception exception)
            {
                Lua.SetTop(arguments);
                Stop(exception);
            }

            _isInLua = wasInLua;
            return Lua.GetTop() - arguments;
        };

    /// <summary>Returns the text of the error that the hook must raise, and goes back to checking the time.</summary>
    public string TakeProblem()
    {
        // A new hook counts its instructions from zero. So a loop of failing calls would never reach its check.
        CheckTime();
        if (_failure is not null)
        {
            return "stopped";
        }

        CheckEvery(_instructionsBetweenChecks);
        return _problem!;
    }

    /// <summary>Throws the reason if the script must end. Each loop over a script's values calls this.</summary>
    public void ThrowIfStopped()
    {
        // Reading the clock costs more than most values do.
        _values++;
        if (_values % ValuesBetweenChecks == 0)
        {
            CheckTime();
        }

        if (_failure is not null)
        {
            ExceptionDispatchInfo.Throw(_failure);
        }
    }

    /// <summary>Throws if the script must not allocate so many further bytes.</summary>
    public void CheckMemory(long bytes)
    {
        StopIfOverMemory(bytes);
        ThrowIfStopped();
    }

    /// <summary>Appends to the bytes of a string that .NET builds for a script, or throws at a limit.</summary>
    public void Append(ArrayBufferWriter<byte> output, ReadOnlySpan<byte> bytes)
    {
        long length = (long)output.WrittenCount + bytes.Length;
        CheckStringBytes(length);
        CheckMemory(length);
        output.Write(bytes);
    }

    // See lua_Alloc in the Lua reference manual.
    private static nint Allocate(nint state, nint block, nuint formerSize, nuint size)
    {
        if (_current?.TryCountBytes(isNew: block == 0, (long)formerSize, (long)Math.Min(size, int.MaxValue)) == false)
        {
            return 0;
        }

        if (size == 0)
        {
            Marshal.FreeHGlobal(block);
            return 0;
        }

        return Marshal.ReAllocHGlobal(block, (nint)size);
    }

    // For a new block, Lua passes the type of the object as the former size.
    private bool TryCountBytes(bool isNew, long formerSize, long size)
    {
        LuaType type = isNew ? (LuaType)formerSize : LuaType.None;
        long growth = isNew ? size : size - formerSize;
        StopIfOverMemory(growth);

        // Small blocks are never refused, because each refusal collects all garbage.
        if (growth >= LargeBlockBytes)
        {
            CheckLargeBlock(type, size);
            if (_failure is not null && _isInLua)
            {
                return false;
            }
        }

        if (isNew)
        {
            _lastCreated = type;
        }

        Bytes += growth;
        return true;
    }

    private void StopIfOverMemory(long growth)
    {
        if (growth > 0 && Bytes + growth - _bytesBefore > _limits.LuaBytes)
        {
            StopAtLimit($"it needs more than {_limits.LuaBytes >> 20} MiB of memory", LimitKind.Bytes);
        }
    }

    private void CheckLargeBlock(LuaType type, long size)
    {
        // A C function can rehash a table again and again.
        CheckTime();

        // A new block without a type is the buffer of a userdata, or has the slots for 2^n keys of a table. A list
        // that is created with exactly 3 * 2^n elements has such a size too, so it counts as twice as many keys.
        (long keys, long rest) = Math.DivRem(size, TableKeyBytes);
        bool isForKeys = type == LuaType.Nil && _lastCreated != LuaType.UserData && rest == 0 && long.IsPow2(keys);
        if (_isInLua && isForKeys && keys > _limits.LuaTableKeys)
        {
            Stop(TooManyKeys());
        }

        if (_isInLua && type == LuaType.String && size > MaxStringBytes)
        {
            StopAtLimit(TooLong, LimitKind.Fixed);
        }

        long cost = type == LuaType.String ? size : size / TableCostDivisor;
        long instructions = Math.Max(1, MaxBytesBetweenChecks / cost);
        if (_failure is null && instructions < _instructionsBetweenChecks)
        {
            CheckEvery((int)instructions);
        }
    }

    private void CheckEvery(int instructions)
    {
        _instructionsBetweenChecks = instructions;
        Lua.SetHook(_checkingHook, LuaHookMask.Count, instructions);
    }

    private void CheckTime()
    {
        TimeSpan now = _clock!.Read();
        if (_failure is null && _clock.Running?.AcceptStop() == true)
        {
            StopAtLimit("an admin has sent SCRIPT KILL", LimitKind.Fixed);
        }
        else if (now > _tooCostlyAfter)
        {
            Stop(new TooCostlyException());
        }
        else if (now - _beganAt > _limits.LuaTime)
        {
            StopAtLimit($"it runs for more than {_limits.LuaTime.TotalMilliseconds} ms", LimitKind.Time);
        }
    }

    // No setting raises the limit of a large command.
    private WorkLimitException TooManyKeys() =>
        new($"a table has more than {_limits.LuaTableKeys} keys", _limits.IsLarge ? LimitKind.Fixed : LimitKind.Bytes);

    private void StopAtLimit(string reason, LimitKind kind) => Stop(new WorkLimitException(reason, kind));

    // From now on, each instruction and each call fails. So pcall cannot keep the script running.
    private void Stop(Exception reason)
    {
        _failure ??= reason;
        Lua.SetHook(_stoppingHook, LuaHookMask.Call | LuaHookMask.Count, 1);
    }
}
