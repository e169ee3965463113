using System.Buffers;
using System.Collections.Frozen;
using System.Text;

namespace Diststore.Redis.Commands;

/// <summary>Describes a command in a <see cref="CommandTable"/>.</summary>
/// <param name="Name">The name in lower case. That of a subcommand is like <c>client|list</c>.</param>
/// <param name="Arity">The number of arguments, including the name; if negative, the minimum.</param>
internal record CommandSpec(string Name, int Arity)
{
    public CommandTable? Subcommands { get; init; }

    /// <summary>True if the command can change keys or publish, and so needs the right to write.</summary>
    public virtual bool MayWrite => Subcommands!.All.Any(static spec => spec.MayWrite);

    /// <summary>Returns whether a command has a valid number of arguments.</summary>
    public bool MatchesArity(int arguments) => Arity > 0 ? arguments == Arity : arguments >= -Arity;
}

/// <summary>Finds commands and subcommands by their names, in any case.</summary>
internal sealed class CommandTable
{
    private const int MaxNameBytes = 24;

    private readonly FrozenDictionary<string, CommandSpec>.AlternateLookup<ReadOnlySpan<char>> _byName;

    /// <param name="specs">The commands and subcommands.</param>
    /// <param name="level">1 for the subcommands of one command.</param>
    public CommandTable(IEnumerable<CommandSpec> specs, int level = 0) =>
        _byName = specs
            .GroupBy(spec => spec.Name.Split('|')[level])
            .ToFrozenDictionary(static group => group.Key, group => level == 0 ? Combine(group) : group.Single())
            .GetAlternateLookup<ReadOnlySpan<char>>();

    /// <summary>The commands, without their subcommands.</summary>
    public IReadOnlyList<CommandSpec> All => _byName.Dictionary.Values;

    public CommandSpec? Find(ReadOnlySpan<byte> name)
    {
        Span<char> lower = stackalloc char[MaxNameBytes];
        bool isName = Ascii.ToLower(name, lower, out int length) == OperationStatus.Done;
        return isName && _byName.TryGetValue(lower[..length], out CommandSpec? found) ? found : null;
    }

    /// <summary>Finds the spec of a command, or of its subcommand. Returns null if either is unknown.</summary>
    public CommandSpec? Find(byte[][] arguments)
    {
        CommandSpec? spec = Find(arguments[0]);
        return spec?.Subcommands is { } subcommands && arguments.Length > 1 ? subcommands.Find(arguments[1]) : spec;
    }

    private static CommandSpec Combine(IGrouping<string, CommandSpec> specs)
    {
        CommandSpec command = specs.FirstOrDefault(spec => spec.Name == specs.Key)
            ?? new CommandSpec(specs.Key, Arity: -2);
        CommandSpec[] added = [.. specs.Where(spec => spec.Name != specs.Key)];

        // A command of another table brings its subcommands along.
        return added is []
            ? command
            : command with
            {
                Subcommands = new CommandTable([.. command.Subcommands?.All ?? [], .. added], level: 1),
            };
    }
}
