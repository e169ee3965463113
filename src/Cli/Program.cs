using Diststore.Cli;
using Diststore.Cli.Invocation;

using Terminal terminal = Terminal.FromConsole();
if (ArgumentBytes.FindError(args) is { } error)
{
    terminal.Report(error);
    return ExitCode.Usage;
}

return CommandLine.RunAsync(args, terminal).GetAwaiter().GetResult();
