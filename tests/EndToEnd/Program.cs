using Diststore.EndToEnd.Tests.Harness;
using Diststore.EndToEnd.Tests.Workloads;

namespace Diststore.EndToEnd.Tests;

/// <summary>
/// Programs that tests start as processes of their own. All other tests need only <c>dotnet test</c>.
/// </summary>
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
                await Console.Error.WriteLineAsync("Run the tests with dotnet test.");
                return 2;
        }
    }
}
