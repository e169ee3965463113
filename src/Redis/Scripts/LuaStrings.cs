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

    /// <summary>
    /// Makes <c>goto</c> an ordinary name in all later sources, as in Lua 5.1. The compiler recognizes a reserved word
    /// by a byte of its interned string, see <c>TString.extra</c> in <c>lobject.h</c>.
    /// </summary>
    /// <exception cref="InvalidOperationException">This version of Lua has another layout.</exception>
    public static void AllowGotoAsName(this Lua lua)
    {
        const int ExtraBeforeContents = 14;
        const int NumberOfGoto = 10; // see RESERVED in llex.h

        lua.PushBytes("goto"u8);
        byte* reservedWord = ToLString(lua.Handle, -1, length: null) - ExtraBeforeContents;
        if (*reservedWord != NumberOfGoto)
        {
            throw new InvalidOperationException("Lua's strings do not have the layout of Lua 5.4.");
        }

        *reservedWord = 0;
        lua.Pop(1);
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
