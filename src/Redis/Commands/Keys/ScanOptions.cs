using System.Buffers.Text;
using Diststore.Redis.Resp;

namespace Diststore.Redis.Commands.Keys;

/// <summary>The arguments of SCAN and of its relatives.</summary>
/// <param name="Cursor">The position at which the scan continues; 0 at the beginning.</param>
/// <param name="Pattern">The option MATCH.</param>
/// <param name="Count">The option COUNT: about how many elements to examine. At least 1.</param>
/// <param name="Type">The option TYPE in upper case, or null.</param>
/// <param name="OmitsValues">The option NOVALUES.</param>
internal readonly record struct ScanOptions(long Cursor, byte[] Pattern, long Count, string? Type, bool OmitsValues)
{
    private const int DefaultCount = 10;

    /// <summary>Reads the cursor and the options after it, or throws <see cref="CommandException"/>.</summary>
    public static ScanOptions Read(byte[][] arguments, int cursorAt, bool allowsNoValues = false)
    {
        var options = new ScanOptions(
            ReadCursor(arguments[cursorAt]),
            [(byte)'*'],
            DefaultCount,
            Type: null,
            OmitsValues: false
        );
        bool scansKeys = cursorAt == 1; // the other scans name a key first
        for (int i = cursorAt + 1; i < arguments.Length; i++)
        {
            string option = CommandContext.Option(arguments[i]);
            if (allowsNoValues && option == "NOVALUES")
            {
                options = options with { OmitsValues = true };
                continue;
            }

            i++;
            CommandContext.RequireSyntax(i < arguments.Length);
            options = option switch
            {
                "MATCH" => options with { Pattern = arguments[i] },
                "COUNT" => options with { Count = ReadCount(arguments[i]) },
                "TYPE" when scansKeys => options with { Type = CommandContext.Option(arguments[i]) },
                _ => throw new CommandException(Errors.Syntax),
            };
        }

        CommandContext.RequireNoError(Glob.Check(options.Pattern));
        return options;
    }

    /// <summary>Reads a cursor, or throws <see cref="CommandException"/>.</summary>
    public static long ReadCursor(byte[] argument)
    {
        bool isNumber = Utf8Parser.TryParse(argument, out long cursor, out int read) && read == argument.Length;
        CommandContext.Require(isNumber && cursor >= 0, "ERR invalid cursor");
        return cursor;
    }

    private static long ReadCount(byte[] argument)
    {
        CommandContext.Require(Numbers.TryParse(argument, out long count), Errors.NotAnInteger);
        CommandContext.RequireSyntax(count > 0);
        return count;
    }
}
