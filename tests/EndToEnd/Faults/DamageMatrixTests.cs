using System.Diagnostics;
using System.Text.Json;
using System.Text.RegularExpressions;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.EndToEnd.Tests.Workloads;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Faults;

/// <summary>
/// Damages each kind of file in the data folder of one master or both, while the nodes are stopped or run, then
/// restarts them and forces a failover. <c>DISTSTORE_DAMAGE</c> selects other cases than the usual ones: those whose
/// name matches this regular expression, so all for a dot.
/// </summary>
[Trait("Category", "nightly")]
[Trait("Part", "faults")]
public sealed class DamageMatrixTests(DamageMatrixTests.Rig rig, ITestOutputHelper output)
    : IClassFixture<DamageMatrixTests.Rig>
{
    private const int Small = 300;
    private const int Long = 20;
    private const int FillAttempts = 4;

    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(90);

    // A repair may find more when the other master has started. Until then it reports what is missing.
    private static readonly TimeSpan Settled = TimeSpan.FromSeconds(10);

    // One case for each way in which a store can be found damaged.
    private static readonly string[] Usual =
    [
        "newest log, cut, one master, stopped",
        "table of entries, flipped, both masters, stopped",
        "table of values, deleted, one master, running",
        "MANIFEST, flipped, both masters, stopped",
    ];

    public static TheoryData<string> Chosen =>
        Environment.GetEnvironmentVariable("DISTSTORE_DAMAGE") is { Length: > 0 } pattern
            ? [.. Case.All.Select(static one => one.Name).Where(name => Regex.IsMatch(name, pattern))]
            : [.. Usual];

    [Theory]
    [MemberData(nameof(Chosen))]
    public async Task No_damage_shows_a_wrong_value_or_loses_what_a_disk_still_has(string name) =>
        output.WriteLine($"{name}: {await rig.RunAsync(Case.All.Single(one => one.Name == name))}");

    /// <summary>One case of the matrix.</summary>
    internal sealed record Case(StoreFile File, FileDamage Damage, bool IsOnBoth, bool IsRunning)
    {
        public static IEnumerable<Case> All { get; } =
            from file in StoreFile.All
            from damage in Enum.GetValues<FileDamage>()
            from isOnBoth in new[] { false, true }
            from isRunning in new[] { false, true }
            select new Case(file, damage, isOnBoth, isRunning);

        /// <summary>Whether both disks lose the same rows.</summary>
        public bool CanLose { get; } = IsOnBoth && Damage != FileDamage.Flipped;

        public string Name { get; } =
            $"{File.Name}, {Damage.ToString().ToLowerInvariant()}, {(IsOnBoth ? "both masters" : "one master")}, {(IsRunning ? "running" : "stopped")}";
    }

    /// <summary>A cluster of three nodes whose folders can be set back to the same state.</summary>
    public sealed class Rig : IAsyncLifetime
    {
        private readonly TempDirectory _saved = new();
        private readonly KnownKeys _savedKeys = new();
        private ProcessCluster _cluster = null!;
        private string[] _masters = [];

        public async ValueTask InitializeAsync()
        {
            _cluster = await ProcessCluster.StartAsync(
                new ClusterShape { Nodes = 3, Settings = [HttpCalls.ShortWait] }
            );
            await FillAsync();
        }

        internal async Task<string> RunAsync(Case one)
        {
            KnownKeys keys = await ResetAsync();
            SiloProcess[] damaged = [.. _masters.Take(one.IsOnBoth ? 2 : 1).Select(name => _cluster[name])];
            if (one.IsRunning)
            {
                Start();
                await keys.WaitUntilCompleteAsync(_cluster, Deadline);
                if (one.File == StoreFile.OlderLog)
                {
                    await BeginLogsAsync();
                }
            }

            int[] logged = [.. damaged.Select(static node => node.Process.Output.Length)];
            var logBlocks = new List<long?>();
            for (int i = 0; i < damaged.Length; i++)
            {
                string? file = one.File.Find(_cluster.DataOf(damaged[i]));
                Assert.SkipWhen(file is null, "RocksDB has no such file now");
                double place = (i + 1) / 3.0;
                logBlocks.Add(StoreFile.LogBlockAt(file, place));
                StoreFile.Harm(file, one.Damage, place);
            }

            if (one.IsRunning)
            {
                await keys.WriteAsync(_cluster[3].Http, KnownKeys.Numbered("small", 0, 20), one.Name, _cluster.Tails);
                await keys.WaitUntilCompleteAsync(_cluster, Deadline);
                Parallel.ForEach(damaged, static node => node.Kill());
            }

            Start();

            // RocksDB skips the rest of a damaged block of its log, so both masters can lose the same writes.
            bool isSameLogBlock = logBlocks is [{ } first, { } second] && first == second;
            int lost = await RecoverAsync(one.CanLose || isSameLogBlock, damaged, keys);
            string outcome = string.Join(
                "; ",
                damaged
                    .Zip(logged)
                    .Select(static pair => OutcomeOf(pair.First.Process.Output[pair.Second..]))
                    .Distinct()
            );
            await _cluster.FailOverToAsync(damaged[0], Deadline);
            await Eventually.TrueAsync(
                async () => await keys.CheckAsync(_cluster) ? null : "not every node answers",
                Deadline,
                _cluster.Tails
            );
            return lost == 0 ? outcome : $"{outcome}; {lost} keys that neither disk has are reported";
        }

        public async ValueTask DisposeAsync()
        {
            await (_cluster?.DisposeAsync() ?? ValueTask.CompletedTask);
            _saved.Dispose();
        }

        private static string OutcomeOf(string output)
        {
            if (output.Contains(" is repaired", StringComparison.Ordinal))
            {
                return "repaired";
            }

            return output.Contains("quarantines its damaged store", StringComparison.Ordinal)
                ? "found, synced again"
                : "no effect";
        }

        private void Start() =>
            Array.ForEach([.. _cluster.Nodes.Where(static node => !node.IsRunning)], static node => node.Start());

        // Each family gets a table. Three logs follow it, and each has overwritten and deleted other keys.
        private async Task FillAsync()
        {
            await _savedKeys.WriteAsync(
                _cluster[1].Http,
                KnownKeys.Numbered("small", 0, Small),
                "first ",
                _cluster.Tails,
                length: 200
            );
            await _savedKeys.WriteAsync(
                _cluster[1].Http,
                KnownKeys.Numbered("long", 0, Long),
                "first ",
                _cluster.Tails,
                length: 5000
            );
            await _savedKeys.WriteAsync(
                _cluster[1].Http,
                KnownKeys.Numbered("small", Small - 5, 5),
                null,
                _cluster.Tails
            );
            await HttpCalls.UntilKnownAsync(() =>
                _cluster[1].Http.SendAsync(HttpMethod.Put, "/v1/kv/expires?ttl=86400", new StringContent("1"))
            );
            await _cluster.WaitForTwoMastersAsync(_cluster[1], Deadline);

            // A master that starts slowly is replaced, and its successor has no tables yet.
            int attempts = 0;
            do
            {
                Assert.True(attempts++ < FillAttempts, $"a master has no tables\n{_cluster.Tails()}");
                await WriteTablesAndLogsAsync();
            } while (_masters.Any(name => StoreFile.EntriesTable.Find(_cluster.DataOf(_cluster[name])) is null));

            Parallel.ForEach(_cluster.Nodes, static node => node.Kill());
            foreach (SiloProcess node in _cluster.Nodes)
            {
                await Folder.CopyAsync(_cluster.DataOf(node), Path.Combine(_saved.Path, node.Name));
            }
        }

        private async Task WriteTablesAndLogsAsync()
        {
            Parallel.ForEach(_cluster.Nodes, static node => node.Kill());
            Start(); // writes tables
            for (int log = 0; log < 3; log++)
            {
                await _savedKeys.WriteAsync(
                    _cluster[1].Http,
                    KnownKeys.Numbered("small", log * 60, 30),
                    $"log {log} ",
                    _cluster.Tails,
                    length: 200
                );
                await _savedKeys.WriteAsync(
                    _cluster[1].Http,
                    KnownKeys.Numbered("small", log * 60 + 30, 15),
                    null,
                    _cluster.Tails
                );
                await _savedKeys.WriteAsync(
                    _cluster[1].Http,
                    KnownKeys.Numbered("long", log * 5, 3),
                    $"log {log} ",
                    _cluster.Tails,
                    length: 5000
                );
                await _savedKeys.WaitUntilCompleteAsync(_cluster, Deadline);
                _masters =
                [
                    .. (await _cluster.WaitForTwoMastersAsync(_cluster[1], Deadline)).Masters.Order(
                        StringComparer.Ordinal
                    ),
                ];
                if (log < 2)
                {
                    await BeginLogsAsync();
                }
            }
        }

        private Task BeginLogsAsync() =>
            Task.WhenAll(_masters.Select(name => StoreFile.BeginLogAsync(_cluster, _cluster[name])));

        // Waits until all data is there. If some of it is readable on neither disk, the cluster must say so, and an
        // operator accepts the loss.
        private async Task<int> RecoverAsync(bool canLose, SiloProcess[] damaged, KnownKeys keys)
        {
            string? loss = null;
            var reported = new Stopwatch();
            await Eventually.TrueAsync(
                async () =>
                {
                    string? problem = await keys.FindProblemAsync(_cluster);
                    loss = problem is null ? null : await FindLossAsync();
                    if (loss is null)
                    {
                        reported.Reset();
                        return problem;
                    }

                    reported.Start();
                    return reported.Elapsed > Settled ? null : problem;
                },
                Deadline,
                _cluster.Tails
            );
            if (loss is null)
            {
                return 0;
            }

            Assert.True(canLose, loss);
            (int code, string output) = await ChildProcess.RunAsync(
                _saved.Path,
                [
                    .. Programs.Cli,
                    "force-election",
                    damaged[0].Name,
                    "--accept-data-loss",
                    "--url",
                    _cluster[3].Http.Url,
                ]
            );
            Assert.True(code == 0, $"{loss}\n{output}\n{_cluster.Tails()}");
            await _cluster.WaitForTwoMastersAsync(_cluster[3], Deadline);
            int lost = await keys.AcceptAsync(damaged[0].Http, _cluster.Tails);
            await keys.WaitUntilCompleteAsync(_cluster, Deadline);
            return lost;
        }

        private async Task<string?> FindLossAsync()
        {
            using JsonDocument status = JsonDocument.Parse((await _cluster[3].Http.FetchAsync("/v1/cluster")).Body);
            return
                status.RootElement.TryGetProperty("writesRefused", out JsonElement refused)
                && refused.ValueKind == JsonValueKind.String
                ? status
                    .RootElement.GetProperty("warnings")
                    .EnumerateArray()
                    .Select(static warning => warning.GetString()!)
                    .FirstOrDefault(static warning => warning.Contains("accept the loss", StringComparison.Ordinal))
                : null;
        }

        private async Task<KnownKeys> ResetAsync()
        {
            Parallel.ForEach(_cluster.Nodes, static node => node.Kill());
            foreach (SiloProcess node in _cluster.Nodes)
            {
                Directory.Delete(_cluster.DataOf(node), recursive: true);
                await Folder.CopyAsync(Path.Combine(_saved.Path, node.Name), _cluster.DataOf(node));
            }

            return new KnownKeys(_savedKeys);
        }
    }
}
