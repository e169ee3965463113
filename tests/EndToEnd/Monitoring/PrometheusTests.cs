using System.Diagnostics;
using System.Text.RegularExpressions;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Monitoring;

/// <summary>
/// The files in <c>observability</c> with a real Prometheus, which watches three nodes and a gateway. The test replaces
/// only addresses and times.
/// </summary>
[Trait("Category", "nightly")]
public sealed partial class PrometheusTests(ITestOutputHelper output) : IDisposable
{
    private const string WritesRefused = "DiststoreWritesRefused";
    private const string NodeDown = "DiststoreNodeDown";
    private const string MastersNotInSync = "DiststoreMastersNotInSync";
    private const string RegistryUnreachable = "DiststoreRegistryUnreachable";

    // The only voter is no node here; alerts.test.yaml has a case.
    private const string VoterMissing = "DiststoreVoterMissing";
    private const string EpochsDiffer = "DiststoreEpochsDiffer";

    // Needs a master that is away, and no node that can be the witness; alerts.test.yaml has a case.
    private const string WritesOnOneDisk = "DiststoreWritesOnOneDisk";

    // These need a slow machine; alerts.test.yaml has cases.
    private const string MasterLimps = "DiststoreMasterLimps";
    private const string LacksProcessorTime = "DiststoreLacksProcessorTime";

    // Needs a disk that changes data; alerts.test.yaml has a case.
    private const string StoreDiffers = "DiststoreStoreDiffers";
    private const string BackupTooOld = "DiststoreBackupTooOld";
    private const string QuotaNearlyUsed = "DiststoreQuotaNearlyUsed";
    private const string DiskNearlyFull = "DiststoreDiskNearlyFull";
    private const string CertificateExpires = "DiststoreCertificateExpires";
    private const string CertificateNotUsed = "DiststoreCertificateNotUsed";

    private const int DiskBytes = 512 << 20; // a tenth of it is more than the reserve of a small store
    private const int ValueBytes = 1 << 20;
    private const int QuotaBytes = 15 * ValueBytes;

    // These need minutes of Redis traffic; alerts.test.yaml has cases.
    private static readonly string[] RedisAlerts = ["DiststoreRedisErrors", "DiststoreRedisSlow", "DiststoreQueueLong"];

    private readonly TempDirectory _directory = new();
    private readonly TrialAuthority _authority = TrialAuthority.Create(
        "a CA for tests",
        DateTimeOffset.UtcNow.AddDays(-1),
        DateTimeOffset.UtcNow.AddYears(1)
    );
    private readonly HashSet<string> _fired = new(StringComparer.Ordinal);
    private readonly Stopwatch _clock = Stopwatch.StartNew();

    private string RulesFile => Path.Combine(_directory.Path, "alerts.yaml");

    private string CertificateFile => Path.Combine(_directory.Path, "certificate.pem");

    /// <inheritdoc/>
    public void Dispose()
    {
        _authority.Dispose();
        _directory.Dispose();
    }

    [Theory]
    [InlineData("check", "alerts.yaml")]
    [InlineData("test", "alerts.test.yaml")]
    public async Task The_rules_pass_the_checks_of_promtool(string command, string file)
    {
        Needs.NothingMissing(PrometheusServer.Missing);
        string path = Path.Combine(MonitoringFiles.Folder, "prometheus", file);
        using ChildProcess process = ChildProcess.Start(
            _directory.Path,
            "promtool",
            ["promtool", command, "rules", path]
        );
        Assert.True(await process.WaitForExitAsync(Eventually.Timeout) == 0, process.Output);
    }

    [Fact]
    public async Task Every_alert_fires_and_resolves_and_every_query_of_the_dashboard_returns_data()
    {
        Needs.NothingMissing(NetworkNamespace.Missing);
        Needs.NothingMissing(PrometheusServer.Missing);
        using SmallDisk disk = SmallDisk.Mount($"{DiskBytes}");
        using Lan lan = Lan.Create(4); // the fourth machine is for the gateway and Prometheus
        NetworkNamespace monitor = lan.Machines[3];
        IssueCertificate(days: 300);
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(
            new ClusterShape
            {
                Nodes = 3,
                HasSeparateVoter = true,
                Lan = lan,
                Settings =
                [
                    $"Data:MaxBytes={QuotaBytes}",
                    $"Https:CertificateFile={CertificateFile}",
                    $"Https:KeyFile={CertificateFile}",
                ],
                Prepare = data =>
                {
                    Directory.CreateDirectory(data);
                    Directory.CreateSymbolicLink(Path.Combine(data, "node-03"), disk.Path);
                },
            }
        );
        using GatewayProcess gateway = await cluster.StartGatewayAsync(monitor, "Redis:Port=6379");
        MonitoringFiles.CopyTo(_directory.Path, cluster);
        DateTimeOffset start = DateTimeOffset.UtcNow;
        using PrometheusServer prometheus = await PrometheusServer.StartAsync(monitor, _directory.Path);
        HttpCalls[] servers = [gateway.Http, .. cluster.Nodes.Select(static node => node.Http)];
        await UseAsync(servers, cluster);
        await RestartAsync(cluster, prometheus, start);
        await UseAsync(servers, cluster);
        MonitoringFiles.ShortenWaitingTimes(_directory.Path);
        await prometheus.ReloadAsync();

        await ExpectAsync("no backup", BackupTooOld);
        Assert.Equal(204, (await gateway.Http.SendAsync(HttpMethod.Post, "/v1/cluster/backup/stored")).Status);
        await ExpectAsync("a backup");

        string ballast = Path.Combine(disk.Path, "ballast");
        foreach (int number in Enumerable.Range(1, 14))
        {
            await gateway.Http.PutUntilDoneAsync($"large {number}", new string('x', ValueBytes), cluster.Tails);
        }

        await File.WriteAllBytesAsync(ballast, new byte[new DriveInfo(disk.Path).AvailableFreeSpace * 9 / 10]);
        IssueCertificate(days: 10);
        await ExpectAsync(
            "little space, and certificates that end soon",
            QuotaNearlyUsed,
            DiskNearlyFull,
            CertificateExpires
        );
        File.Delete(ballast);
        foreach (int number in Enumerable.Range(1, 3))
        {
            await gateway.Http.PutUntilDoneAsync($"large {number}", null, cluster.Tails);
        }

        await File.WriteAllTextAsync(CertificateFile, "broken");
        await ExpectAsync("space, and certificates that cannot be used", CertificateExpires, CertificateNotUsed);
        IssueCertificate(days: 300);
        await ExpectAsync("new certificates");

        ClusterView view = await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout);
        cluster.Voter.Stop();
        await ExpectAsync("the voter is down", RegistryUnreachable);
        cluster[view.Primary!].Kill();
        await ExpectAsync("the primary was killed, and cannot be replaced", NodeDown, MastersNotInSync, WritesRefused);
        await Eventually.TrueAsync(
            async () =>
                await gateway.Http.PutAsync("key", "2") is { Status: not 503 } answer ? $"a write: {answer}" : null,
            Eventually.Timeout,
            cluster.Tails
        );

        // The third node becomes a learner. The slow link makes its sync last long enough for Prometheus to see it.
        cluster[view.Secondary!].Network!.Slow(megabits: 20);
        await cluster.Voter.RunAsync();
        await cluster.StartAgainAsync();
        await ExpectAsync("the voter and the node are back");

        await CutOffSecondaryAsync(lan, cluster);
        await ExpectAsync("the secondary is cut off", EpochsDiffer, RegistryUnreachable, WritesRefused);
        lan.Heal();
        await ExpectAsync("the secondary is back");

        _fired.UnionWith([
            VoterMissing,
            WritesOnOneDisk,
            MasterLimps,
            LacksProcessorTime,
            StoreDiffers,
            .. RedisAlerts,
        ]);
        Assert.Equal(
            AlertName()
                .Matches(await File.ReadAllTextAsync(RulesFile))
                .Select(static match => match.Groups[1].Value)
                .Order(),
            _fired.Order()
        );
        const string AddJob = "redis.call('RPUSH', 'mail', 'job') redis.call('XADD', 'events', '*', 'a', 'b')";
        string[] createGroup = ["redis-cli", "XGROUP", "CREATE", "events", "g", "0", "MKSTREAM"];
        await ChildProcess.RunAsync(_directory.Path, monitor.Wrap(createGroup));
        using ChildProcess producer = StartAt(monitor, "redis-cli", "-r", "-1", "-i", "0.05", "EVAL", AddJob, "0");
        await CheckDashboardAsync(prometheus, start, () =>
            ChildProcess.RunAsync(_directory.Path, monitor.Wrap(["redis-cli", "GET", "mail"]))
        );

        // Waits until these alerts fire, or until none does.
        async Task ExpectAsync(string situation, params string[] alerts)
        {
            await Eventually.TrueAsync(
                async () =>
                {
                    string[] firing = await prometheus.FiringAsync();
                    bool isExpected = alerts.Length == 0 ? firing.Length == 0 : !alerts.Except(firing).Any();
                    return isExpected
                        ? null
                        : $"{situation}: expected [{string.Join(' ', alerts)}], and these fire: [{string.Join(' ', firing)}]";
                },
                Eventually.Timeout,
                cluster.Tails
            );
            _fired.UnionWith(alerts);
            output.WriteLine($"{_clock.Elapsed.TotalSeconds:0.0} s: {situation}: {string.Join(' ', alerts)}");
        }
    }

    // Makes the requests that the dashboard counts.
    private static async Task UseAsync(HttpCalls[] servers, ProcessCluster cluster)
    {
        foreach (HttpCalls server in servers)
        {
            await server.PutUntilDoneAsync("key", "1", cluster.Tails);
            await server.GetAsync("key");
            await server.GetAsync("missing");
        }
    }

    // Prometheus still reaches the secondary.
    private static async Task CutOffSecondaryAsync(Lan lan, ProcessCluster cluster)
    {
        SiloProcess secondary = cluster[
            (await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout)).Secondary!
        ];
        foreach (
            NetworkNamespace other in cluster
                .Nodes.Where(node => node != secondary)
                .Select(static node => node.Network!)
                .Append(lan.Server)
        )
        {
            Lan.Cut(secondary.Network!, other);
        }
    }

    // With the rules as they are shipped.
    private async Task RestartAsync(ProcessCluster cluster, PrometheusServer prometheus, DateTimeOffset start)
    {
        SiloProcess primary = cluster[(await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout)).Primary!];
        primary.Process.Terminate();
        Assert.Equal(0, await primary.Process.WaitForExitAsync(Eventually.Timeout));
        await Eventually.TrueAsync(
            async () =>
                await prometheus.CountAsync($$"""ALERTS{alertname="{{NodeDown}}"}""", start, DateTimeOffset.UtcNow) > 0
                    ? null
                    : "Prometheus has not seen the restart",
            Eventually.Timeout
        );
        await cluster.StartAgainAsync();
        await cluster.WaitForTwoMastersAsync(primary, Eventually.Timeout);
        Assert.Equal(0, await prometheus.CountAsync("""ALERTS{alertstate="firing"}""", start, DateTimeOffset.UtcNow));
        output.WriteLine($"{_clock.Elapsed.TotalSeconds:0.0} s: the restart of a master raised no alert");
    }

    private void IssueCertificate(int days)
    {
        IssuedCertificate issued = _authority.Issue(
            "node",
            ["localhost"],
            DateTimeOffset.UtcNow.AddDays(-1),
            DateTimeOffset.UtcNow.AddDays(days)
        );
        File.WriteAllText(CertificateFile, issued.Certificate + "\n" + issued.Key);
        if (!OperatingSystem.IsWindows())
        {
            File.SetUnixFileMode(CertificateFile, UnixFileMode.UserRead | UnixFileMode.UserWrite);
        }
    }

    private ChildProcess StartAt(NetworkNamespace machine, params string[] command) =>
        ChildProcess.Start(_directory.Path, command[0], machine.Wrap(command));

    private static async Task CheckDashboardAsync(
        PrometheusServer prometheus,
        DateTimeOffset start,
        Func<Task> causeError
    )
    {
        List<string> silent = [.. MonitoringFiles.AllQueries()];
        Assert.NotEmpty(silent);
        await Eventually.TrueAsync(
            async () =>
            {
                await causeError();
                foreach (string query in silent.ToArray())
                {
                    if (await prometheus.CountAsync(query, start, DateTimeOffset.UtcNow) > 0)
                    {
                        silent.Remove(query);
                    }
                }

                return silent.Count == 0 ? null : "no data:\n" + string.Join('\n', silent);
            },
            Eventually.Timeout
        );
    }

    [GeneratedRegex(@"- alert: (\w+)")]
    private static partial Regex AlertName();
}
