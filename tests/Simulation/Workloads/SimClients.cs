using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;
using Diststore.Simulation.Harness;
using Diststore.Tests.Common;

namespace Diststore.Simulation.Workloads;

/// <summary>
/// Clients that write, delete, compare-and-set and read with every consistency option. They use a few keys at a time
/// and new keys every few seconds. The history of each key therefore stays short enough to check.
/// </summary>
internal sealed class SimClients(
    Pump pump,
    IReadOnlyList<SimNode> nodes,
    AppliedLog applied,
    History history,
    SimViewLog viewLog
)
{
    /// <summary>The longest time to live that a client sets.</summary>
    public static readonly TimeSpan MaxTimeToLive = TimeSpan.FromSeconds(4);

    /// <summary>Matches the keys that are written with a time to live.</summary>
    public static readonly ChangeFilter ExpiringKeys = ChangeFilter.OfPrefix(ExpiringPrefix);

    /// <summary>Matches the keys without a time to live, except those of <see cref="SimBank"/>.</summary>
    public static readonly ChangeFilter LastingKeys = ChangeFilter.OfPrefix("key-");

    private const string ExpiringPrefix = "ttl";
    private const int ActiveKeys = 5;
    private const int MaxPauseMilliseconds = 60;
    private const double ExpiringShare = 0.06; // of the requests use keys with a time to live
    private static readonly TimeSpan KeyLifetime = TimeSpan.FromSeconds(5);

    // A request to a killed node never completes. Reads time out sooner, so that the client soon tries another node.
    private static readonly TimeSpan WriteTimeout = TimeSpan.FromSeconds(8);
    private static readonly TimeSpan ReadTimeout = TimeSpan.FromSeconds(1);

    private readonly Dictionary<(string Key, Era Era), LogPosition> _expired = [];
    private static readonly ReadOptions Tighter = new(MaxAge: TimeSpan.FromMilliseconds(200));
    private static readonly ReadOptions Looser = new(MaxStale: TimeSpan.FromSeconds(2));

    private readonly SimScheduler _burstScheduler = new(pump, "client-burst", 199);
    private readonly Queue<string> _recentKeys = new();
    private int _values;

    public bool IsStopped { get; set; }

    /// <summary>Called for each acknowledged write.</summary>
    public Action? WriteAcknowledged { get; set; }

    /// <summary>Called with the version of each acknowledged write.</summary>
    public required Action<LogPosition> CheckAcknowledged { get; init; }

    public int AcknowledgedWrites { get; private set; }

    public int UnknownWrites { get; private set; }

    public int StrongReads { get; private set; }

    public int AbsenceHits { get; private set; }

    /// <summary>The listings that a node without the data, or the gateway, has answered from its local cache.</summary>
    public int ListingHits { get; private set; }

    public int Swaps { get; private set; }

    public long LastAcknowledgedAt { get; private set; }

    public IReadOnlyCollection<string> Keys => history.Writes.Keys;

    public void Start(int number)
    {
        var scheduler = new SimScheduler(pump, $"client-{number}", 100 + number);
        var clock = new SimClock(pump, scheduler, 1, TimeSpan.Zero);
        scheduler.Post(async () =>
        {
            while (!IsStopped)
            {
                await Task.Delay(TimeSpan.FromMilliseconds(pump.Random.Next(1, MaxPauseMilliseconds)), clock);
                if (nodes.Where(static node => node.IsResponsive).ToList() is { Count: > 0 } candidates)
                {
                    await RequestAsync(pump.Pick(candidates), clock);
                }
            }
        });
    }

    /// <summary>Starts a client that mostly reads, through a gateway.</summary>
    public void StartAt(SimGateway gateway, int number)
    {
        var scheduler = new SimScheduler(pump, $"client-{number}", 100 + number);
        var clock = new SimClock(pump, scheduler, 1, TimeSpan.Zero);
        scheduler.Post(async () =>
        {
            while (!IsStopped)
            {
                await Task.Delay(TimeSpan.FromMilliseconds(pump.Random.Next(1, MaxPauseMilliseconds)), clock);
                long phase = pump.Now / KeyLifetime.Ticks;
                bool expires = pump.Random.NextDouble() < ExpiringShare;
                string key = expires
                    ? $"{ExpiringPrefix}-{phase}-{pump.Random.Next(2)}"
                    : $"key-{phase}-{pump.Random.Next(ActiveKeys)}";
                ReadOptions options = pump.Pick([
                    new ReadOptions(),
                    new ReadOptions(),
                    Tighter,
                    Looser,
                    new ReadOptions(OnlyIfCached: true),
                ]);
                await (
                    pump.Random.NextDouble() < 0.15
                        ? PutAtAsync(gateway, key, clock)
                        : ReadAsync(gateway.Name, () => gateway.GetAsync(key, options), key, options, clock)
                );
            }
        });
    }

    /// <summary>Starts a client at each node and at the gateway. Each listed key must satisfy the rules of a read.</summary>
    public void StartListing(SimGateway gateway)
    {
        foreach (SimNode? node in nodes.Append(null))
        {
            var scheduler = new SimScheduler(pump, $"client-listing-{node?.Name}", 197);
            var clock = new SimClock(pump, scheduler, 1, TimeSpan.Zero);
            scheduler.Post(async () =>
            {
                while (!IsStopped)
                {
                    await Task.Delay(TimeSpan.FromMilliseconds(pump.Random.Next(1, MaxPauseMilliseconds)), clock);
                    if (node is not { IsResponsive: false })
                    {
                        await ListAsync(node, gateway, clock);
                    }
                }
            });
        }
    }

    /// <summary>
    /// Starts a client that creates keys while all nodes read them. It writes each key only once, because a further
    /// write would remove a stale absence before it shows.
    /// </summary>
    public void StartCreatingKeys()
    {
        var scheduler = new SimScheduler(pump, "client-creating", 198);
        var clock = new SimClock(pump, scheduler, 1, TimeSpan.Zero);
        scheduler.Post(async () =>
        {
            for (int number = 0; !IsStopped; number++)
            {
                string key = $"flag-{number}";
                SimNode writer = pump.Pick(nodes);
                ScheduleRequest(milliseconds: 0, writer, time => PutAsync(writer, key, time));
                foreach (SimNode node in nodes)
                {
                    Task ReadKeyAsync(TimeProvider time) => ReadAsync(node, key, new ReadOptions(), time);
                    ScheduleRequest(milliseconds: 0, node, ReadKeyAsync);
                    ScheduleRequest(1.5 * SimCluster.MaxStaleness.TotalMilliseconds, node, ReadKeyAsync);
                }

                await Task.Delay(TimeSpan.FromMilliseconds(200), clock);
            }
        });
    }

    /// <summary>Reads the last written key from a new primary at once.</summary>
    public void OnView(MasterView view)
    {
        SimNode primary = nodes.Single(node => node.Name == view.Primary.Name);
        foreach (double milliseconds in new[] { 1, 3, 8, 20 })
        {
            ScheduleRequest(milliseconds * (0.5 + pump.Random.NextDouble()), primary, clock =>
                ReadStronglyAsync(primary, _recentKeys.Last(), clock)
            );
        }
    }

    /// <summary>Reads from an isolated node repeatedly, for longer than the staleness bound.</summary>
    public void ReadRepeatedly(SimNode node)
    {
        for (int milliseconds = 1; milliseconds < 1500; milliseconds += 7)
        {
            ScheduleRequest(milliseconds, node, clock =>
                ReadAsync(node, pump.Pick([.. _recentKeys]), new ReadOptions(OnlyIfCached: true), clock)
            );
        }
    }

    private void ScheduleRequest(double milliseconds, SimNode node, Func<TimeProvider, Task> request) =>
        pump.Schedule(TimeSpan.FromMilliseconds(milliseconds), () =>
            _burstScheduler.Post(() =>
                !IsStopped && node.IsResponsive && _recentKeys.Count > 0
                    ? request(new SimClock(pump, _burstScheduler, 1, TimeSpan.Zero))
                    : Task.CompletedTask
            )
        );

    private Task RequestAsync(SimNode node, TimeProvider clock)
    {
        long phase = pump.Now / KeyLifetime.Ticks;
        if (pump.Random.NextDouble() < ExpiringShare)
        {
            return ExpiringAsync(node, $"{ExpiringPrefix}-{phase}-{pump.Random.Next(2)}", clock);
        }

        string key = $"key-{phase}-{pump.Random.Next(ActiveKeys)}";
        double x = pump.Random.NextDouble();
        return x switch
        {
            < 0.28 => PutAsync(node, key, clock),
            < 0.38 => DeleteAsync(node, key, clock),
            < 0.48 => SwapAsync(node, key, clock),
            < 0.66 => ReadStronglyAsync(node, key, clock),
            < 0.92 => ReadAsync(node, key, new ReadOptions(), clock),
            < 0.94 => ReadAsync(node, key, Tighter, clock),
            < 0.96 => ReadAsync(node, key, Looser, clock),
            < 0.97 => ReadAsync(node, key, new ReadOptions(OnlyIfCached: true), clock),
            < 0.98 => ReadManyAsync(
                node,
                [.. Enumerable.Range(0, ActiveKeys).Select(i => $"key-{phase}-{i}")],
                pump.Pick([new ReadOptions(), Tighter]),
                clock
            ),
            _ => ReadOwnWriteAsync(node, key, clock),
        };
    }

    private async Task PutAsync(SimNode node, string key, TimeProvider clock)
    {
        int value = ++_values;
        await WriteAsync(node, new Write(key, BitConverter.GetBytes(value)), OperationKind.Put, value, 0, clock);
    }

    private async Task PutAtAsync(SimGateway gateway, string key, TimeProvider clock)
    {
        int value = ++_values;
        TimeSpan? timeToLive = null;
        if (key.StartsWith(ExpiringPrefix, StringComparison.Ordinal))
        {
            history.ExpiringKeys.Add(key);
            timeToLive = TimeSpan.FromMilliseconds(pump.Random.Next(1, (int)MaxTimeToLive.TotalMilliseconds));
        }

        var write = new Write(key, BitConverter.GetBytes(value), TimeToLive: timeToLive);
        await WriteAsync(
            () => gateway.WriteAsync(write, hasKey: value % 2 == 0),
            write,
            OperationKind.Put,
            value,
            0,
            clock
        );
    }

    private Task<LogPosition?> DeleteAsync(SimNode node, string key, TimeProvider clock) =>
        WriteAsync(node, new Write(key, null), OperationKind.Delete, 0, 0, clock);

    private async Task SwapAsync(SimNode node, string key, TimeProvider clock)
    {
        if ((await ReadAsync(node, key, new ReadOptions(), clock))?.Entry is { } seen)
        {
            int value = ++_values;
            var write = new Write(
                key,
                BitConverter.GetBytes(value),
                Condition: new Condition(new VersionMatch(false, [seen.Version]), null)
            );
            await WriteAsync(node, write, OperationKind.Swap, value, ValueOf(seen), clock);
        }
    }

    // Returns null if the node was killed after the client chose it.
    private Task<LogPosition?> WriteAsync(
        SimNode node,
        Write write,
        OperationKind kind,
        int value,
        int expected,
        TimeProvider clock
    ) =>
        node.Node is { } running
            ? WriteAsync(() => running.WriteAsync(write).AsTask(), write, kind, value, expected, clock)
            : Task.FromResult<LogPosition?>(null);

    private async Task<LogPosition?> WriteAsync(
        Func<Task<WriteResult>> request,
        Write write,
        OperationKind kind,
        int value,
        int expected,
        TimeProvider clock
    )
    {
        long began = pump.Now;
        Attempt attempt = history.Begin(write.Key, began);
        WriteResult? result = await WithTimeoutAsync(request(), WriteTimeout, clock);
        OperationOutcome? outcome = result?.Outcome switch
        {
            WriteOutcome.Created => OperationOutcome.Absent,
            WriteOutcome.Replaced or WriteOutcome.Deleted => OperationOutcome.Existed,
            WriteOutcome.NotFound => OperationOutcome.Absent,
            WriteOutcome.ConditionFailed => OperationOutcome.Refused,
            WriteOutcome.Unavailable or WriteOutcome.Busy or WriteOutcome.OverQuota => null,
            _ => OperationOutcome.Unknown,
        };
        attempt.HadNoEffect =
            outcome is null || result?.Outcome is WriteOutcome.NotFound or WriteOutcome.ConditionFailed;
        if (outcome is null)
        {
            return null;
        }

        bool isUnknown = outcome == OperationOutcome.Unknown;
        history.Add(
            write.Key,
            new Operation(kind, value, expected, outcome.Value, began, isUnknown ? long.MaxValue : pump.Now)
        );
        UnknownWrites += isUnknown ? 1 : 0;
        if (result?.Outcome is not (WriteOutcome.Created or WriteOutcome.Replaced or WriteOutcome.Deleted))
        {
            return null;
        }

        LogPosition version = result.Value.Version;
        attempt.Version = version;
        bool isApplied =
            applied.Find(write.Key, version) is { } entry && entry.Value.AsSpan().SequenceEqual(write.Value);
        pump.Require(isApplied, $"{version} of {write.Key} was acknowledged, but no node has applied it");
        history.Acknowledge(new Entry(write.Key, write.Value, null, version), pump.Now);
        AcknowledgedWrites++;
        CheckAcknowledged(result.Value.Version);
        Swaps += kind == OperationKind.Swap ? 1 : 0;
        LastAcknowledgedAt = pump.Now;
        _recentKeys.Enqueue(write.Key);
        if (_recentKeys.Count > ActiveKeys)
        {
            _recentKeys.Dequeue();
        }

        WriteAcknowledged?.Invoke();
        return version;
    }

    private async Task<ReadResult?> ReadStronglyAsync(SimNode node, string key, TimeProvider clock)
    {
        long began = pump.Now;
        ReadResult? result = await WithTimeoutAsync(
            node.Node!.GetAsync(key, new ReadOptions(IsStrong: true)).AsTask(),
            ReadTimeout,
            clock
        );
        if (result is { Outcome: ReadOutcome.Found or ReadOutcome.NotFound } read)
        {
            StrongReads++;
            OperationOutcome outcome = read.Entry is null ? OperationOutcome.Absent : OperationOutcome.Existed;
            history.Add(
                key,
                new Operation(
                    OperationKind.Read,
                    read.Entry is null ? 0 : ValueOf(read.Entry),
                    0,
                    outcome,
                    began,
                    pump.Now
                )
            );
            history.Reads.Add(
                new BoundedRead(
                    key,
                    node.Name,
                    began,
                    pump.Now,
                    TimeSpan.Zero,
                    read.Entry?.Version,
                    LogPosition.Zero,
                    NewestDelete(key)
                )
            );
        }

        return result;
    }

    private Task<ReadResult?> ReadAsync(
        SimNode node,
        string key,
        ReadOptions options,
        TimeProvider clock,
        LogPosition atLeast = default
    ) => ReadAsync(node.Name, () => node.Node!.GetAsync(key, options).AsTask(), key, options, clock, atLeast);

    private async Task<ReadResult?> ReadAsync(
        string name,
        Func<Task<ReadResult>> request,
        string key,
        ReadOptions options,
        TimeProvider clock,
        LogPosition atLeast = default
    )
    {
        long arrived = pump.Now;
        TimeSpan bound = options.EffectiveBound(SimCluster.MaxStaleness);
        ReadResult? result = await WithTimeoutAsync(request(), ReadTimeout, clock);
        if (result is { Outcome: ReadOutcome.Found or ReadOutcome.NotFound } read)
        {
            history.Reads.Add(
                new BoundedRead(key, name, arrived, pump.Now, bound, read.Entry?.Version, atLeast, NewestDelete(key))
            );
            AbsenceHits += read.IsHitAt(name) && read.Entry is null ? 1 : 0;
        }

        return result;
    }

    // A prefix of a single key often stays unchanged for longer than the bound, so that a wrong page shows.
    private async Task ListAsync(SimNode? node, SimGateway gateway, TimeProvider clock)
    {
        long arrived = pump.Now;
        bool expires = pump.Random.Next(5) == 0;
        string start = $"{(expires ? ExpiringPrefix : "key")}-{arrived / KeyLifetime.Ticks - pump.Random.Next(2)}-";
        string prefix = start + pump.Pick(["", "0", "1"]);
        ReadOptions options = pump.Pick([
            default,
            default,
            expires ? default : Looser,
            new ReadOptions(OnlyIfCached: true),
        ]);
        var query = new ListQuery(prefix, After: null, ActiveKeys, Fields: ListFields.Values, Options: options);
        Task<Reply<ListResult>> request = node?.Node!.ListAsync(query).AsTask() ?? gateway.ListAsync(query);
        await Task.WhenAny(request, Task.Delay(ReadTimeout, clock));
        if (!request.IsCompleted || (await request).Value is not { } page)
        {
            return;
        }

        ListingHits += page.ForwardReason == ForwardReason.None && node?.Node?.Role.IsInSyncMaster() != true ? 1 : 0;
        TimeSpan bound = options.EffectiveBound(SimCluster.MaxStaleness);
        foreach (
            string key in Enumerable.Range(0, ActiveKeys).Select(i => start + i).Where(key => query.Covers(key, page))
        )
        {
            LogPosition? shown = Array.Find(page.Keys, listed => listed.Key == key)?.Version;
            history.Reads.Add(
                new BoundedRead(
                    key,
                    node?.Name ?? gateway.Name,
                    arrived,
                    pump.Now,
                    bound,
                    shown,
                    LogPosition.Zero,
                    NewestDelete(key)
                )
            );
        }
    }

    // Each key must satisfy the same rules as a single read.
    private async Task ReadManyAsync(SimNode node, string[] keys, ReadOptions options, TimeProvider clock)
    {
        long arrived = pump.Now;
        Task<MultiGetResult> request = node.Node!.ReadManyAsync(new MultiGetRequest(keys, options)).AsTask();
        await Task.WhenAny(request, Task.Delay(ReadTimeout, clock));
        if (request.IsCompleted && await request is { Read.Outcome: ReadOutcome.Found } read)
        {
            TimeSpan bound = options.EffectiveBound(SimCluster.MaxStaleness);
            history.Reads.AddRange(
                keys.Zip(read.Entries, (key, entry) =>
                    new BoundedRead(
                        key,
                        node.Name,
                        arrived,
                        pump.Now,
                        bound,
                        entry?.Version,
                        LogPosition.Zero,
                        NewestDelete(key)
                    )
                )
            );
        }
    }

    // With the sequence of its own write, a client must see that write on every node.
    private async Task ReadOwnWriteAsync(SimNode node, string key, TimeProvider clock)
    {
        int value = ++_values;
        LogPosition? version = await WriteAsync(
            node,
            new Write(key, BitConverter.GetBytes(value)),
            OperationKind.Put,
            value,
            0,
            clock
        );
        if (version is { } written && nodes.Where(static n => n.IsResponsive).ToList() is { Count: > 0 } candidates)
        {
            await ReadAsync(pump.Pick(candidates), key, new ReadOptions(MinSequence: written.Sequence), clock, written);
        }
    }

    // An expired value must never return within one timeline.
    private async Task ExpiringAsync(SimNode node, string key, TimeProvider clock)
    {
        history.ExpiringKeys.Add(key);
        Task request = pump.Random.NextDouble() switch
        {
            < 0.30 => PutExpiringAsync(node, key, clock),
            < 0.33 => DeleteAsync(node, key, clock),
            < 0.55 => ReadExpiringStronglyAsync(node, key, clock),
            < 0.72 => ReadAsync(node, key, new ReadOptions(), clock),
            < 0.92 => ReadAsync(node, key, Tighter, clock),
            < 0.97 => ReadAsync(node, key, Looser, clock),
            _ => ReadAsync(node, key, new ReadOptions(OnlyIfCached: true), clock),
        };
        await request;
    }

    private async Task PutExpiringAsync(SimNode node, string key, TimeProvider clock)
    {
        int value = ++_values;
        TimeSpan timeToLive = TimeSpan.FromMilliseconds(pump.Random.Next(1, (int)MaxTimeToLive.TotalMilliseconds));
        await WriteAsync(
            node,
            new Write(key, BitConverter.GetBytes(value), TimeToLive: timeToLive),
            OperationKind.Put,
            value,
            0,
            clock
        );
    }

    private async Task ReadExpiringStronglyAsync(SimNode node, string key, TimeProvider clock)
    {
        Era era = viewLog.Current;
        LogPosition expired = _expired.GetValueOrDefault((key, era));
        LogPosition newest = history.NewestVersion(key, era);
        ReadResult? result = await ReadStronglyAsync(node, key, clock);
        if (era != viewLog.Current)
        {
            return;
        }

        if (result is { Outcome: ReadOutcome.Found, Entry: { } entry })
        {
            pump.Require(entry.Version > expired, $"{entry.Version} of {key} was returned after it had expired");
        }
        else if (result is { Outcome: ReadOutcome.NotFound } && newest > _expired.GetValueOrDefault((key, era)))
        {
            _expired[(key, era)] = newest;
        }
    }

    private static async Task<T?> WithTimeoutAsync<T>(Task<T> task, TimeSpan timeout, TimeProvider clock)
        where T : struct
    {
        await Task.WhenAny(task, Task.Delay(timeout, clock));
        return task.IsCompleted ? await task : null;
    }

    private LogPosition NewestDelete(string key) =>
        applied.EntriesOf(key).FindLast(static entry => entry.IsTombstone)?.Version ?? LogPosition.Zero;

    private static int ValueOf(Entry entry) => BitConverter.ToInt32(entry.Value!);
}
