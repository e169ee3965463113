using System.Collections.Concurrent;
using System.Diagnostics;
using System.Globalization;
using System.Net;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Workloads;

/// <summary>
/// An instance of the program <c>RedisApp</c> at each node, and their callers. The instances take turns on one ASP.NET
/// session, and contend for one lock of DistributedLock. Disposing kills the instances.
/// </summary>
internal sealed class RedisSite : IDisposable
{
    private const int LeaseSeconds = 6;
    private const int RetryMilliseconds = 50;

    // A holder keeps the lock until so many attempts of the others were refused. So a lock is often held during a
    // failover.
    private const int RefusalsPerHold = 3;

    private static readonly string[] ExpectedErrors =
    [
        "LOADING",
        "UNKNOWN",
        "RedisConnectionException",
        "RedisTimeoutException",
    ];

    private readonly TempDirectory _directory = new();
    private readonly HttpClient _browser = new(); // sends the one cookie to all ports
    private readonly List<Instance> _instances = [];
    private readonly ConcurrentDictionary<string, int> _errors = new(StringComparer.Ordinal);
    private readonly ConcurrentQueue<(TimeSpan From, TimeSpan To, IPAddress Node)> _holds = new();
    private readonly Stopwatch _clock = Stopwatch.StartNew();
    private Task[] _callers = [];
    private int _refusals;
    private volatile bool _stopping;

    /// <summary>The number of turns with an acknowledged write.</summary>
    public int Turns => _instances.Sum(static instance => instance.Turns);

    /// <summary>
    /// Returns the command that starts the program with a major version of the Redis cache, without its arguments.
    /// </summary>
    public static string[] Command(int version) =>
        ["dotnet", Programs.Built($"tests/EndToEnd/RedisApp/Cache{version}", $"Cache{version}")];

    /// <summary>Starts the instances, with alternating versions, and then their callers.</summary>
    public async Task StartAsync(IEnumerable<IPAddress> nodes, int port)
    {
        // One by one: the first instance creates the key for the cookies.
        foreach (IPAddress node in nodes)
        {
            string[] command = [.. Command(_instances.Count % 2 == 0 ? 8 : 11), "serve", $"{node}", $"{port}"];
            ChildProcess process = ChildProcess.Start(_directory.Path, $"{node}", command);
            _instances.Add(new Instance(node, process));
            await Eventually.TrueAsync(
                () => process.Output.EndsWith("/\n", StringComparison.Ordinal),
                () => process.Tail()
            );
            _instances[^1].Url = process.Output.Trim();
        }

        _callers = [TakeTurnsAsync(), .. _instances.Select(ContendAsync)];
    }

    /// <summary>
    /// Waits for so many more turns at each selected node, and for another hold of the lock. Fails if a caller has
    /// failed.
    /// </summary>
    public async Task WaitForWritesAsync(Predicate<IPAddress> nodes, int writes, ProcessCluster cluster)
    {
        (Instance Instance, int Turns)[] needed =
        [
            .. _instances.Where(one => nodes(one.Node)).Select(one => (one, one.Turns + writes)),
        ];
        int holds = _holds.Count;
        await Eventually.TrueAsync(
            () =>
                _callers.Any(static caller => caller.IsCompleted)
                || (_holds.Count > holds && needed.All(static one => one.Instance.Turns >= one.Turns)),
            () => $"{this}\n{cluster.Tails()}"
        );
        await Task.WhenAll(_callers.Where(static caller => caller.IsCompleted));
    }

    /// <summary>Ends the callers. Fails if two holds of the lock overlap.</summary>
    public async Task StopAndCheckAsync()
    {
        _stopping = true;
        await Task.WhenAll(_callers);
        (TimeSpan From, TimeSpan To, IPAddress Node)[] holds =
        [
            .. _holds.Where(static hold => hold.From < hold.To).OrderBy(static hold => hold.From),
        ];
        foreach (var (first, next) in holds.Zip(holds.Skip(1)))
        {
            Assert.True(first.To <= next.From, $"the lock was held twice: {first} and {next}");
        }
    }

    /// <inheritdoc/>
    public override string ToString() =>
        $"{Turns} turns, {_holds.Count} holds of the lock, {_refusals} refusals; errors: {string.Join(", ", _errors.OrderBy(static error => error.Key))}";

    /// <inheritdoc/>
    public void Dispose()
    {
        _stopping = true;
        _browser.Dispose();
        _instances.ForEach(static instance => instance.Process.Dispose());
        _directory.Dispose();
    }

    // After a failure the next instance goes on, as behind a load balancer. A failed write may take effect later, but
    // only once.
    private async Task TakeTurnsAsync()
    {
        var unknown = new HashSet<int>();
        for (int value = 1, last = 0; !_stopping; value++)
        {
            Instance instance = _instances[value % _instances.Count];
            if (await PostAsync(instance, "swap", value) is not { } text)
            {
                unknown.Add(value);
                continue;
            }

            int seen = int.Parse(text, CultureInfo.InvariantCulture);
            Assert.True(
                seen == last || unknown.Remove(seen),
                $"a write was lost: the session at {instance.Node} has {seen} after {last}"
            );
            last = value;
            instance.Turns++;
        }
    }

    // A hold lasts from the reply until the release begins, or until the lease may have ended.
    private async Task ContendAsync(Instance instance)
    {
        while (!_stopping)
        {
            TimeSpan leaseEnd = _clock.Elapsed + TimeSpan.FromSeconds(LeaseSeconds);
            string? acquired = await PostAsync(instance, "lock", LeaseSeconds);
            if (acquired == "true")
            {
                (TimeSpan from, int refusals) = (_clock.Elapsed, Volatile.Read(ref _refusals) + RefusalsPerHold);
                await Eventually.TrueAsync(() =>
                    Volatile.Read(ref _refusals) >= refusals || _clock.Elapsed > leaseEnd || _stopping
                );
                _holds.Enqueue((from, new[] { _clock.Elapsed, leaseEnd }.Min(), instance.Node));
                await PostAsync(instance, "unlock");
            }
            else if (acquired == "false")
            {
                Interlocked.Increment(ref _refusals);
            }

            await Task.Delay(TimeSpan.FromMilliseconds(RetryMilliseconds), TimeProvider.System); // a lock has no event for its release
        }
    }

    // Returns the body, or null after an expected error.
    private async Task<string?> PostAsync(Instance instance, string action, int? argument = null)
    {
        using HttpResponseMessage response = await _browser.PostAsync($"{instance.Url}{action}/{argument}", null);
        string body = await response.Content.ReadAsStringAsync();
        if (response.IsSuccessStatusCode)
        {
            return body;
        }

        string? kind = ExpectedErrors.FirstOrDefault(error => body.Contains(error, StringComparison.Ordinal));
        Assert.True(kind is not null, $"{action} at {instance.Node}: {response.StatusCode} {body}");
        _errors.AddOrUpdate($"{action} {kind}", 1, static (_, count) => count + 1);
        return null;
    }

    private sealed record Instance(IPAddress Node, ChildProcess Process)
    {
        public string Url { get; set; } = "";

        /// <summary>Only the caller of the session writes it.</summary>
        public int Turns { get; set; }
    }
}
