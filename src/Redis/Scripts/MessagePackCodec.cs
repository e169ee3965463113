using System.Buffers;
using KeraLua;
using MessagePack;

namespace Diststore.Redis.Scripts;

/// <summary>
/// The encoder and the decoder of <c>cmsgpack.lua</c>. As in Redis, they know neither binary nor extension types. The
/// format is at https://github.com/msgpack/msgpack/blob/master/spec.md. An instance serves one call.
/// </summary>
internal sealed class MessagePackCodec(Lua lua, LuaLimits limits)
{
    private const int MaxPackedDepth = 16; // deeper tables become nil, as in Redis
    private const int MaxUnpackedDepth = 1000;
    private const int ElementBytes = 16; // see TValue in lobject.h
    private const int MaxShortStringBytes = ElementBytes - 1; // its encoding is no larger than its element
    private const double TwoToThe63 = 9223372036854775808.0;

    private readonly LuaTables _tables = new(lua, limits);

    /// <summary>Pushes the encoding of all values on the stack.</summary>
    /// <exception cref="ScriptException">There is no value.</exception>
    public void Pack()
    {
        int count = lua.GetTop();
        if (count == 0)
        {
            throw new ScriptException("MessagePack pack needs input.");
        }

        var output = new ArrayBufferWriter<byte>();
        var writer = new MessagePackWriter(output);
        for (int index = 1; index <= count; index++)
        {
            WriteValue(ref writer, output, index, depth: 0);
        }

        CheckLength(ref writer, output);
        lua.PushBytes(output.WrittenSpan);
    }

    /// <summary>
    /// Lua passes the bytes, the most values to read, and an offset. Pushes the offset of the next value, or -1 at the
    /// end, and then the values.
    /// </summary>
    /// <exception cref="ScriptException">The bytes are malformed.</exception>
    public void Unpack()
    {
        ReadOnlyMemory<byte> data = lua.MemoryAt(1);
        long limit = lua.ToInteger(2);
        long offset = lua.ToInteger(3);
        if (offset < 0 || offset > data.Length || limit < 0)
        {
            throw new ScriptException($"Invalid request to unpack with offset of {offset} and limit of {limit}.");
        }

        int firstResult = lua.GetTop() + 1;
        var reader = new MessagePackReader(data[(int)offset..]);
        try
        {
            for (long count = 0; count < limit && !reader.End; count++)
            {
                _tables.ReserveSlots();
                PushValue(ref reader, depth: 0);
            }
        }
        catch (Exception error) when (error is EndOfStreamException or OverflowException or ArgumentOutOfRangeException)
        {
            throw new ScriptException("Missing bytes in input.");
        }

        lua.PushInteger(reader.End ? -1 : offset + reader.Consumed);
        lua.Insert(firstResult);
    }

    private static void CheckLength(ref MessagePackWriter writer, ArrayBufferWriter<byte> output)
    {
        writer.Flush();
        LuaLimits.CheckStringBytes(output.WrittenCount);
    }

    private void WriteValue(ref MessagePackWriter writer, ArrayBufferWriter<byte> output, int index, int depth)
    {
        limits.ThrowIfStopped();
        switch (lua.Type(index))
        {
            case LuaType.String:
                ReadOnlySpan<byte> bytes = lua.BytesAt(index);
                writer.WriteString(bytes);
                if (bytes.Length > MaxShortStringBytes)
                {
                    CheckLength(ref writer, output);
                }

                break;
            case LuaType.Number:
                WriteNumber(ref writer, index);
                break;
            case LuaType.Boolean:
                writer.Write(lua.ToBoolean(index));
                break;
            case LuaType.Table when depth < MaxPackedDepth:
                WriteTable(ref writer, output, index, depth + 1);
                CheckLength(ref writer, output);
                break;
            default:
                writer.WriteNil();
                break;
        }
    }

    private void WriteNumber(ref MessagePackWriter writer, int index)
    {
        if (lua.ToIntegerX(index) is { } integer)
        {
            writer.Write(integer);
            return;
        }

        double number = lua.ToNumber(index);
        if ((float)number == number)
        {
            writer.Write((float)number);
        }
        else
        {
            writer.Write(number);
        }
    }

    private void WriteTable(ref MessagePackWriter writer, ArrayBufferWriter<byte> output, int table, int depth)
    {
        int top = lua.GetTop();
        if (_tables.MeasureList(table) is (long highest, int count) && highest == count)
        {
            writer.WriteArrayHeader(count);
            for (int i = 1; i <= count; i++)
            {
                lua.RawGetInteger(table, i);
                WriteValue(ref writer, output, top + 1, depth);
                lua.SetTop(top);
            }

            return;
        }

        List<TableField> fields = _tables.PushSortedFields(table);
        writer.WriteMapHeader(fields.Count);
        foreach (TableField field in fields)
        {
            if (field.KeyType == LuaType.String)
            {
                writer.WriteString(field.KeyText);
            }
            else
            {
                WriteValue(ref writer, output, field.KeyIndex, depth);
            }

            WriteValue(ref writer, output, field.ValueIndex, depth);
        }

        lua.SetTop(top);
    }

    private void PushValue(ref MessagePackReader reader, int depth)
    {
        limits.ThrowIfStopped();
        switch (reader.NextMessagePackType)
        {
            case MessagePackType.String:
                lua.PushBytes(reader.ReadStringSequence()!.Value.FirstSpan); // the input has only one segment
                break;
            case MessagePackType.Integer when reader.NextCode == MessagePackCode.UInt64:
                PushUnsigned(reader.ReadUInt64());
                break;
            case MessagePackType.Integer:
                lua.PushInteger(reader.ReadInt64());
                break;
            case MessagePackType.Float:
                PushFloat(reader.ReadDouble());
                break;
            case MessagePackType.Boolean:
                lua.PushBoolean(reader.ReadBoolean());
                break;
            case MessagePackType.Nil:
                reader.ReadNil();
                lua.PushNil();
                break;
            case MessagePackType.Array or MessagePackType.Map when depth == MaxUnpackedDepth:
                throw new ScriptException("stack overflow");
            case MessagePackType.Array:
                PushArray(ref reader, depth + 1);
                break;
            case MessagePackType.Map:
                PushMap(ref reader, depth + 1);
                break;
            default:
                throw new ScriptException("Bad data format in input.");
        }
    }

    private void PushUnsigned(ulong number)
    {
        if (number <= long.MaxValue)
        {
            lua.PushInteger((long)number);
        }
        else
        {
            lua.PushNumber(number);
        }
    }

    // Pushes a whole number as an integer. Otherwise it would end in ".0" as a text.
    private void PushFloat(double number)
    {
        if (double.IsInteger(number) && number is >= -TwoToThe63 and < TwoToThe63)
        {
            lua.PushInteger((long)number);
        }
        else
        {
            lua.PushNumber(number);
        }
    }

    // The table gets its full size at once. Otherwise the elements between many nils would count as keys.
    private void PushArray(ref MessagePackReader reader, int depth)
    {
        int count = reader.ReadArrayHeader();
        limits.CheckMemory((long)count * ElementBytes);
        _tables.ReserveSlots();
        lua.CreateTable(count, records: 0);
        for (int i = 1; i <= count; i++)
        {
            PushValue(ref reader, depth);
            lua.RawSetInteger(-2, i);
        }
    }

    private void PushMap(ref MessagePackReader reader, int depth)
    {
        int count = reader.ReadMapHeader();
        limits.CheckTableKeys(count);
        _tables.ReserveSlots();
        lua.CreateTable(elements: 0, count);
        for (int i = 0; i < count; i++)
        {
            // Lua would raise an error for these keys.
            PushValue(ref reader, depth);
            LuaType keyType = lua.Type(-1);
            if (keyType == LuaType.Nil || (keyType == LuaType.Number && double.IsNaN(lua.ToNumber(-1))))
            {
                throw new ScriptException("table index is nil or NaN");
            }

            PushValue(ref reader, depth);
            lua.RawSet(-3);
        }
    }
}
