using Diststore.Cli;
using Diststore.Cli.Invocation;

using Terminal terminal = Terminal.OfProcess();
if (ArgumentBytes.Problem(args) is { } problem)
{
    terminal.Report(problem);
    return ExitCode.Usage;
}

return CommandLine.RunAsync(args, terminal).GetAwaiter().GetResult();
