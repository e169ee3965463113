using KeraLua;

namespace Diststore.Redis.Scripts;

/// <summary>
/// Reads the arguments of a function that scripts call directly. It converts them as Lua 5.1 does, or throws
/// <see cref="ScriptException"/>.
/// </summary>
internal static class LuaArguments
{
    /// <summary>Returns a string, or the text of a number.</summary>
    public static ReadOnlySpan<byte> TextAt(this Lua lua, int index)
    {
        if (lua.Type(index) != LuaType.String)
        {
            Convert(lua, index, "text");
        }

        return lua.BytesAt(index);
    }

    /// <summary>Returns a number without its fraction.</summary>
    public static long IntegerAt(this Lua lua, int index, long ifNil)
    {
        if (lua.IsNoneOrNil(index))
        {
            return ifNil;
        }

        if (!lua.IsInteger(index))
        {
            Convert(lua, index, "integer");
        }

        return lua.ToInteger(index);
    }

    /// <summary>Returns a number. It also replaces the argument, if that is the text of a number.</summary>
    public static double NumberAt(this Lua lua, int index)
    {
        if (lua.Type(index) != LuaType.Number)
        {
            Convert(lua, index, "number");
        }

        return lua.ToNumber(index);
    }

    /// <summary>Calls a function of the sandbox's files. Replaces it and its arguments with its first result.</summary>
    public static void CallForResult(this Lua lua, int arguments)
    {
        if (lua.PCall(arguments, 1, 0) != LuaStatus.OK)
        {
            throw new ScriptException(lua.ToString(-1, callMetamethod: false));
        }
    }

    // Replaces an argument by its result of a function in convert.lua.
    private static void Convert(Lua lua, int index, string function)
    {
        if (lua.IsNone(index))
        {
            throw new ScriptException("bad argument (string expected, got no value)");
        }

        lua.GetGlobal("convert");
        lua.GetField(-1, function);
        lua.PushCopy(index);
        lua.CallForResult(arguments: 1);
        lua.Replace(index);
        lua.Pop(1);
    }
}
