using System.Diagnostics;
using System.Net;
using System.Text.RegularExpressions;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.EndToEnd.Tests.Workloads;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Redis;

/// <summary>
/// Real libraries clear a backlog with one large command, at Redis and at a cluster. Meanwhile a
/// <see cref="Bystander"/> and Sidekiq use the cluster, and its view must not change.
/// <c>DISTSTORE_BACKLOG_PERCENT</c> scales the backlogs. <c>DISTSTORE_DJANGO_REDIS</c> names a folder with
/// django-redis 6.
/// <para>
/// The scripts are in the folder <c>Redis/Scripts</c>. Their arguments are <c>fill</c> or <c>work</c>, an address, a
/// port, and the size of the backlog. They print each result as a line that ends with its time, such as <c>(20 ms)</c>.
/// </para>
/// </summary>
[Trait("Category", "nightly")]
[Collection(nameof(Alone))]
[Trait("Part", "redis")]
public sealed partial class RedisBacklogTests(RedisProgramsTests.Servers servers, ITestOutputHelper output)
    : IClassFixture<RedisProgramsTests.Servers>
{
    private const string Python = RedisProgramsTests.Python;

    private static readonly int Percent = LongRun.Number("DISTSTORE_BACKLOG_PERCENT", 100);
    private static readonly TimeSpan StepDeadline = TimeSpan.FromMinutes(3);

    private static readonly Backlog DueJobs = new(
        ["php", "laravel-backlog.php"],
        FullSize: 50_000,
        "SIZE due, then 0; SIZE moved; 1 popped"
    );

    [Fact]
    public Task BullMQ_removes_completed_jobs_and_fails_none() =>
        CompareBullMQAsync("completed", "SIZE completed, then 100; 0 failed; 0 old jobs stored");

    [Fact]
    public Task BullMQ_drains_a_queue() =>
        CompareBullMQAsync("waiting", "SIZE waiting, then 0; 0 failed; 0 old jobs stored");

    [Fact]
    public async Task Laravel_moves_all_due_jobs()
    {
        await SkipWithoutLaravelAsync();
        await CompareAsync(DueJobs);
    }

    [Fact]
    public async Task RQ_empties_a_queue()
    {
        await SkipWithoutAsync(Python, "-c", "import rq");
        await CompareAsync(
            new Backlog([Python, "rq-backlog.py"], FullSize: 200_000, "SIZE removed; 0 left; 0 old jobs stored")
        );
    }

    [Fact]
    public async Task Django_reads_and_deletes_all_keys()
    {
        string[] python = ["env", $"PYTHONPATH={Environment.GetEnvironmentVariable("DISTSTORE_DJANGO_REDIS")}", Python];
        await SkipWithoutAsync([.. python, "-c", "import django, django_redis; assert django_redis.VERSION >= (6,)"]);
        await CompareAsync(
            new Backlog(
                [.. python, "django-backlog.py"],
                FullSize: 200_000,
                "get_many: SIZE found\ndelete_pattern: SIZE deleted\nget_many: 0 found"
            )
        );
    }

    // Of all backlogs, that of Laravel has the largest batch and the largest reply.
    [Fact]
    public async Task A_large_command_causes_no_failover_on_a_gigabit_link()
    {
        Needs.NothingMissing(NetworkNamespace.Missing);
        await SkipWithoutLaravelAsync();
        var server = new IPEndPoint(IPAddress.Loopback, 6379); // inside the machine of the node
        using Lan lan = Lan.Create(3);
        foreach (NetworkNamespace machine in lan.Machines)
        {
            machine.Slow(megabits: 1000);
        }

        await using ProcessCluster cluster = await ProcessCluster.StartAsync(
            new ClusterShape
            {
                Nodes = 3,
                Lan = lan,
                Settings = [$"Redis:Port={server.Port}"],
            }
        );
        await cluster[1].Http.PutUntilDoneAsync("first", "1", cluster.Tails);
        (_, SiloProcess third) = await cluster.WaitForRegistryOnThirdNodeAsync();
        using var sidekiq = new JobLoad(JobLoad.Sidekiq, server, third.Network) { Variables = [JobLoad.LongTimeout] };
        await sidekiq.StartAsync();

        await ClearBesideOthersAsync(DueJobs, new Site("node", server, third.Network), cluster);
        output.WriteLine(await sidekiq.CheckAsync());
    }

    [GeneratedRegex(@"^(?<result>.*) \((?<time>\d+ ms)\)$", RegexOptions.Multiline)]
    private static partial Regex ResultLine { get; }

    private async Task CompareBullMQAsync(string state, string expected)
    {
        await SkipWithoutAsync("npm", "--version");
        (int exitCode, string printed) = await servers.NodePackages;
        Assert.True(exitCode == 0, printed);
        await CompareAsync(new Backlog(["node", "bullmq-backlog.js", state], FullSize: 100_000, expected));
    }

    private async Task CompareAsync(Backlog backlog)
    {
        var redis = new Site("Redis", servers.Redis);
        await RunAsync(backlog, "fill", redis);
        string atRedis = await WorkAsync(backlog, redis);

        // A large command can hold up Sidekiq's writes for longer than its default timeout.
        using var sidekiq = new JobLoad(JobLoad.Sidekiq, servers.Node) { Variables = [JobLoad.LongTimeout] };
        await sidekiq.StartAsync();
        string atNode = await ClearBesideOthersAsync(backlog, new Site("node", servers.Node), servers.Cluster);
        string atGateway = await ClearBesideOthersAsync(backlog, new Site("gateway", servers.Gateway), servers.Cluster);
        output.WriteLine(await sidekiq.CheckAsync());
        output.WriteLine($"times: Redis {atRedis} | node {atNode} | gateway {atGateway}");
    }

    // Fills and clears the backlog. Returns the times of the results.
    private async Task<string> ClearBesideOthersAsync(Backlog backlog, Site site, ProcessCluster cluster)
    {
        ClusterView before = await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout);
        await RunAsync(backlog, "fill", site);
        using Bystander bystander = await Bystander.StartAsync(site.Server, site.Network, cluster[before.Primary!]);
        string times = await WorkAsync(backlog, site);
        await bystander.StopAndCheckAsync();
        output.WriteLine($"{site.Name}, a second client: {bystander}");

        ClusterView after = await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout);
        Assert.True(after.Epoch == before.Epoch, $"the view has changed from {before} to {after}\n{cluster.Tails()}");
        return times;
    }

    // Checks the results, and returns their times.
    private async Task<string> WorkAsync(Backlog backlog, Site site)
    {
        MatchCollection lines = ResultLine.Matches(await RunAsync(backlog, "work", site));
        string expected = backlog.Expected.Replace("SIZE", $"{backlog.Size}", StringComparison.Ordinal);
        Assert.Equal(expected, string.Join('\n', lines.Select(static line => line.Groups["result"].Value)));
        return string.Join(", ", lines.Select(static line => line.Groups["time"].Value));
    }

    private async Task<string> RunAsync(Backlog backlog, string step, Site site)
    {
        string[] command =
        [
            .. backlog.Command,
            step,
            $"{site.Server.Address}",
            $"{site.Server.Port}",
            $"{backlog.Size}",
        ];
        var clock = Stopwatch.StartNew();
        (int exitCode, string printed) = await ChildProcess.RunAsync(
            servers.Scripts,
            site.Network?.Wrap(command) ?? command,
            StepDeadline
        );
        output.WriteLine($"{site.Name}, {step} in {clock.Elapsed.TotalSeconds:0.0} s\n{printed}".TrimEnd());
        Assert.True(exitCode == 0, $"{site.Name}, {step}:\n{printed}");
        return printed;
    }

    private Task SkipWithoutLaravelAsync() =>
        SkipWithoutAsync("php", "-r", "new Redis(); require 'Illuminate/Queue/autoload.php';");

    private async Task SkipWithoutAsync(params string[] probe)
    {
        Assert.SkipWhen(Programs.Find("sidekiq") is null, "sidekiq is not installed");
        await servers.SkipWithoutAsync(probe);
    }

    /// <summary>A script without its common arguments, and its results. These have SIZE in place of the size.</summary>
    private sealed record Backlog(string[] Command, int FullSize, string Expected)
    {
        public int Size => FullSize / 100 * Percent;
    }

    /// <summary>A server, and the network namespace in which its clients run.</summary>
    private sealed record Site(string Name, IPEndPoint Server, NetworkNamespace? Network = null);
}
