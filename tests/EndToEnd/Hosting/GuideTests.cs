using System.Globalization;
using System.Net;
using System.Text.RegularExpressions;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.EndToEnd.Tests.Redis;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Hosting;

/// <summary>
/// Runs the examples of the guides, each page against three new nodes. <see cref="Transcript"/> says which blocks run.
/// The commands that start the nodes or install packages are in blocks without a language, and do not run.
/// </summary>
[Trait("Category", "long")]
public sealed partial class GuideTests(GuideTests.NodePackages packages)
    : IClassFixture<GuideTests.NodePackages>,
        IDisposable
{
    private const int Nodes = 3;
    private const string SharedData = "docs/guides/shared-data.md";
    private const string SessionsCachesLocks = "docs/guides/sessions-caches-locks.md";

    private readonly TempDirectory _directory = new();

    [Fact]
    public Task Getting_started_prints_what_it_shows() => RunAsync("docs/getting-started.md");

    // These blocks have fixed addresses and ports, so they run on a network of their own.
    [Fact]
    public async Task The_counter_of_getting_started_survives_the_kill_of_the_primary()
    {
        Needs.NothingMissing(NetworkNamespace.Missing);
        SkipWithout("curl");
        SkipWithout("redis-cli");
        using NetworkNamespace network = NetworkNamespace.Create();
        IEnumerable<string> blocks = Transcript
            .Blocks(Read("docs/getting-started.md"))
            .Where(static block => block.Language == "bash")
            .Select(static block => block.Text);
        string script = string.Concat(blocks)
            .Replace("src/Silo/bin/Release/net11.0/Diststore.Silo.dll", Programs.Silo[1], StringComparison.Ordinal)
            .Replace(
                "src/Gateway/bin/Release/net11.0/Diststore.Gateway.dll",
                Programs.Gateway[1],
                StringComparison.Ordinal
            );

        using ChildProcess shell = ChildProcess.Start(
            _directory.Path,
            "bash",
            network.Wrap(["bash", "-c", script + "wait"])
        );
        await shell.WaitForExitAsync(2 * Eventually.Timeout);

        // The shell also reports the killed process.
        Assert.Equal(["1", "2"], shell.Output.Split('\n').Where(static line => line.Length == 1));
    }

    [Fact]
    public async Task The_guide_to_job_queues_prints_what_it_shows()
    {
        SkipWithout("sidekiq");
        string[] probe = [RedisProgramsTests.Python, "-c", "import celery, redis"];
        (int exitCode, _) = await ChildProcess.RunAsync(_directory.Path, probe);
        Assert.SkipWhen(exitCode != 0, "Celery or redis-py is not installed");

        await packages.LinkIntoAsync(_directory.Path);
        await RunAsync("docs/guides/job-queues.md");
    }

    [Fact]
    public async Task The_guide_to_sessions_caches_and_locks_prints_what_it_shows()
    {
        await packages.LinkIntoAsync(_directory.Path);
        await RunAsync(SessionsCachesLocks);
    }

    // Compiling the code of a page would take long. The samples are built already, and have their own tests.
    [Theory]
    [InlineData(SharedData)]
    [InlineData(SessionsCachesLocks)]
    public void The_code_in_CSharp_is_a_part_of_the_shop(string page)
    {
        string shop = Indentation().Replace(Read("samples/Shop/Program.cs"), "");
        string[] blocks =
        [
            .. Transcript
                .Blocks(Read(page))
                .Where(static block => block.Language == "csharp")
                .Select(static block => block.Text),
        ];

        Assert.NotEmpty(blocks);
        Assert.All(blocks, block => Assert.Contains(Indentation().Replace(block, ""), shop, StringComparison.Ordinal));
    }

    [Theory]
    [InlineData("samples/Shop/Prices.cs")]
    [InlineData("samples/Shop.Tests/PricesMockTests.cs")]
    [InlineData("samples/Shop.Tests/DiststoreFixture.cs")]
    [InlineData("samples/Shop.Tests/PricesTests.cs")]
    public void The_guide_to_tests_shows_the_files_of_the_sample(string file) =>
        Assert.Contains(Read(file), Read("docs/guides/test-your-program.md"), StringComparison.Ordinal);

    /// <inheritdoc/>
    public void Dispose() => _directory.Dispose();

    private static string Read(string path) => File.ReadAllText(Path.Combine(Programs.Root(), path));

    private static void SkipWithout(string program) =>
        Assert.SkipWhen(Programs.Find(program) is null, $"{program} is not installed");

    private static int FreePortForEachNode() => Ports.Free(Nodes, [IPAddress.Loopback])[0];

    // Replaces each port of a page, such as 8182. Its last digit is the number of a node, and the others are its kind.
    private static string MovePorts(string page, Dictionary<string, int> firstPortOfKind) =>
        Port()
            .Replace(page, port =>
            {
                int number = int.Parse(port.Groups["number"].Value, CultureInfo.InvariantCulture);
                return $"{firstPortOfKind[port.Groups["kind"].Value] + number - 1}";
            });

    private async Task RunAsync(string path)
    {
        SkipWithout("curl");
        SkipWithout("redis-cli");
        int httpPort = Demo.FreePorts();
        int redisPort = FreePortForEachNode();
        int localCachePort = FreePortForEachNode();
        using ChildProcess demo = Demo.Start(
            _directory,
            httpPort,
            Nodes,
            $"--Diststore:Redis:Port={redisPort}",
            $"--Diststore:Redis:LocalCachePort={localCachePort}"
        );
        await Demo.WaitForBannerAsync(demo);

        var firstPortOfKind = new Dictionary<string, int>(StringComparer.Ordinal)
        {
            ["818"] = httpPort,
            ["638"] = redisPort,
            ["639"] = localCachePort,
            ["500"] = FreePortForEachNode(), // the web servers of an example
        };
        string page = MovePorts(Read(path), firstPortOfKind)
            .Replace("$ python3 ", $"$ {RedisProgramsTests.Python} ", StringComparison.Ordinal);
        Transcript transcript = Transcript.Read(page);
        Assert.NotEmpty(transcript.Shown);

        // Celery warns if it runs as root.
        await transcript.RunAndCompareAsync(
            _directory.Path,
            $"DISTSTORE_URL=http://127.0.0.1:{httpPort}",
            "PYTHONWARNINGS=ignore"
        );
    }

    [GeneratedRegex(@"\b(?<kind>818|638|639|500)(?<number>[1-3])\b")]
    private static partial Regex Port();

    [GeneratedRegex("^ +", RegexOptions.Multiline)]
    private static partial Regex Indentation();

    /// <summary>The packages of <c>Redis/Scripts</c>. The first test that needs them installs them for all.</summary>
    public sealed class NodePackages : IDisposable
    {
        private readonly TempDirectory _directory = new();
        private Task? _installation; // the tests of a class run one at a time

        private string Scripts => _directory["scripts"];

        /// <inheritdoc/>
        public void Dispose() => _directory.Dispose();

        /// <summary>Lets the programs in a folder import the packages. Skips the test if npm is missing.</summary>
        internal async Task LinkIntoAsync(string folder)
        {
            SkipWithout("npm");
            _installation ??= InstallAsync();
            await _installation;
            Directory.CreateSymbolicLink(Path.Combine(folder, "node_modules"), Path.Combine(Scripts, "node_modules"));
        }

        private async Task InstallAsync()
        {
            await Folder.CopyAsync(Path.Combine(Programs.Root(), "tests/EndToEnd/Redis/Scripts"), Scripts);
            (int exitCode, string output) = await RedisProgramsTests.Servers.InstallNodePackagesAsync(Scripts);
            Assert.True(exitCode == 0, output);
        }
    }
}
