using System.Diagnostics;
using System.Net;
using System.Text;
using System.Text.RegularExpressions;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Hosting;

/// <summary>Three nodes in one process, the commands that they print, the README's tour, and Ctrl-C.</summary>
public sealed partial class DemoTests
{
    private const string Token = "secret";
    private const int MaxNodes = 4;

    [SkippableTheory]
    [InlineData]
    [InlineData("--Diststore:Security:Tokens=" + Token)]
    public async Task Three_nodes_in_one_process_print_lines_that_work_and_stop_on_ctrl_c(params string[] arguments)
    {
        Skip.IfNot(Programs.Find("curl") is not null, "curl is not installed");
        using var directory = new TempDirectory();
        int port = FreePorts();
        using ChildProcess demo = Start(directory, port, nodes: 3, arguments);

        string[] lines = await Eventually.GetAsync<string[]>(
            () =>
            {
                Assert.False(demo.HasExited, $"it exited; output:\n{demo.Output}");
                string[] found = [.. CurlLine().Matches(demo.Output).Select(static match => match.Value.Trim())];
                return Task.FromResult<(string[]?, string?)>(
                    found.Length >= 3 ? (found, null) : (null, $"{found.Length} curl lines")
                );
            },
            Eventually.Timeout,
            () => demo.Tail()
        );
        Assert.All(Enumerable.Range(1, 3), number =>
            Assert.Contains($"node-{number}", demo.Output, StringComparison.Ordinal)
        );
        await Eventually.TrueAsync(() =>
            demo.Output.Contains($"Open http://127.0.0.1:{port}/ in a browser", StringComparison.Ordinal)
        );
        Assert.DoesNotContain(" info: ", demo.Output, StringComparison.Ordinal);

        foreach (string line in lines)
        {
            (int exit, string output) = await RunAsync(
                line.Replace("curl ", "curl --silent --show-error --fail ", StringComparison.Ordinal),
                directory.Path
            );
            Assert.True(exit == 0, $"{line}\n{output}\n{demo.Tail()}");
        }

        demo.Interrupt();
        Assert.True(await demo.WaitForExitAsync(TimeSpan.FromSeconds(20)) == 0, demo.Tail());
        Assert.DoesNotContain("   at ", demo.Output, StringComparison.Ordinal);
    }

    [Fact, Trait("Category", "long")]
    public async Task A_start_with_fewer_nodes_opens_the_folders_of_the_former_masters()
    {
        using var directory = new TempDirectory();
        using var http = new HttpClient();
        int port = FreePorts();
        foreach ((int before, int nodes) in ((int[])[4, 2, 1, 3]).Index())
        {
            using ChildProcess demo = Start(directory, port, nodes);
            await WaitForBannerAsync(demo);

            // The node of the first write becomes the primary.
            string? count = null;
            await Eventually.TrueAsync(
                async () =>
                {
                    using var add = new HttpRequestMessage(
                        HttpMethod.Post,
                        $"http://127.0.0.1:{port + nodes - 1}/v1/kv/runs?add=1"
                    );
                    add.Headers.Add("Idempotency-Key", $"run-{before}");
                    using HttpResponseMessage response = await http.SendAsync(add);
                    count = await response.Content.ReadAsStringAsync();
                    return response.IsSuccessStatusCode;
                },
                () => $"{count}\n{demo.Tail()}"
            );
            Assert.Equal($"{before + 1}", count);
            demo.Kill();
        }
    }

    [SkippableTheory, Trait("Category", "long")]
    [InlineData("node-2")]
    [InlineData("node-3", 2, 2, 3)] // node-1, which the tour asks first, becomes the cache node
    public async Task The_tour_of_the_readme_prints_what_it_shows(string lastPrimary, params int[] nodesOfLocalKeys)
    {
        Skip.If(
            Programs.Find("curl") is null || Programs.Find("redis-cli") is null,
            "curl or redis-cli is not installed"
        );
        using var directory = new TempDirectory();
        int port = FreePorts();
        int redisPort = Ports.Free(3, [IPAddress.Loopback])[0];
        using ChildProcess demo = Start(directory, port, nodes: 3, $"--Diststore:Redis:Port={redisPort}");
        await WaitForBannerAsync(demo);
        foreach ((int index, int node) in nodesOfLocalKeys.Index())
        {
            string post = $"curl -s -d key=own-{index} -d value=1 http://127.0.0.1:{port + node - 1}/local";
            Assert.Equal((0, "stored\n"), await RunAsync(post, directory.Path));
        }

        (string commands, string shown) = ReadTour();

        // The two functions make the programs print as they do in a terminal.
        string script = $$"""
            curl() { command curl --no-progress-meter "$@"; }
            redis-cli() { command redis-cli --no-raw "$@"; }
            {{commands.Replace(":8181", $":{port}").Replace("-p 6381", $"-p {redisPort}")}}
            """;
        (_, string printed) = await ChildProcess.RunAsync(directory.Path, ["bash", "-c", script]);

        Assert.Equal(NodeName().Replace(shown, "NODE"), NodeName().Replace(printed.ReplaceLineEndings(), "NODE"));
        Assert.Contains($"\"primary\":\"{lastPrimary}\"", printed, StringComparison.Ordinal);
    }

    // A block "sh" has only commands. In a block "console", they begin with a prompt.
    private static (string Commands, string Output) ReadTour()
    {
        string readme = File.ReadAllText(Path.Combine(Programs.Root(), "README.md"));
        string tour = readme.Split("\n### A tour\n")[1].Split("\n## ")[0];
        var commands = new StringBuilder();
        var output = new StringBuilder();
        string fence = "```";
        foreach (string line in tour.Split('\n'))
        {
            if (line.StartsWith("```", StringComparison.Ordinal))
            {
                fence = line;
            }
            else if (fence == "```sh" || line.StartsWith("$ ", StringComparison.Ordinal))
            {
                commands.AppendLine(line.TrimStart('$'));
            }
            else if (fence == "```console")
            {
                output.AppendLine(line);
            }
        }

        return (commands.ToString(), output.ToString());
    }

    // Returns the first port. Each node takes the next one of three kinds, and all share one for multicast.
    private static int FreePorts() => Ports.Free((3 * MaxNodes) + 1, [IPAddress.Loopback])[0];

    private static ChildProcess Start(TempDirectory directory, int port, int nodes, params string[] arguments) =>
        ChildProcess.Start(
            directory.Path,
            $"demo-{nodes}",
            [
                .. Programs.Silo,
                "--nodes",
                $"{nodes}",
                $"--Diststore:Http:Port={port}",
                $"--Diststore:Silo:Port={port + MaxNodes}",
                $"--Diststore:Silo:GatewayPort={port + (2 * MaxNodes)}",
                $"--Diststore:Multicast:Port={port + (3 * MaxNodes)}",
                .. arguments,
            ]
        );

    private static Task WaitForBannerAsync(ChildProcess demo) =>
        Eventually.TrueAsync(() => demo.Output.Contains("Ctrl-C", StringComparison.Ordinal), () => demo.Tail());

    private static async Task<(int Exit, string Output)> RunAsync(string line, string directory)
    {
        var start = new ProcessStartInfo("/bin/sh", ["-c", line + " 2>&1"])
        {
            RedirectStandardOutput = true,
            WorkingDirectory = directory,
        };
        start.Environment["TOKEN"] = Token;
        using Process process = Process.Start(start)!;
        string output = await process.StandardOutput.ReadToEndAsync();
        await process.WaitForExitAsync();
        return (process.ExitCode, output);
    }

    [GeneratedRegex(@"^\s*curl .*$", RegexOptions.Multiline)]
    private static partial Regex CurlLine();

    [GeneratedRegex(@"node-\d")]
    private static partial Regex NodeName();
}
