using System.Buffers;
using System.Runtime.InteropServices;
using KeraLua;

namespace Diststore.Redis.Scripts;

/// <summary>Reads and pushes strings as spans. KeraLua would need a new array for each.</summary>
internal static unsafe class LuaStrings
{
    private const string Library = "lua54"; // comes with KeraLua

    /// <summary>Returns the bytes of a string. They are valid while the string stays on the stack.</summary>
    public static ReadOnlySpan<byte> BytesAt(this Lua lua, int index)
    {
        nuint length;
        byte* bytes = ToLString(lua.Handle, index, &length);
        return new ReadOnlySpan<byte>(bytes, (int)length);
    }

    /// <inheritdoc cref="BytesAt"/>
    public static ReadOnlyMemory<byte> MemoryAt(this Lua lua, int index)
    {
        nuint length;
        byte* bytes = ToLString(lua.Handle, index, &length);
        return new NativeString(bytes, (int)length).Memory;
    }

    /// <summary>Pushes a copy of the bytes as a string.</summary>
    public static void PushBytes(this Lua lua, ReadOnlySpan<byte> bytes)
    {
        fixed (byte* first = bytes)
        {
            PushLString(lua.Handle, first, (nuint)bytes.Length);
        }
    }

    [DllImport(Library, EntryPoint = "lua_tolstring")]
    [DefaultDllImportSearchPaths(DllImportSearchPath.SafeDirectories)]
    private static extern byte* ToLString(nint state, int index, nuint* length);

    [DllImport(Library, EntryPoint = "lua_pushlstring")]
    [DefaultDllImportSearchPaths(DllImportSearchPath.SafeDirectories)]
    private static extern nint PushLString(nint state, byte* bytes, nuint length);

    // Lua owns the bytes, and never moves them.
    private sealed class NativeString(byte* bytes, int length) : MemoryManager<byte>
    {
        public override Span<byte> GetSpan() => new(bytes, length);

        public override MemoryHandle Pin(int elementIndex = 0) => new(bytes + elementIndex);

        public override void Unpin() { }

        protected override void Dispose(bool disposing) { }
    }
}
