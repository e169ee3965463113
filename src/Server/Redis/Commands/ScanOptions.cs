using System.Buffers.Text;
using Diststore.Server.Redis.Protocol;

namespace Diststore.Server.Redis.Commands;

/// <summary>The arguments of SCAN and of its relatives.</summary>
/// <param name="Cursor">Where to go on; 0 at the beginning.</param>
/// <param name="Pattern">The option MATCH.</param>
/// <param name="Type">The option TYPE in upper case, or null.</param>
/// <param name="OmitsValues">The option NOVALUES.</param>
internal readonly record struct ScanOptions(long Cursor, byte[] Pattern, string? Type = null, bool OmitsValues = false)
{
    /// <summary>Reads them. Returns the error, or null.</summary>
    public static string? Read(byte[][] arguments, int cursorAt, out ScanOptions options)
    {
        bool isValid =
            Utf8Parser.TryParse(arguments[cursorAt], out long cursor, out int read)
            && read == arguments[cursorAt].Length
            && cursor >= 0;
        options = new ScanOptions(cursor, [(byte)'*']);
        for (int i = cursorAt + 1; isValid && i < arguments.Length; i++)
        {
            switch (Call.Option(arguments[i]), i + 1 < arguments.Length)
            {
                case ("MATCH", true):
                    options = options with { Pattern = arguments[++i] };
                    break;
                case ("TYPE", true) when cursorAt == 1:
                    options = options with { Type = Call.Option(arguments[++i]) };
                    break;
                case ("NOVALUES", _) when Call.Option(arguments[0]) == "HSCAN":
                    options = options with { OmitsValues = true };
                    break;
                case ("COUNT", true) when !Numbers.TryParse(arguments[i + 1], out _):
                    return Errors.NoInteger;
                case ("COUNT", true) when arguments[++i][0] >= '1':
                    break;
                default:
                    return Errors.Syntax;
            }
        }

        return isValid ? Glob.Check(options.Pattern) : "ERR invalid cursor";
    }
}
