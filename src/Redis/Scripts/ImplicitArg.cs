using System.Buffers;
using System.Text;

namespace Diststore.Redis.Scripts;

/// <summary>
/// Declares the local variable <c>arg</c>, which Lua 5.1 gives to each function with <c>...</c> in its parameters. It
/// is a table of the extra arguments, or nil if the function uses the dots. See <c>LUA_COMPAT_VARARG</c> in Lua 5.1's
/// <c>lparser.c</c>. An instance serves one source.
/// </summary>
internal sealed class ImplicitArg
{
    /// <summary>The declaration for a function that does not use the dots.</summary>
    public const string AsTable = " local arg = { n = _ENV.select('#', ...), ... };";

    /// <summary>The declaration for a function that uses the dots.</summary>
    public const string AsNil = " local arg;";

    private readonly Stack<Function> _outerFunctions = new();
    private readonly SortedDictionary<int, string> _declarations = []; // by position in the source
    private Function _function = new() { BodyStart = 0 }; // the innermost one, at first the script itself

    private ImplicitArg() { }

    /// <summary>
    /// Returns the source with a declaration at the start of each function that needs one. Everything else stays as it
    /// is, including the line numbers. The source need not be valid.
    /// </summary>
    public static byte[] Declare(ReadOnlySpan<byte> source)
    {
        var pass = new ImplicitArg();
        var tokens = new LuaTokens(source);
        while (tokens.MoveNext())
        {
            pass.OnToken(tokens.Current, tokens.End);
        }

        var output = new ArrayBufferWriter<byte>(source.Length + 1);
        int copied = 0;
        foreach ((int position, string declaration) in pass._declarations)
        {
            output.Write(source[copied..position]);
            Encoding.ASCII.GetBytes(declaration, output);
            copied = position;
        }

        output.Write(source[copied..]);
        return output.WrittenSpan.ToArray();
    }

    private void OnToken(ReadOnlySpan<byte> token, int end)
    {
        if (_function.BodyStart is null)
        {
            _function.HasDots |= token.SequenceEqual("..."u8);
            _function.BodyStart = token.SequenceEqual(")"u8) ? end : null;
        }
        else if (token.SequenceEqual("function"u8))
        {
            _outerFunctions.Push(_function);
            _function = new Function();
        }
        else if (token.SequenceEqual("do"u8) || token.SequenceEqual("if"u8))
        {
            _function.OpenBlocks++;
        }
        else if (token.SequenceEqual("end"u8))
        {
            OnEnd();
        }
        else
        {
            _function.UsesDots |= token.SequenceEqual("..."u8);
            _function.NamesArg |= token.SequenceEqual("arg"u8);
        }
    }

    private void OnEnd()
    {
        if (_function.OpenBlocks > 0 || !_outerFunctions.TryPop(out Function? outer))
        {
            _function.OpenBlocks--;
            return;
        }

        if (_function is { HasDots: true, NamesArg: true, BodyStart: { } start })
        {
            _declarations.Add(start, _function.UsesDots ? AsNil : AsTable);
        }

        // A function without dots sees the variable of the function around it.
        outer.NamesArg |= _function.NamesArg && !_function.HasDots;
        _function = outer;
    }

    private sealed class Function
    {
        public int? BodyStart { get; set; } // null until the parameters have ended

        public int OpenBlocks { get; set; } // those that "end" closes

        public bool HasDots { get; set; }

        public bool UsesDots { get; set; }

        public bool NamesArg { get; set; }
    }
}
