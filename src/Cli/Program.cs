using Diststore.Cli;
using Diststore.Cli.Invocation;
using Diststore.Cli.Running;

if (args is [Guard.Argument, string milliseconds, string idOrMark])
{
    return Guard.RunAsync(milliseconds, idOrMark).GetAwaiter().GetResult();
}

using Terminal terminal = Terminal.FromConsole();
if (ArgumentBytes.FindError(args) is { } error)
{
    terminal.Report(error);
    return ExitCode.Usage;
}

return CommandLine.RunAsync(args, terminal).GetAwaiter().GetResult();
