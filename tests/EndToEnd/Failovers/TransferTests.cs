using System.Globalization;
using Diststore.Client;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Failovers;

/// <summary>
/// Clients move amounts between accounts and increment counters while nodes are killed. Each operation must take effect
/// once, and no read may show half of a transaction. <c>DISTSTORE_TRANSFER_ROUNDS</c> sets more rounds.
/// <c>DISTSTORE_TRANSFER_SEED</c> repeats the victims.
/// </summary>
[Trait("Category", "long")]
public sealed class TransferTests(ITestOutputHelper output)
{
    private const int Accounts = 100;
    private const int Movers = 12;
    private const int Counters = 4;
    private const string Prefix = "bank/";

    private static readonly TimeSpan Recovery = TimeSpan.FromSeconds(60);

    // Longer than any outage in this test, and shorter than the retention of idempotency records.
    private static readonly TimeSpan CallTimeout = TimeSpan.FromMinutes(3);

    // The default of the client. The cluster soon forgets the idempotency keys of such calls.
    private static readonly TimeSpan ShortTimeout = TimeSpan.FromSeconds(30);

    private readonly CancellationTokenSource _stop = new();
    private readonly string[] _counters =
    [
        .. Enumerable.Range(0, Counters).Select(static number => $"counter/{number}"),
    ];
    private readonly long[] _counted = new long[Counters];
    private long _moved;
    private long _replayed;
    private long _sums;

    [Fact]
    public async Task Sums_stand_and_counters_are_exact_whoever_is_killed()
    {
        int rounds = LongRun.Number("DISTSTORE_TRANSFER_ROUNDS", 3);
        int seed = LongRun.Number("DISTSTORE_TRANSFER_SEED", Random.Shared.Next(100_000));
        var random = new Random(seed);
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 3 });
        await cluster[1].Http.PostUntilDoneAsync("first", "1", cluster.Tails);
        using DiststoreClient client = ClientOf(cluster);

        Task watching = WatchAsync(client, out Dictionary<string, string> watched);
        Task[] working =
        [
            .. Enumerable.Range(0, Movers).Select(number => MoveAsync(client, new Random(seed + number))),
            .. Enumerable.Range(0, Counters).Select(number => CountAsync(client, number)),
            CheckSumAsync(client),
        ];
        for (int round = 0; round < rounds; round++)
        {
            await KillAndStartAgainAsync(cluster, random, seed, Task.WhenAll(working));
        }

        await Eventually.TrueAsync(
            async () =>
            {
                await (working.FirstOrDefault(static work => work.IsFaulted) ?? Task.CompletedTask);
                (long moved, long sums) = (Interlocked.Read(ref _moved), Interlocked.Read(ref _sums));
                return moved > 100 && sums > 10 ? null : $"{moved} moves, {sums} sums";
            },
            Recovery,
            cluster.Tails
        );
        await _stop.CancelAsync();
        await Task.WhenAll(working);
        for (int number = 0; number < Counters; number++)
        {
            DiststoreEntry? counter = await client.GetAsync(
                _counters[number],
                new ReadOptions { Consistency = Consistency.Strong }
            );
            Assert.Equal(_counted[number], long.Parse(counter?.GetText() ?? "0", CultureInfo.InvariantCulture));
        }

        Assert.Equal(0, await SumAsync(client));
        Dictionary<string, string> held = [];
        await foreach (DiststoreEntry entry in client.ListEntriesAsync(Prefix))
        {
            held[entry.Key] = entry.GetText();
        }

        // The last changes may still be on their way to the watcher.
        await Eventually.TrueAsync(
            () =>
            {
                lock (watched)
                {
                    string? differs = held
                        .Keys.Union(watched.Keys)
                        .FirstOrDefault(key => held.GetValueOrDefault(key) != watched.GetValueOrDefault(key));
                    return Task.FromResult(differs is null ? null : $"the watcher ends with another {differs}");
                }
            },
            Recovery,
            cluster.Tails
        );
        Assert.False(watching.IsCompleted, "the watch has ended");
        output.WriteLine(
            $"{rounds} rounds, seed {seed}: {_moved} moves and {_counted.Sum()} additions, each done once; {_replayed} were confirmed "
                + $"by a retry; the sum was right in {_sums} strong reads"
        );
    }

    private static DiststoreClient ClientOf(ProcessCluster cluster)
    {
        var options = new DiststoreClientOptions { Timeout = CallTimeout, AttemptTimeout = TimeSpan.FromSeconds(5) };
        foreach (SiloProcess node in cluster.Nodes)
        {
            options.AddAddresses(node.Http.Url);
        }

        return new DiststoreClient(options);
    }

    private static string Account(int number) => $"{Prefix}{number:00}";

    private async Task MoveAsync(DiststoreClient client, Random random)
    {
        while (!_stop.IsCancellationRequested)
        {
            int from = random.Next(Accounts);
            int to = (from + 1 + random.Next(Accounts - 1)) % Accounts;
            long amount = random.Next(1, 100);
            TransactionResult result = await client.TransactAsync(
                new DiststoreTransaction().Increment(Account(from), -amount).Increment(Account(to), amount)
            );
            Assert.Equal(TransactionStatus.Committed, result.Status);
            Interlocked.Increment(ref _moved);
            Interlocked.Add(ref _replayed, result.IsReplayed ? 1 : 0);
        }
    }

    private async Task CountAsync(DiststoreClient client, int number)
    {
        bool isShort = number % 2 == 0;
        var options = new IncrementOptions { Timeout = isShort ? ShortTimeout : CallTimeout };
        while (!_stop.IsCancellationRequested)
        {
            try
            {
                IncrementResult result = await client.IncrementAsync(_counters[number], options: options);
                Assert.Equal(++_counted[number], result.Number);
                Interlocked.Add(ref _replayed, result.IsReplayed ? 1 : 0);
            }
            catch (DiststoreException) when (isShort)
            {
                // The outage was longer than the timeout. The last addition may still be done, so go on with a new
                // counter.
                (_counters[number], _counted[number]) = ($"{_counters[number]}+", 0);
            }
        }
    }

    private async Task CheckSumAsync(DiststoreClient client)
    {
        while (!_stop.IsCancellationRequested)
        {
            Assert.Equal(0, await SumAsync(client));
            Interlocked.Increment(ref _sums);
        }
    }

    private static async Task<long> SumAsync(DiststoreClient client)
    {
        IReadOnlyList<DiststoreEntry?> accounts = await client.GetSnapshotAsync([
            .. Enumerable.Range(0, Accounts).Select(Account),
        ]);
        return accounts.Sum(static account =>
            account is null ? 0 : long.Parse(account.GetText(), CultureInfo.InvariantCulture)
        );
    }

    // Collects the values by key. Ids must ascend, even after a resume.
    private static Task WatchAsync(DiststoreClient client, out Dictionary<string, string> watched)
    {
        Dictionary<string, string> seen = watched = [];
        return RunAsync();

        async Task RunAsync()
        {
            (long Epoch, long Sequence) last = default;
            await foreach (Change change in client.WatchAsync(new WatchOptions { Prefix = Prefix }))
            {
                Assert.StartsWith(Prefix, change.Key, StringComparison.Ordinal);
                (long, long) at = PositionOf(change.Id!);
                Assert.True(at.CompareTo(last) > 0, $"{change.Id} comes after {last}");
                last = at;
                lock (seen)
                {
                    seen[change.Key] = change.Entry!.GetText();
                }
            }
        }
    }

    private static (long Epoch, long Sequence) PositionOf(string id)
    {
        string[] parts = id.Split('.', '~')[0].Split('-');
        return (long.Parse(parts[0], CultureInfo.InvariantCulture), long.Parse(parts[1], CultureInfo.InvariantCulture));
    }

    private async Task KillAndStartAgainAsync(ProcessCluster cluster, Random random, int seed, Task working)
    {
        SiloProcess[] victims = [.. cluster.Nodes.OrderBy(_ => random.Next()).Take(random.Next(4) == 0 ? 2 : 1)];
        Array.ForEach(victims, static victim => victim.Kill());
        await cluster.StartAgainAsync();
        long before = Interlocked.Read(ref _moved);
        await Eventually.TrueAsync(
            async () =>
            {
                if (working.IsFaulted)
                {
                    await working;
                }

                return Interlocked.Read(ref _moved) > before + Movers ? null : $"seed {seed}: nothing is moved";
            },
            Recovery,
            cluster.Tails
        );
        await cluster.WaitForTwoMastersAsync(cluster[1], Recovery);
    }
}
