using System.Buffers;
using System.Collections.Frozen;
using System.Text;

namespace Diststore.Redis.Commands;

/// <summary>A row of a <see cref="CommandTable"/>.</summary>
/// <param name="Name">The name in lower case. That of a subcommand is like <c>client|list</c>.</param>
/// <param name="Arity">The number of arguments with the name; if negative, the minimum.</param>
internal record CommandRow(string Name, int Arity)
{
    /// <summary>The rows of the subcommands, or null.</summary>
    public CommandTable? Subcommands { get; init; }

    /// <summary>True if the command can change keys or publish, and so needs the right to write.</summary>
    public virtual bool MayWrite => Subcommands!.All.Any(static row => row.MayWrite);

    /// <summary>Returns whether a command has a valid number of arguments.</summary>
    public bool Takes(int arguments) => Arity > 0 ? arguments == Arity : arguments >= -Arity;
}

/// <summary>Finds commands and subcommands by their names, in any case.</summary>
internal sealed class CommandTable
{
    private const int MaxNameBytes = 24;

    private readonly FrozenDictionary<string, CommandRow>.AlternateLookup<ReadOnlySpan<char>> _byName;

    /// <param name="rows">The commands and subcommands.</param>
    /// <param name="level">1 for the subcommands of one command.</param>
    public CommandTable(IEnumerable<CommandRow> rows, int level = 0) =>
        _byName = rows.GroupBy(row => row.Name.Split('|')[level])
            .ToFrozenDictionary(static group => group.Key, group => level == 0 ? Combine(group) : group.Single())
            .GetAlternateLookup<ReadOnlySpan<char>>();

    /// <summary>The commands, without their subcommands.</summary>
    public IReadOnlyList<CommandRow> All => _byName.Dictionary.Values;

    public CommandRow? Find(ReadOnlySpan<byte> name)
    {
        Span<char> lower = stackalloc char[MaxNameBytes];
        bool isName = Ascii.ToLower(name, lower, out int length) == OperationStatus.Done;
        return isName && _byName.TryGetValue(lower[..length], out CommandRow? found) ? found : null;
    }

    /// <summary>Finds the row of a command, or of its subcommand. Returns null if either is unknown.</summary>
    public CommandRow? Find(byte[][] arguments)
    {
        CommandRow? row = Find(arguments[0]);
        return row?.Subcommands is { } subcommands && arguments.Length > 1 ? subcommands.Find(arguments[1]) : row;
    }

    private static CommandRow Combine(IGrouping<string, CommandRow> rows)
    {
        CommandRow command = rows.FirstOrDefault(row => row.Name == rows.Key) ?? new CommandRow(rows.Key, Arity: -2);
        CommandRow[] subcommands = [.. rows.Where(row => row.Name != rows.Key)];
        return subcommands is [] ? command : command with { Subcommands = new CommandTable(subcommands, level: 1) };
    }
}
