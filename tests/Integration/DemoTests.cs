using System.Diagnostics;
using System.Net;
using System.Text.RegularExpressions;
using Diststore.Tests.Common;

namespace Diststore.Integration.Tests;

/// <summary>Three nodes in one process, the commands that they print, the README's tour, and Ctrl-C.</summary>
public sealed partial class DemoTests
{
    private const string Token = "secret";

    [Theory, Trait("Category", "long")]
    [InlineData]
    [InlineData("--Diststore:Security:Tokens=" + Token)]
    public async Task Three_nodes_in_one_process_print_lines_that_work_and_stop_on_ctrl_c(params string[] arguments)
    {
        Assert.SkipUnless(Programs.Find("curl") is not null, "curl is not installed");
        using var directory = new TempDirectory();
        int port = Demo.FreePorts();
        using ChildProcess demo = Demo.Start(directory, port, nodes: 3, arguments);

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
        int port = Demo.FreePorts();
        foreach ((int before, int nodes) in ((int[])[4, 2, 1, 3]).Index())
        {
            using ChildProcess demo = Demo.Start(directory, port, nodes);
            await Demo.WaitForBannerAsync(demo);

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

    [Fact]
    public async Task The_tour_of_the_readme_prints_what_it_shows()
    {
        Needs.Linux("the program timeout");
        Assert.SkipWhen(Programs.Find("curl") is null, "curl is not installed");
        await Stalls.RepeatIfDisturbedAsync(static async () =>
        {
            using var directory = new TempDirectory();
            int port = Demo.FreePorts();
            using ChildProcess demo = Demo.Start(directory, port, nodes: 3);
            await Demo.WaitForBannerAsync(demo);

            string printed = await RunTourAsync(directory, primaryPort: port, cachePort: port + 2);

            Assert.Contains("\"primary\":\"node-2\"", printed, StringComparison.Ordinal);

            // The tour prints the same if no node answers a who-has query, or if the queries go by unicast.
            using var cacheNode = new HttpClient { BaseAddress = new Uri($"http://127.0.0.1:{port + 2}") };
            await Eventually.TrueAsync("a who-has query is answered", async () =>
            {
                using HttpResponseMessage miss = await cacheNode.GetAsync($"/v1/kv/{Guid.NewGuid()}");
                return AnswersMetric().IsMatch(await cacheNode.GetStringAsync("/metrics"));
            });
            string mode = MulticastProbe.Problem is null ? "multicast" : "unicast";
            await Eventually.TrueAsync($"the queries go by {mode}", async () =>
                (await cacheNode.GetStringAsync("/v1/cluster")).Contains(
                    $"\"whoHas\":\"{mode}\"",
                    StringComparison.Ordinal
                )
            );
        });
    }

    [Fact, Trait("Category", "long")]
    public async Task The_value_of_the_tour_survives_ctrl_c_and_a_second_start()
    {
        Assert.SkipWhen(
            Programs.Find("curl") is null || Programs.Find("redis-cli") is null,
            "needs curl and redis-cli"
        );
        await Stalls.RepeatIfDisturbedAsync(static async () =>
        {
            using var directory = new TempDirectory();
            int port = Demo.FreePorts();
            int redisPort = Ports.Free(3, [IPAddress.Loopback])[0];
            for (int start = 0; start < 2; start++)
            {
                // The log file is appended to, and would still have the banner of the former start.
                File.Delete(directory["demo-3.log"]);
                using ChildProcess demo = Demo.Start(directory, port, nodes: 3, $"--Diststore:Redis:Port={redisPort}");
                await Demo.WaitForBannerAsync(demo);

                // The tour is for a new cluster. After Ctrl-C and a second start, the nodes may have other roles.
                if (start == 0)
                {
                    await RunTourAsync(directory, primaryPort: port, cachePort: port + 2);
                }

                Assert.Equal((0, "hello\n"), await RunAsync($"redis-cli -p {redisPort} GET greeting", directory.Path));
                demo.Interrupt();
                Assert.Equal(0, await demo.WaitForExitAsync(Eventually.Timeout));
            }
        });
    }

    [Fact, Trait("Category", "long")]
    public async Task The_tour_also_works_with_other_ports_if_its_first_node_becomes_the_cache_node()
    {
        Assert.SkipWhen(Programs.Find("curl") is null, "curl is not installed");
        await Stalls.RepeatIfDisturbedAsync(static async () =>
        {
            using var directory = new TempDirectory();
            int port = Demo.FreePorts();
            using ChildProcess demo = Demo.Start(directory, port, nodes: 3);
            await Demo.WaitForBannerAsync(demo);
            foreach ((int index, int node) in ((int[])[2, 2, 2, 3, 3]).Index())
            {
                string post = $"curl -s -d key=own-{index} -d value=1 http://127.0.0.1:{port + node - 1}/local";
                Assert.Equal((0, "stored\n"), await RunAsync(post, directory.Path));
            }

            string printed = await RunTourAsync(directory, primaryPort: port + 1, cachePort: port);

            Assert.Contains("\"primary\":\"node-3\"", printed, StringComparison.Ordinal);
        });
    }

    // Returns what the commands after the first post have printed.
    private static async Task<string> RunTourAsync(TempDirectory directory, int primaryPort, int cachePort)
    {
        string readme = await File.ReadAllTextAsync(Path.Combine(Programs.Root(), "README.md"));
        string tour = readme.Split("\n### A tour\n")[1].Split("\n## ")[0];
        tour = tour.Replace(":8181", $":{primaryPort}")
            .Replace(":8182", $":{primaryPort + 1}")
            .Replace(":8183", $":{cachePort}");
        int secondBlock = tour.IndexOf("\n```\n", StringComparison.Ordinal) + "\n```\n".Length;

        await Transcript.Read(tour[..secondBlock]).RunAndCompareAsync(directory.Path);

        // While a person reads on, the secondary catches up, and the cache node polls the primary for the first time.
        // From then on it keeps copies, and also absences.
        using var http = new HttpClient { BaseAddress = new Uri($"http://127.0.0.1:{cachePort}") };
        await Eventually.TrueAsync(async () =>
            (await http.GetStringAsync("/v1/cluster")).Contains("\"role\":\"secondary\"", StringComparison.Ordinal)
        );
        await Eventually.TrueAsync(async () =>
        {
            using HttpResponseMessage miss = await http.GetAsync("/v1/kv/absent");
            return miss.Headers.TryGetValues("Cache-Status", out IEnumerable<string>? status)
                && status.Single().EndsWith("; hit", StringComparison.Ordinal);
        });

        return await Transcript.Read(tour[secondBlock..]).RunAndCompareAsync(directory.Path);
    }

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

    [GeneratedRegex(@"^diststore_whohas_answers\w*\{.*""node-3"".*\} [1-9]", RegexOptions.Multiline)]
    private static partial Regex AnswersMetric();
}
