using System.Net;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.EndToEnd.Tests.Workloads;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;
using StackExchange.Redis;

namespace Diststore.EndToEnd.Tests.Redis;

/// <summary>
/// Runs programs that were written for Redis against a real Redis and against a cluster. Only the address differs, and
/// the output must be the same. The scripts are in the folder <c>Redis/Scripts</c>, and the .NET program is in
/// <c>RedisApp</c>.
/// </summary>
[Collection(nameof(Alone))]
[Trait("Part", "redis")]
public sealed class RedisProgramsTests(RedisProgramsTests.Servers servers, ITestOutputHelper log)
    : IClassFixture<RedisProgramsTests.Servers>
{
    // Other installations of Python do not find Debian's packages.
    internal const string Python = "/usr/bin/python3";

    // The number of jobs that wait in a queue, a multiple of 100. The default makes its collections take several pages.
    // Expected texts have JOBS in its place.
    private static readonly int Backlog = LongRun.Number("DISTSTORE_BACKLOG", 300);

    // Some programs send tens of thousands of writes.
    private static readonly TimeSpan ProgramDeadline = TimeSpan.FromMinutes(5);

    [Theory, Trait("Category", "long")]
    [InlineData("node-redis.js", "conflict: \"WatchError\"\ntransaction: [12,\"12\"]")]
    [InlineData("ioredis.js", "conflict: null\ntransaction: [[null,3],[null,\"ab\"]]")]
    [InlineData("connect-redis.js", "ann /cart: 2\nstored: [1,2]")]
    [InlineData("rate-limit-redis.js", "at once: [200,200,200,429,429]\nother key: 200\nstored: [4,true]\nreset: 200")]
    [InlineData(
        "bullmq-jobs.js",
        "waiting: JOBS\nresult: 5\ndelayed: 7 true\nattempts: 2\nworkers: 1\nran: JOBS JOBS\nleft: 0 0 0 0"
    )]
    public async Task A_program_for_Node_prints_the_same(string script, string expected)
    {
        await servers.SkipWithoutAsync("npm", "--version");
        (int exitCode, string output) = await servers.NodePackages;
        Assert.True(exitCode == 0, output);
        await CompareAsync(["node", script], servers.Node, expected);
    }

    [Theory, Trait("Category", "long")]
    [InlineData("redis-py.py", "redis", "transaction: [True, b'22'] after reading [10, 11]")]
    [InlineData(
        "redis-py-lock.py",
        "redis",
        "extend: True True\nreacquire: True True\nrelease: False True\nnot owned: extend b'other'"
    )]
    [InlineData("flask-caching.py", "redis, flask_caching", "cleared: True False call 5")]
    [InlineData(
        "celery-jobs.py",
        "celery",
        "waiting: JOBS\nresult: 5 10\ndelayed: 7 True\nattempts: 2\nworkers: True\nran: JOBS JOBS\nleft: 0 0"
    )]
    [InlineData(
        "rq-jobs.py",
        "rq",
        "waiting: JOBS\nresult: 5\ndelayed: 7 True\nattempts: 2\nworkers: True\nran: JOBS JOBS\nleft: 0 0 0"
    )]
    public async Task A_program_for_Python_prints_the_same(string script, string modules, string expected)
    {
        await servers.SkipWithoutAsync(Python, "-c", $"import {modules}");
        await CompareAsync([Python, script], servers.Node, expected);
    }

    [Theory, Trait("Category", "long")]
    [InlineData("sessions.php", "", "old id: 0\nnew id: {\"cart\":[\"tea\",\"milk\"]}\ndestroyed: 0")]
    [InlineData(
        "session-lock.php",
        "",
        "locked: 1\nreleased: [true,{\"cart\":[\"tea\",\"milk\"]}]\nlost: other cart|a:2:"
    )]
    [InlineData(
        "laravel.php",
        "require 'Illuminate/Cache/autoload.php'; require 'Illuminate/Redis/autoload.php';",
        "add: [true,false,true]\nincrement: [11,10,\"10\"]\nforget: [true,false]\nlock: [true,false]\nrelease: [false,true,\"ran\",true]"
    )]
    [InlineData(
        "laravel-queue.php",
        "require 'Illuminate/Queue/autoload.php'; require 'Illuminate/Redis/autoload.php';",
        "waiting: [JOBS]\nworked: [JOBS,JOBS,0]\ndelayed: [null,1]\nattempts: [1,2,3]\ncleared: [2,0]"
    )]
    [InlineData(
        "laravel-blocking.php",
        "require 'Illuminate/Queue/autoload.php'; require 'Illuminate/Redis/autoload.php';",
        "empty: [null,true]\nworked: [200,true,0]"
    )]
    [InlineData(
        "laravel-broadcast.php",
        "require 'Illuminate/Broadcasting/autoload.php'; require 'Illuminate/Redis/autoload.php';",
        "orders shipped 1\nprivate-ann shipped 1\norders paid 2\n"
    )]
    [InlineData(
        "symfony-cache.php",
        "require 'Symfony/Component/Cache/autoload.php';",
        "saved: [true,5000]\ndeleted: [true,4999]\nby one tag: [true,2499]\nby the other: [true,0,\"kept\"]\ncleared: [true,[]]"
    )]
    public async Task A_program_for_PHP_prints_the_same(string script, string libraries, string expected)
    {
        await servers.SkipWithoutAsync("php", "-r", $"new Redis(); {libraries}");
        await CompareAsync(["php", script], servers.Node, expected);
    }

    [Theory, Trait("Category", "long")]
    [InlineData(
        "cache",
        "binary: True Hash \nempty: 0 True\nsliding: True grüße\ncache11: absexp=-1 data=grüße sldexp=18000000000\nremoved: True"
    )]
    [InlineData("session", "new: 0 0\nstored: 1 2 3")]
    [InlineData("hybrid", "hit: stored Hash True\nremoved: False\nremoved by tag: created Hash")]
    [InlineData("lock", "held: True\nreleased: True\nextended: True\nlost: True\nowner: other")]
    [InlineData("output", "stored: True 5000\nhit: old\nevicted: True 0\nmiss: new")]
    [InlineData(
        "orleans",
        "silos: Active Active\nregistered: True\nunregistered: True\nactivated again: True True\n"
            + "reminded: tea 1\nreminder removed: 0\ncleared: 0\nsilos: Active Dead"
    )]
    [InlineData(
        "hangfire",
        "waiting: JOBS\nresult: 5 10\ndelayed: 7 True\nattempts: 2\nfailed: 1 out of tea\nrecurring: 1 0\n"
            + "ran: JOBS JOBS\nleft: 0 0 0"
    )]
    public Task A_program_for_ASP_NET_prints_the_same(string scenario, string expected) =>
        CompareAspNetAsync(11, scenario, expected);

    [Theory, Trait("Category", "nightly")]
    [InlineData(
        "cache",
        "binary: True Hash \nempty: 0 True\nsliding: True grüße\ncache8: absexp=-1 data=grüße sldexp=18000000000\nremoved: True"
    )]
    [InlineData("session", "new: 0 0\nstored: 1 2 3")]
    [InlineData("hybrid", "hit: stored Hash True\nremoved: False\nremoved by tag: created Hash")]
    [InlineData("lock", "held: True\nreleased: True\nextended: True\nlost: True\nowner: other")]
    public Task A_program_with_the_cache_of_ASP_NET_8_prints_the_same(string scenario, string expected) =>
        CompareAspNetAsync(8, scenario, expected);

    [Fact, Trait("Category", "long")]
    public async Task Sidekiq_prints_the_same()
    {
        await servers.SkipWithoutAsync("sidekiq", "--version");
        await CompareAsync(
            ["ruby", "sidekiq-jobs.rb"],
            servers.Node,
            $"waiting: {Backlog + 1}\nresult: 5\ndelayed: 7 true\nattempts: 2\nworkers: 1\nran: JOBS JOBS\nleft: 0 0 0 0"
        );
    }

    [Fact, Trait("Category", "long")]
    public async Task A_program_for_Ruby_prints_the_same()
    {
        await servers.SkipWithoutAsync("ruby", "-e", "require 'redis'");
        await CompareAsync(["ruby", "redis-rb.rb"], servers.Node, "conflict: nil\ntransaction: [3, \"ab\"]");
    }

    [Theory, Trait("Category", "long")]
    [InlineData(false)]
    [InlineData(true)]
    public async Task The_command_line_of_Redis_prints_the_same(bool throughGateway)
    {
        await servers.SkipWithoutAsync("redis-cli", "--version");
        await CompareAsync(
            ["sh", "redis-cli.sh"],
            throughGateway ? servers.Gateway : servers.Node,
            "errors: 0, replies: 2000\n2000\n3"
        );
    }

    [Fact, Trait("Category", "long")]
    public async Task The_benchmark_of_Redis_runs_its_default_list()
    {
        await servers.SkipWithoutAsync("redis-benchmark", "--version");
        await CompareAsync(["sh", "redis-benchmark.sh"], servers.Node, "\"MSET (10 keys)\"\n1000\n1000\n1\n0");
    }

    [Theory, Trait("Category", "long")]
    [InlineData("", false)]
    [InlineData(",protocol=resp2", false)]
    [InlineData(",protocol=resp3", false)]
    [InlineData("", true)]
    public async Task StackExchange_Redis_returns_the_same(string options, bool throughGateway)
    {
        await servers.SkipWithoutAsync("redis-server", "--version");
        string theirs = await UseStackExchangeAsync($"{servers.Redis}{options}");
        Assert.Contains(
            "transaction: False True 51\nlock: True False\nextend: False True True\nrelease: False True True",
            theirs,
            StringComparison.Ordinal
        );
        Assert.Equal(
            theirs,
            await UseStackExchangeAsync($"{(throughGateway ? servers.Gateway : servers.Node)}{options}")
        );
    }

    private async Task<string> UseStackExchangeAsync(string configuration)
    {
        var lines = new List<string>();
        void Show(string label, params object?[] values) => lines.Add($"{label}: {string.Join(' ', values)}");
        TimeSpan minutes = TimeSpan.FromMinutes(10);

        using var connecting = new StringWriter();
        await using ConnectionMultiplexer connection = await ConnectionMultiplexer.ConnectAsync(
            configuration,
            connecting
        );
        log.WriteLine(connecting.ToString());

        // If a reply of the handshake is missing, the client waits for its timeout and may still connect. It logs
        // the second text if all replies have arrived before it begins to wait.
        Assert.Matches("tasks completed cleanly|All tasks are already complete", connecting.ToString());
        IServer server = connection.GetServers().Single();
        IDatabase db = connection.GetDatabase();
        Show("server", server.Protocol, server.ServerType, server.IsReplica, server.DatabaseCount);

        Show(
            "set",
            await db.StringSetAsync("net:text", "grüße", minutes),
            await db.StringSetAsync("net:text", "other", when: When.NotExists)
        );
        Show("get", string.Join(',', await db.StringGetAsync(["net:text", "net:missing"])));
        Show(
            "count",
            (await Task.WhenAll(Enumerable.Range(0, 50).Select(_ => db.StringIncrementAsync("net:count")))).Sum()
        );
        Show("float", await db.StringIncrementAsync("net:float", 1.5));
        Show(
            "expiry",
            await db.KeyTimeToLiveAsync("net:text") > minutes / 2,
            await db.KeyPersistAsync("net:text"),
            await db.KeyTimeToLiveAsync("net:text")
        );
        Show("short expiry", await db.KeyExpireAsync("net:float", TimeSpan.FromMilliseconds(20)));
        await Eventually.TrueAsync(async () => !await db.KeyExistsAsync("net:float"));

        Task<bool> IncrementIfAsync(int count)
        {
            ITransaction transaction = db.CreateTransaction();
            transaction.AddCondition(Condition.StringEqual("net:count", count));
            transaction.AddCondition(Condition.KeyNotExists("net:missing"));
            _ = transaction.StringIncrementAsync("net:count");
            return transaction.ExecuteAsync();
        }

        Show(
            "transaction",
            await IncrementIfAsync(49),
            await IncrementIfAsync(50),
            await db.StringGetAsync("net:count")
        );
        Show(
            "lock",
            await db.LockTakeAsync("net:lock", "ann", minutes),
            await db.LockTakeAsync("net:lock", "bob", minutes)
        );
        Show(
            "extend",
            await db.LockExtendAsync("net:lock", "bob", 3 * minutes),
            await db.LockExtendAsync("net:lock", "ann", 2 * minutes),
            await db.KeyTimeToLiveAsync("net:lock") > minutes
        );
        Show(
            "release",
            await db.LockReleaseAsync("net:lock", "bob"),
            await db.LockReleaseAsync("net:lock", "ann"),
            await db.LockTakeAsync("net:lock", "bob", minutes)
        );

        RedisKey[] keys = await server.KeysAsync(pattern: "net:*").Distinct().ToArrayAsync();
        Show("scan", string.Join(' ', keys.Select(static key => key.ToString()).Order(StringComparer.Ordinal)));
        Show("deleted", await db.KeyDeleteAsync(keys));
        return string.Join('\n', lines);
    }

    private async Task CompareAspNetAsync(int version, string scenario, string expected)
    {
        await servers.SkipWithoutAsync("redis-server", "--version");
        await CompareAsync([.. RedisSite.Command(version), scenario], servers.Node, expected);
    }

    // Without the expected text, a script that does nothing would pass.
    private async Task CompareAsync(string[] command, IPEndPoint ours, string expected)
    {
        string[] outputs = await Task.WhenAll(RunAsync(servers.Redis), RunAsync(ours));
        log.WriteLine(outputs[1]);
        Assert.Contains(
            expected.Replace("JOBS", $"{Backlog}", StringComparison.Ordinal),
            outputs[0],
            StringComparison.Ordinal
        );
        Assert.Equal(outputs[0], outputs[1]);

        async Task<string> RunAsync(IPEndPoint server)
        {
            // The timeout also stops a program's workers. Without nice, so many workers would starve the nodes.
            string[] limit = ["timeout", "--signal=KILL", $"{ProgramDeadline.TotalSeconds}", "nice", "-n", "19"];
            (int exitCode, string output) = await ChildProcess.RunAsync(
                servers.Scripts,
                ["env", $"DISTSTORE_BACKLOG={Backlog}", .. limit, .. command, $"{server.Address}", $"{server.Port}"],
                ProgramDeadline + Eventually.Timeout
            );
            Assert.True(exitCode == 0, $"against {(server.Equals(ours) ? "the cluster" : "Redis")}:\n{output}");
            return output;
        }
    }

    /// <summary>
    /// A Redis, and three nodes with a gateway. All tests share them, so each program has its own keys.
    /// </summary>
    public sealed class Servers : IAsyncLifetime
    {
        private static readonly TimeSpan InstallDeadline = TimeSpan.FromMinutes(3);

        private readonly TempDirectory _directory = new();
        private RealRedis? _redis;
        private ProcessCluster? _cluster;
        private GatewayProcess? _gateway;

        /// <summary>A copy of the scripts.</summary>
        internal string Scripts => _directory["scripts"];

        /// <summary>The run of npm that installs the packages beside the scripts while the cluster starts.</summary>
        internal Task<(int ExitCode, string Output)> NodePackages { get; private set; } = Task.FromResult((0, ""));

        internal ProcessCluster Cluster => _cluster!;

        internal IPEndPoint Redis { get; private set; } = null!;

        /// <summary>The node that is not a master. It has to forward the commands.</summary>
        internal IPEndPoint Node { get; private set; } = null!;

        internal IPEndPoint Gateway { get; private set; } = null!;

        /// <summary>Runs npm in a copy of the scripts.</summary>
        internal static Task<(int ExitCode, string Output)> InstallNodePackagesAsync(string scripts) =>
            ChildProcess.RunAsync(
                scripts,
                ["npm", "ci", "--prefer-offline", "--ignore-scripts", "--no-audit", "--no-fund"],
                InstallDeadline
            );

        /// <summary>Skips the test if Redis is missing, or if a command fails.</summary>
        internal async Task SkipWithoutAsync(params string[] probe)
        {
            Needs.NothingMissing(RealRedis.Missing);
            Assert.SkipUnless(
                (await ChildProcess.RunAsync(Scripts, probe)).ExitCode == 0,
                $"a program or library is not installed: {string.Join(' ', probe)}"
            );
        }

        /// <inheritdoc/>
        public async ValueTask InitializeAsync()
        {
            if (RealRedis.Missing is not null)
            {
                return;
            }

            await Folder.CopyAsync(Path.Combine(Programs.Root(), "tests/EndToEnd/Redis/Scripts"), Scripts);
            NodePackages = InstallNodePackagesAsync(Scripts);
            _redis = await RealRedis.StartAsync();
            Redis = new IPEndPoint(IPAddress.Loopback, _redis.Port);

            int[] ports = Ports.Free(2, [IPAddress.Any]);
            _cluster = await ProcessCluster.StartAsync(
                new ClusterShape { Nodes = 3, Settings = [$"Redis:Port={ports[0]}"] }
            );
            Gateway = new IPEndPoint(IPAddress.Loopback, ports[1]);
            _gateway = await _cluster.StartGatewayAsync($"Redis:Port={Gateway.Port}");
            await _gateway.Http.PutUntilDoneAsync("first", "1", _cluster.Tails);
            ClusterView view = await _cluster.WaitForTwoMastersAsync(_cluster[1], Eventually.Timeout);
            Node = new IPEndPoint(_cluster.Nodes.Single(node => !view.Masters.Contains(node.Name)).Address, ports[0]);
        }

        /// <inheritdoc/>
        public async ValueTask DisposeAsync()
        {
            _gateway?.Dispose();
            await (_cluster?.DisposeAsync() ?? ValueTask.CompletedTask);
            await NodePackages; // otherwise npm could write into the directory while it is deleted
            _redis?.Dispose();
            _directory.Dispose();
        }
    }
}
