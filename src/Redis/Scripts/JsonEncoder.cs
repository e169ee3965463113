using System.Buffers;
using System.Globalization;
using System.Text;
using KeraLua;

namespace Diststore.Redis.Scripts;

/// <summary>
/// The encoder of <c>cjson.lua</c>. <c>Utf8JsonWriter</c> cannot serve, because cjson accepts any bytes in a string,
/// and has escapes of its own. An instance encodes one value.
/// </summary>
internal sealed class JsonEncoder(Lua lua, LuaLimits limits)
{
    // The positions of the arguments on Lua's stack.
    private const int ValueArgument = 1;
    private const int MaxDepthArgument = 2;
    private const int AllowsInvalidNumbersArgument = 3;
    private const int AllowsSparseArraysArgument = 4;
    private const int FormatFunctionArgument = 5;
    private const int PrecisionArgument = 6;

    private const int MaxSafeSparseLength = 10;
    private const int MaxSparseRatio = 2;
    private const int MaxIntegerBytes = 20;
    private const byte Delete = 0x7F;

    private static readonly SearchValues<byte> EscapedBytes = SearchValues.Create([
        .. Enumerable.Range(0, ' ').Select(static code => (byte)code),
        .. "\"\\/"u8,
        Delete,
    ]);

    // By byte.
    private static readonly byte[][] Escapes = [.. Enumerable.Range(0, Delete + 1).Select(EscapeOf)];

    private readonly LuaTables _tables = new(lua, limits);
    private readonly ArrayBufferWriter<byte> _output = new();
    private readonly long _maxDepth = lua.ToInteger(MaxDepthArgument);
    private byte[]? _numberFormat;

    /// <summary>Pushes the text.</summary>
    /// <exception cref="ScriptException">The value has no JSON.</exception>
    public void Encode()
    {
        WriteValue(ValueArgument, depth: 1);
        lua.PushBytes(_output.WrittenSpan);
    }

    private static byte[] EscapeOf(int code)
    {
        string escape = code switch
        {
            '"' or '\\' or '/' => $"\\{(char)code}",
            '\b' => @"\b",
            '\f' => @"\f",
            '\n' => @"\n",
            '\r' => @"\r",
            '\t' => @"\t",
            _ => $@"\u{code:x4}",
        };
        return Encoding.ASCII.GetBytes(escape);
    }

    private void WriteValue(int index, int depth)
    {
        limits.ThrowIfStopped();
        LuaType type = lua.Type(index);
        switch (type)
        {
            case LuaType.String:
                WriteString(lua.BytesAt(index));
                break;
            case LuaType.Number:
                WriteNumber(index);
                break;
            case LuaType.Boolean:
                Write(lua.ToBoolean(index) ? "true"u8 : "false"u8);
                break;
            case LuaType.Nil or LuaType.LightUserData:
                Write("null"u8);
                break;
            case LuaType.Table when depth > _maxDepth:
                throw new ScriptException($"Cannot serialise, excessive nesting ({depth})");
            case LuaType.Table when ArrayLengthOf(index) is { } length:
                WriteArray(index, length, depth);
                break;
            case LuaType.Table:
                WriteObject(index, depth);
                break;
            default:
                throw new ScriptException($"Cannot serialise {lua.TypeName(type)}: type not supported");
        }
    }

    // Returns null if the table is an object. An empty table is one.
    private long? ArrayLengthOf(int table)
    {
        if (_tables.MeasureList(table) is not (long highest and > 0, int count))
        {
            return null;
        }

        if (highest <= MaxSafeSparseLength || highest <= (long)count * MaxSparseRatio)
        {
            return highest;
        }

        return lua.ToBoolean(AllowsSparseArraysArgument)
            ? null
            : throw new ScriptException("Cannot serialise table: excessively sparse array");
    }

    private void WriteArray(int table, long length, int depth)
    {
        int top = lua.GetTop();
        for (long i = 1; i <= length; i++)
        {
            Write(i == 1 ? "["u8 : ","u8);
            lua.RawGetInteger(table, i);
            WriteValue(top + 1, depth + 1);
            lua.SetTop(top);
        }

        Write("]"u8);
    }

    private void WriteObject(int table, int depth)
    {
        int top = lua.GetTop();
        List<TableField> fields = _tables.PushSortedFields(table);
        Write("{"u8);
        for (int i = 0; i < fields.Count; i++)
        {
            Write(i == 0 ? [] : ","u8);
            WriteKey(fields[i]);
            Write(":"u8);
            WriteValue(fields[i].ValueIndex, depth + 1);
        }

        Write("}"u8);
        lua.SetTop(top);
    }

    private void WriteKey(TableField field)
    {
        if (field.KeyType == LuaType.String)
        {
            WriteString(field.KeyText);
            return;
        }

        if (field.KeyType != LuaType.Number)
        {
            throw new ScriptException(
                $"Cannot serialise {lua.TypeName(field.KeyType)}: table key must be a number or string"
            );
        }

        Write("\""u8);
        WriteNumber(field.KeyIndex);
        Write("\""u8);
    }

    private void WriteString(ReadOnlySpan<byte> text)
    {
        Write("\""u8);
        for (int at = text.IndexOfAny(EscapedBytes); at >= 0; at = text.IndexOfAny(EscapedBytes))
        {
            Write(text[..at]);
            Write(Escapes[text[at]]);
            text = text[(at + 1)..];
        }

        Write(text);
        Write("\""u8);
    }

    private void WriteNumber(int index)
    {
        if (lua.IsInteger(index))
        {
            Span<byte> digits = stackalloc byte[MaxIntegerBytes];
            lua.ToInteger(index).TryFormat(digits, out int length, provider: CultureInfo.InvariantCulture);
            Write(digits[..length]);
            return;
        }

        if (!double.IsFinite(lua.ToNumber(index)) && !lua.ToBoolean(AllowsInvalidNumbersArgument))
        {
            throw new ScriptException("Cannot serialise number: must not be NaN or Inf");
        }

        // .NET rounds a tie away from zero, and C to the even digit. So string.format writes the number.
        _numberFormat ??= Encoding.ASCII.GetBytes($"%.{lua.ToInteger(PrecisionArgument)}g");
        lua.PushCopy(FormatFunctionArgument);
        lua.PushBytes(_numberFormat);
        lua.PushCopy(index);
        if (lua.PCall(arguments: 2, results: 1, errorFunctionIndex: 0) != LuaStatus.OK)
        {
            throw new ScriptException(lua.ToString(-1, callMetamethod: false));
        }

        Write(lua.BytesAt(-1));
        lua.Pop(1);
    }

    private void Write(ReadOnlySpan<byte> bytes)
    {
        LuaLimits.CheckStringBytes((long)_output.WrittenCount + bytes.Length);
        bytes.CopyTo(_output.GetSpan(bytes.Length));
        _output.Advance(bytes.Length);
    }
}
