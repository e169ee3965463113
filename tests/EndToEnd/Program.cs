using Diststore.EndToEnd.Tests.Harness;
using Diststore.EndToEnd.Tests.Workloads;
using Xunit.Runner.InProc.SystemConsole;

namespace Diststore.EndToEnd.Tests;

/// <summary>Runs a program that tests start as a process of its own, or else the tests.</summary>
internal static class Program
{
    public static async Task<int> Main(string[] args)
    {
        switch (args)
        {
            case [SeparateVoter.Argument, .. var rest]:
                await SeparateVoter.RunProgramAsync(rest);
                return 0;
            case [SentinelWriter.Argument, var token, var port, .. var hosts]:
                await SentinelWriter.RunProgramAsync(token, port, hosts);
                return 0;
            default:
                return await ConsoleRunner.Run(args);
        }
    }
}
