using System.Text;
using KeraLua;

namespace Diststore.Redis.Scripts;

/// <summary>
/// Reads tables for one call of a codec. It uses only raw access, because a metamethod could raise an error. Its
/// methods throw <see cref="ScriptException"/> if Lua's stack is full.
/// </summary>
internal sealed class LuaTables(Lua lua, LuaLimits limits)
{
    private const int SpareSlots = 8; // on Lua's stack

    // Of all tables, because the copies of nested ones exist at the same time. Each key is part of the output too.
    private long _keyBytes;

    /// <summary>
    /// Returns the highest key of a table and the number of its keys; null unless all keys are positive integers. Also
    /// makes room for an element on the stack.
    /// </summary>
    public (long Highest, int Count)? MeasureList(int table)
    {
        ReserveSlots();
        long highest = 0;
        int count = 0;
        lua.PushNil();
        while (lua.Next(table))
        {
            limits.ThrowIfStopped();
            long key = lua.IsInteger(-2) ? lua.ToInteger(-2) : 0;
            if (key < 1)
            {
                lua.Pop(2);
                return null;
            }

            highest = Math.Max(highest, key);
            count++;
            lua.Pop(1);
        }

        return (highest, count);
    }

    /// <summary>
    /// Pushes all keys and values of a table, and returns them in the order of the keys' texts. Lua's own order differs
    /// between interpreters, so after a failover a script could not remove the member that it has added to a set.
    /// </summary>
    public List<TableField> PushSortedFields(int table)
    {
        List<TableField> fields = [];
        int keyIndex = lua.GetTop() + 1;
        lua.PushNil();
        while (lua.Next(table))
        {
            limits.ThrowIfStopped();
            ReserveSlots();
            LuaType type = lua.Type(keyIndex);
            fields.Add(new TableField(keyIndex, type, TextOf(keyIndex, type)));
            _keyBytes += fields[^1].KeyText.Length;
            LuaLimits.CheckStringBytes(_keyBytes);
            lua.PushCopy(keyIndex); // Next replaces it with the next key
            keyIndex += 2;
        }

        fields.Sort(static (left, right) => left.KeyText.AsSpan().SequenceCompareTo(right.KeyText));
        return fields;
    }

    /// <summary>Makes room for a few values on the stack.</summary>
    public void ReserveSlots()
    {
        if (!lua.CheckStack(SpareSlots))
        {
            throw new ScriptException("stack overflow");
        }
    }

    private byte[] TextOf(int index, LuaType type)
    {
        switch (type)
        {
            case LuaType.String:
                return lua.BytesAt(index).ToArray();
            case LuaType.Number:
                lua.PushCopy(index); // ToBuffer turns a number on the stack into a string
                byte[] text = lua.ToBuffer(-1, callMetamethod: false);
                lua.Pop(1);
                return text;
            case LuaType.Boolean:
                return Encoding.ASCII.GetBytes(lua.ToBoolean(index) ? "true" : "false");
            default:
                return Encoding.ASCII.GetBytes(lua.TypeName(type));
        }
    }
}

/// <summary>A key and its value on Lua's stack.</summary>
/// <param name="KeyIndex">The position of the key on the stack.</param>
/// <param name="KeyType">The type of the key.</param>
/// <param name="KeyText">The key as a text.</param>
internal readonly record struct TableField(int KeyIndex, LuaType KeyType, byte[] KeyText)
{
    public int ValueIndex => KeyIndex + 1;
}
