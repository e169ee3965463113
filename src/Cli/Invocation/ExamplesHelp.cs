using System.CommandLine;
using System.CommandLine.Help;
using System.CommandLine.Invocation;
using System.CommandLine.Parsing;

namespace Diststore.Cli.Invocation;

/// <summary>Adds the examples of a command to its <c>--help</c>.</summary>
internal sealed class ExamplesHelp(HelpAction help) : SynchronousCommandLineAction
{
    public static void AddTo(RootCommand root)
    {
        HelpOption option = root.Options.OfType<HelpOption>().Single();
        option.Action = new ExamplesHelp((HelpAction)option.Action!);
    }

    /// <inheritdoc/>
    public override int Invoke(ParseResult parseResult)
    {
        int code = help.Invoke(parseResult);
        if (parseResult.CommandResult.Command is ExampleCommand { Examples: { Count: > 0 } examples })
        {
            TextWriter output = parseResult.InvocationConfiguration.Output;
            output.WriteLine("Examples:");
            foreach (string example in examples)
            {
                output.WriteLine($"  {example}");
            }

            output.WriteLine();
        }

        return code;
    }
}

/// <summary>Formats the position of a command.</summary>
internal static class CommandPaths
{
    /// <summary>Returns the names of the commands below the root, each followed by a space.</summary>
    public static string Path(this CommandResult command) =>
        command.Parent is CommandResult parent ? $"{parent.Path()}{command.Command.Name} " : "";
}
