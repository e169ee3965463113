using System.Net;
using System.Text.RegularExpressions;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.EndToEnd.Tests.Workloads;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Redis;

/// <summary>Runs services that keep their data in Redis, at a node without a role. They use only loopback.</summary>
[Trait("Category", "nightly")]
[Trait("Part", "redis")]
public sealed class RedisServicesTests : IDisposable
{
    private const int RoutedStatus = 418; // the answer of Traefik's service noop@internal
    private const int ScanPageKeys = 1000;

    private readonly TempDirectory _directory = new();
    private readonly int[] _ports = Ports.Free(2, [IPAddress.Any]);

    private int RedisPort => _ports[0];

    private int ServicePort => _ports[1];

    public void Dispose() => _directory.Dispose();

    [Fact]
    public async Task Traefik_sees_new_and_deleted_routes_also_after_a_failover()
    {
        Assert.SkipWhen(Programs.Find("traefik") is null, "traefik is not installed (conda-forge has it)");
        await using ProcessCluster cluster = await StartClusterAsync();
        (SiloProcess primary, SiloProcess node) = await ElectAsync(cluster);
        var server = new IPEndPoint(node.Address, RedisPort);

        // Traefik ignores the deletion of its last key, also with Redis.
        await AddRouteAsync("lasting");
        using ChildProcess traefik = ChildProcess.Start(
            _directory.Path,
            "traefik",
            [
                "traefik",
                "--global.checkNewVersion=false",
                "--global.sendAnonymousUsage=false",
                $"--entryPoints.web.address=127.0.0.1:{ServicePort}",
                $"--providers.redis.endpoints={server}",
            ]
        );
        using var http = new HttpCalls(IPAddress.Loopback, ServicePort);
        await WaitForStatusAsync("lasting", RoutedStatus);
        Assert.Equal(
            "[notify-keyspace-events AKE]",
            await RedisPeers.AskAsync(server, "CONFIG GET notify-keyspace-events")
        );
        await AddAndDeleteRouteAsync("before");

        // Traefik subscribes again, but sets the flags only at its start.
        primary.Kill();
        await cluster.WaitForTwoMastersAsync(node, Eventually.Timeout);
        await AddAndDeleteRouteAsync("after");
        await WaitForStatusAsync("lasting", RoutedStatus);

        // Traefik reads all routes when it subscribes, and may find the new one then. The deletion needs an event.
        async Task AddAndDeleteRouteAsync(string route)
        {
            await Eventually.TrueAsync(async () => await RedisPeers.AskAsync(server, "PUBSUB NUMPAT") == ":1", Tails);
            await AddRouteAsync(route);
            await WaitForStatusAsync(route, RoutedStatus);
            await RedisPeers.AskAsync(server, $"DEL {KeyOf(route)}/rule {KeyOf(route)}/service");
            await WaitForStatusAsync(route, 404);
        }

        Task<string> AddRouteAsync(string route) =>
            RedisPeers.AskAsync(
                server,
                $"MSET {KeyOf(route)}/rule Path(`/{route}`) {KeyOf(route)}/service noop@internal"
            );

        Task WaitForStatusAsync(string route, int status) =>
            Eventually.TrueAsync(
                async () => (await http.FetchAsync($"/{route}")).Status == status,
                Tails,
                $"/{route} does not answer {status}"
            );

        string Tails() => $"{traefik.Tail()}\n{cluster.Tails()}";

        static string KeyOf(string route) => $"traefik/http/routers/{route}";
    }

    [Fact]
    public async Task Rspamd_expires_its_tokens_beyond_the_first_page_of_its_scan()
    {
        Assert.SkipWhen(Programs.Find("rspamd") is null, "rspamd is not installed (Debian: apt-get install rspamd)");
        await using ProcessCluster cluster = await StartClusterAsync();
        (_, SiloProcess node) = await ElectAsync(cluster);
        var server = new IPEndPoint(node.Address, RedisPort);

        // With the setting "expire", learning would set the expiry times, and leave nothing to the script.
        await WithRspamdAsync(server, setting: "", static (_, http) => LearnAsync(http));
        int tokens = (await RedisPeers.AskAsync(server, "KEYS RS_*")).Split(' ').Length;
        Assert.True(tokens > 3 * ScanPageKeys, $"only {tokens} tokens");
        Assert.Matches(@"expires=0\b", await RedisPeers.AskAsync(server, "INFO keyspace"));

        // Each step is a script that scans one page, and stores its cursor for the next step.
        await WithRspamdAsync(server, setting: "expire = 1h;", (rspamd, _) =>
            Eventually.TrueAsync(
                () => Regex.IsMatch(rspamd.Output, $@"expiry cycle in \d+ steps: {tokens} items checked"),
                () => rspamd.Tail()
            )
        );
        await Eventually.TrueAsync(async () =>
            Regex.IsMatch(await RedisPeers.AskAsync(server, "INFO keyspace"), $@"expires={tokens}\b")
        );
    }

    private static async Task<(SiloProcess Primary, SiloProcess WithoutRole)> ElectAsync(ProcessCluster cluster)
    {
        await cluster[1].Http.PutUntilDoneAsync("first", "1", cluster.Tails);
        ClusterView view = await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout);
        return (cluster[view.Primary!], cluster.Nodes.Single(node => !view.Masters.Contains(node.Name)));
    }

    // Rspamd expires a token that is neither clearly spam or ham, nor equally both.
    private static async Task LearnAsync(HttpCalls http)
    {
        string words = string.Join(' ', Enumerable.Range(0, 1000).Select(static i => $"word{i}"));
        string[] targets = ["/learnspam", "/learnspam", "/learnham"];
        foreach (string target in targets)
        {
            using var mail = new StringContent($"Subject: test\n\n{words}\n");
            Answer answer = await http.SendAsync(HttpMethod.Post, target, mail);
            Assert.True(answer.Status == 200, $"{target}: {answer}");
        }
    }

    private Task<ProcessCluster> StartClusterAsync() =>
        ProcessCluster.StartAsync(new ClusterShape { Nodes = 3, Settings = [$"Redis:Port={RedisPort}"] });

    private async Task WithRspamdAsync(IPEndPoint server, string setting, Func<ChildProcess, HttpCalls, Task> use)
    {
        // Rspamd would compile its own list of top-level domains for many seconds.
        await File.WriteAllTextAsync(_directory["domains"], "com\n");
        await File.WriteAllTextAsync(_directory["rspamd.conf"], RspamdConfiguration(server, setting));
        using ChildProcess rspamd = ChildProcess.Start(
            _directory.Path,
            "rspamd",
            [
                "rspamd",
                "--no-fork",
                "--insecure", // allows root
                "--config=rspamd.conf",
                $"--var=DBDIR={_directory.Path}",
                $"--var=RUNDIR={_directory.Path}",
                $"--var=LOCAL_CONFDIR={_directory.Path}",
            ]
        );
        try
        {
            using var http = new HttpCalls(IPAddress.Loopback, ServicePort);
            await Eventually.TrueAsync(async () => (await http.FetchAsync("/ping")).Status == 200, () => rspamd.Tail());
            await use(rspamd, http);
        }
        finally
        {
            // SIGKILL would leave its workers running.
            if (!rspamd.HasExited)
            {
                rspamd.Terminate();
                await rspamd.WaitForExitAsync(Eventually.Timeout);
            }
        }
    }

    // The timeouts leave room for a loaded machine. Without its cache, Rspamd learns the same mail again.
    private string RspamdConfiguration(IPEndPoint server, string setting) =>
        $$"""
            options {
              tempdir = "{{_directory.Path}}";
              hs_cache_dir = "{{_directory.Path}}";
              url_tld = "{{_directory["domains"]}}";
              disable_monitoring = true;
              task_timeout = 60s;
              explicit_modules = ["bayes_expiry"];
              dns { nameserver = ["127.0.0.1"]; }
            }
            logging { type = "console"; level = "info"; }
            actions { reject = 15; }
            modules { path = "$PLUGINSDIR/bayes_expiry.lua"; }
            worker "controller" { bind_socket = "127.0.0.1:{{ServicePort}}"; secure_ip = "127.0.0.1"; }
            bayes_expiry { interval = 1; }
            classifier "bayes" {
              backend = "redis";
              servers = "{{server}}";
              timeout = 30s;
              new_schema = true;
              cache = null;
              tokenizer { name = "osb"; }
              statfile { symbol = "BAYES_HAM"; spam = false; }
              statfile { symbol = "BAYES_SPAM"; spam = true; }
              {{setting}}
            }

            """;
}
