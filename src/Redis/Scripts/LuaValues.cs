using System.Globalization;
using System.Text;
using Diststore.Core.Model.Commands;
using Diststore.Redis.Commands;
using Diststore.Redis.Resp;
using KeraLua;

namespace Diststore.Redis.Scripts;

/// <summary>
/// Converts arguments and replies to values on Lua's stack and back, by Redis' rules. It uses only raw access, because
/// a metamethod could raise an error.
/// </summary>
internal sealed class LuaValues(Lua lua, LuaLimits limits)
{
    private const long MaxExactInteger = 1L << 53; // as in convert.lua
    private const int MaxReplyDepth = 100;
    private const int SlotsPerLevel = 8; // on Lua's stack

    /// <summary>Pushes a list of strings.</summary>
    public void PushList(ReadOnlySpan<byte[]> elements)
    {
        lua.CreateTable(elements.Length, 0);
        for (int i = 0; i < elements.Length; i++)
        {
            lua.PushBytes(elements[i]);
            lua.RawSetInteger(-2, i + 1);
        }
    }

    /// <summary>Returns the values from a position of the stack on, as a command.</summary>
    public byte[][] ReadArguments(int first, long maxBytes)
    {
        var arguments = new byte[lua.GetTop() - first + 1][];
        CommandContext.Require(
            arguments.Length > 0,
            "ERR Please specify at least one argument for this redis lib call"
        );
        long bytes = 0;
        for (int i = 0; i < arguments.Length; i++)
        {
            arguments[i] = lua.Type(first + i) switch
            {
                LuaType.String => lua.BytesAt(first + i).ToArray(),
                LuaType.Number => Encoding.ASCII.GetBytes(FormatNumber(first + i)),
                _ => throw new CommandException("ERR Lua redis lib command arguments must be strings or integers"),
            };

            // A script can pass the same long string many times.
            bytes += arguments[i].Length + Command.ArgumentOverheadBytes;
            if (bytes > maxBytes)
            {
                throw new WorkLimitException(
                    $"a call has more than {maxBytes >> 20} MiB of arguments",
                    LimitKind.Bytes
                );
            }
        }

        return arguments;
    }

    /// <summary>Pushes the value of the first reply, and removes that reply from the span.</summary>
    public void PushReply(ref ReadOnlySpan<byte> replies)
    {
        // No command nests its reply so deeply that it needs more than the 20 free slots that Lua guarantees.
        limits.ThrowIfStopped();
        char type = (char)replies[0];
        ReadOnlySpan<byte> line = replies[1..replies.IndexOf((byte)'\r')];
        replies = replies[(line.Length + 3)..];
        _ = Numbers.TryParse(line, out long number);
        switch (type)
        {
            case ':':
                lua.PushInteger(number);
                break;
            case '_':
                lua.PushNil();
                break;
            case '$' or '*' when number < 0:
                lua.PushBoolean(false);
                break;
            case '$' or '=':
                lua.PushBytes(replies[..(int)number]);
                replies = replies[((int)number + 2)..];
                break;
            case '+' or '-':
                lua.PushBytes(line);
                Wrap(type == '+' ? "ok" : "err");
                break;
            case ',':
                PushNumber(lua, Numbers.ParseFloat(line) ?? double.NaN);
                Wrap("double");
                break;
            case '*':
                lua.CreateTable((int)number, 0);
                for (int i = 1; i <= number; i++)
                {
                    PushReply(ref replies);
                    lua.RawSetInteger(-2, i);
                }

                break;
            default:
                PushMapOrSet(ref replies, number, isMap: type == '%');
                break;
        }
    }

    /// <summary>Pushes a number; a whole one as an integer. Otherwise it would end in ".0" as a text.</summary>
    public static void PushNumber(Lua lua, double number)
    {
        if (double.IsInteger(number) && Math.Abs(number) <= MaxExactInteger)
        {
            lua.PushInteger((long)number);
        }
        else
        {
            lua.PushNumber(number);
        }
    }

    /// <summary>Pops a value, and writes it as a reply.</summary>
    /// <param name="reply">Receives the reply.</param>
    /// <param name="hasBooleans">True if the script has chosen RESP3. Otherwise false stands for null.</param>
    /// <param name="depth">The number of tables around the value.</param>
    public void WriteReply(RespWriter reply, bool hasBooleans, int depth = 0)
    {
        limits.ThrowIfStopped();
        int top = lua.GetTop();
        switch (lua.Type(top))
        {
            case LuaType.String:
                reply.Bulk(lua.BytesAt(top));
                break;
            case LuaType.Number:
                reply.Integer(lua.ToIntegerX(top) ?? (long)lua.ToNumber(top));
                break;
            case LuaType.Boolean when hasBooleans && reply.Protocol == 3:
                reply.Raw(lua.ToBoolean(top) ? "#t\r\n"u8 : "#f\r\n"u8);
                break;
            case LuaType.Boolean when hasBooleans || lua.ToBoolean(top):
                reply.Integer(lua.ToBoolean(top));
                break;
            case LuaType.Table when depth == MaxReplyDepth || !lua.CheckStack(SlotsPerLevel):
                reply.Error("ERR reached lua stack limit");
                break;
            case LuaType.Table:
                WriteTable(reply, hasBooleans, depth + 1);
                break;
            default:
                reply.Null();
                break;
        }

        lua.SetTop(top - 1);
    }

    private string FormatNumber(int index) =>
        lua.ToIntegerX(index)?.ToString(CultureInfo.InvariantCulture) ?? Numbers.Format(lua.ToNumber(index));

    // Replaces the value on the stack with a table that has it as its only field.
    private void Wrap(string field)
    {
        lua.CreateTable(0, 1);
        lua.Insert(-2);
        lua.SetField(-2, field);
    }

    private void PushMapOrSet(ref ReadOnlySpan<byte> replies, long count, bool isMap)
    {
        limits.CheckTableKeys(count);
        lua.NewTable();
        for (int i = 0; i < count; i++)
        {
            PushReply(ref replies);
            if (isMap)
            {
                PushReply(ref replies);
            }
            else
            {
                lua.PushBoolean(true);
            }

            lua.RawSet(-3);
        }

        Wrap(isMap ? "map" : "set");
    }

    private void WriteTable(RespWriter reply, bool hasBooleans, int depth)
    {
        if (TryPushField("err", LuaType.String))
        {
            reply.Error(ReadLine());
        }
        else if (TryPushField("ok", LuaType.String))
        {
            reply.Status(ReadLine());
        }
        else if (TryPushField("double", LuaType.Number))
        {
            reply.Double(lua.ToNumber(-1));
        }
        else if (TryPushField("big_number", LuaType.String) || TryPushField("verbatim_string", LuaType.Table))
        {
            reply.Error("ERR a script cannot return big numbers or verbatim strings; return a string");
        }
        else if (TryPushField("map", LuaType.Table))
        {
            WriteMapOrSet(reply, hasBooleans, depth, isMap: true);
        }
        else if (TryPushField("set", LuaType.Table))
        {
            WriteMapOrSet(reply, hasBooleans, depth, isMap: false);
        }
        else
        {
            // The array ends before the first nil.
            int count = 0;
            while (lua.RawGetInteger(-1, count + 1) != LuaType.Nil)
            {
                lua.Pop(1);
                count++;
            }

            lua.Pop(1);
            reply.Array(count);
            for (int i = 1; i <= count; i++)
            {
                lua.RawGetInteger(-1, i);
                WriteReply(reply, hasBooleans, depth);
            }
        }
    }

    private void WriteMapOrSet(RespWriter reply, bool hasBooleans, int depth, bool isMap)
    {
        int count = 0;
        lua.PushNil();
        while (lua.Next(-2))
        {
            lua.Pop(1);
            count++;
        }

        Action<long> begin = isMap ? reply.Map : reply.Set;
        begin(count);
        lua.PushNil();
        while (lua.Next(-2))
        {
            lua.PushCopy(-2);
            WriteReply(reply, hasBooleans, depth);
            if (isMap)
            {
                WriteReply(reply, hasBooleans, depth);
            }
            else
            {
                lua.Pop(1);
            }
        }
    }

    private string ReadLine() => lua.ToString(-1, callMetamethod: false).Replace('\r', ' ').Replace('\n', ' ');

    // Pushes a field of the table on the stack, if it has this type.
    private bool TryPushField(string name, LuaType type)
    {
        lua.PushString(name);
        if (lua.RawGet(-2) == type)
        {
            return true;
        }

        lua.Pop(1);
        return false;
    }
}
