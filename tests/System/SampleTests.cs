using System.Globalization;
using System.Net;
using System.Text.RegularExpressions;

namespace Diststore.SystemTests;

/// <summary>Runs the commands of <c>samples/README.md</c> and compares their output with the one that it shows.</summary>
[Trait("Category", "nightly")]
public sealed partial class SampleTests
{
    private static readonly string Readme = File.ReadAllText(Path.Combine(Programs.Root(), "samples", "README.md"));

    [SkippableFact]
    public async Task Each_sample_prints_what_its_readme_shows_and_the_catalog_survives_the_primary()
    {
        Skip.IfNot(Programs.Find("curl") is not null, "curl is not installed");
        await using TestCluster cluster = await TestCluster.StartAsync(new ClusterShape { Nodes = 3 });
        await cluster[1].Http.PostUntilDoneAsync("first", "1", cluster.Tails);
        ClusterView view = await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout);
        using var directory = new TempDirectory();

        // The samples use the first address, which is the primary's, as long as it answers.
        SiloProcess primary = cluster[view.Primary!];
        string nodes = string.Join(',', cluster.Nodes.OrderBy(node => node != primary).Select(static node => node.Http.Url));
        await FeatureFlagsAsync(new Shell(directory.Path, nodes));
        await StockAsync(new Shell(directory.Path, nodes));
        await CatalogAsync(new Shell(directory.Path, nodes), primary);
    }

    [SkippableFact]
    public async Task The_native_sample_is_published_without_a_warning()
    {
        Skip.IfNot(Programs.Find("clang") is not null && File.Exists("/usr/include/zlib.h"), "clang or zlib1g-dev is not installed");
        await using TestCluster cluster = await TestCluster.StartAsync(new ClusterShape { Nodes = 1 });
        using var directory = new TempDirectory();
        var shell = new Shell(directory.Path, cluster[1].Http.Url);
        (string[] commands, string output) = Section("NativeAot");

        // Compiling takes up to a minute, and longer on a busy machine.
        string published = await shell.RunAsync(commands[0], TimeSpan.FromMinutes(5));
        Assert.DoesNotContain("warning", published, StringComparison.OrdinalIgnoreCase);
        Assert.False(File.Exists(Path.Combine(directory.Path, "bin", "native", "NativeAot.dll")), "the program is not native");
        Assert.Equal(output, await shell.RunAsync(commands[1]));
    }

    private static async Task FeatureFlagsAsync(Shell shell)
    {
        (string[] commands, string output) = Section("FeatureFlags");
        using ChildProcess flags = shell.Start(commands[0]);
        await UntilPrintedAsync(flags, output.Split('\n')[0]);
        await shell.RunAsync(commands[1]);
        await UntilPrintedAsync(flags, output);
        Assert.Equal(output, flags.Output.TrimEnd());
    }

    private static async Task StockAsync(Shell shell)
    {
        (string[] commands, string output) = Section("Stock");
        string[] shown = output.Split('\n');

        // The first command builds the sample. The build of this project has done that.
        string[] printed = (await shell.RunAsync(commands[1])).Split('\n');

        Assert.Equal(shown.Select(WithoutNumbers).Order(StringComparer.Ordinal), printed.Select(WithoutNumbers).Order(StringComparer.Ordinal));
        Assert.Equal(100, printed.Sum(static line => int.Parse(Number().Match(line).Value, CultureInfo.InvariantCulture)));
    }

    private static async Task CatalogAsync(Shell shell, SiloProcess primary)
    {
        (string[] commands, string output) = Section("Catalog");
        int port = Ports.Free(1, [IPAddress.Loopback])[0];
        using var http = new HttpApi(IPAddress.Loopback, port);
        shell.Catalog = http.Url;
        using ChildProcess catalog = shell.Start($"{commands[0]} -- --urls {http.Url}");
        await UntilPrintedAsync(catalog, $"Now listening on: {http.Url}");
        await shell.RunAsync(commands[1]);
        Assert.Equal(output, await shell.RunAsync(commands[2]));

        primary.Kill();
        using var cup = new StringContent("""{"name":"Cup","price":8}""", new System.Net.Http.Headers.MediaTypeHeaderValue("application/json"));
        Task<Answer> write = http.SendAsync(HttpMethod.Put, "/products/2", cup);
        do
        {
            Answer read = await http.FetchAsync("/products/1");
            Assert.True(read.Status == 200 && read.Text == output, $"{read}\n{catalog.Tail()}");
        }
        while (!write.IsCompleted);

        Assert.True((await write).Status == 204, $"{await write}\n{catalog.Tail()}");
        Assert.Equal("""{"name":"Cup","price":8}""", (await http.FetchAsync("/products/2")).Text);
    }

    /// <summary>Returns the commands of a section, which are its first block, and the output, which is the second one.</summary>
    private static (string[] Commands, string Output) Section(string sample)
    {
        int start = Readme.IndexOf($"\n## {sample}\n", StringComparison.Ordinal);
        Assert.True(start >= 0, $"samples/README.md has no section {sample}");
        string[] blocks = [.. Block().Matches(Readme, start).Take(2).Select(static block => block.Groups[1].Value)];
        return (blocks[0].Split('\n'), blocks[1]);
    }

    private static Task UntilPrintedAsync(ChildProcess program, string text) => Eventually.TrueAsync(
        () =>
        {
            Assert.False(program.HasExited, $"the sample has ended; output:\n{program.Output}");
            return Task.FromResult(program.Output.Contains(text, StringComparison.Ordinal) ? null : $"\"{text}\" was not printed");
        },
        Eventually.Timeout,
        () => program.Output);

    private static string WithoutNumbers(string line) => Number().Replace(line, "N");

    [GeneratedRegex(@"^```\n(.*?)\n```$", RegexOptions.Singleline | RegexOptions.Multiline)]
    private static partial Regex Block();

    [GeneratedRegex(@"\d+")]
    private static partial Regex Number();

    /// <summary>
    /// Runs commands of the page. They use the built programs, the cluster under test and a free port for the catalog.
    /// </summary>
    private sealed partial class Shell(string directory, string nodes)
    {
        /// <summary>The address that replaces the default one of ASP.NET.</summary>
        public string Catalog { get; set; } = "";

        public ChildProcess Start(string command) => ChildProcess.Start(
            directory, Guid.NewGuid().ToString("N"), ["env", $"DISTSTORE_URL={nodes}", "/bin/sh", "-c", "exec " + Adapt(command)]);

        public async Task<string> RunAsync(string command, TimeSpan? deadline = null)
        {
            using ChildProcess process = ChildProcess.Start(
                directory, Guid.NewGuid().ToString("N"), ["env", $"DISTSTORE_URL={nodes}", "/bin/sh", "-c", Adapt(command)]);
            Assert.True(await process.WaitForExitAsync(deadline ?? Eventually.Timeout) == 0, $"{command}\n{process.Output}");
            return process.Output.Trim();
        }

        private string Adapt(string command) => DotnetRun()
            .Replace(command, static run => $"dotnet {Programs.Built($"samples/{run.Groups[1].Value}", run.Groups[1].Value)}")
            .Replace("publish samples/", $"publish {Programs.Root()}/samples/", StringComparison.Ordinal)
            .Replace("curl ", "curl --silent --show-error --fail ", StringComparison.Ordinal)
            .Replace("http://127.0.0.1:8181", nodes.Split(',')[0], StringComparison.Ordinal)
            .Replace("http://localhost:5000", Catalog, StringComparison.Ordinal);

        [GeneratedRegex(@"dotnet run --project samples/(\w+) -c Release( --no-build)?( --)?")]
        private static partial Regex DotnetRun();
    }
}
