using Diststore.Core.Caching;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Nodes;
using Diststore.Core.Nodes.Polling;
using Diststore.Core.Nodes.Reads;

namespace Diststore.Simulation;

/// <summary>A gateway with a local cache. It has no store, takes no role and sends no datagrams.</summary>
internal sealed class SimGateway : SimHost
{
    private static readonly TimeSpan CallTimeout = TimeSpan.FromSeconds(1.5);

    private readonly SimNetwork _network;
    private SimClock _clock = null!;
    private LocalCache? _cache;
    private CachedReads? _reads;
    private string? _source;

    public SimGateway(Pump pump, string name, int number, SimNetwork network)
        : base(pump, name, number)
    {
        _network = network;
    }

    /// <summary>Reads that were served from the cache.</summary>
    public int Hits { get; private set; }

    /// <summary>Kills the process and starts a new one with an empty cache.</summary>
    public void Restart()
    {
        if (Service is null)
        {
            return;
        }

        Scheduler.Kill();
        Scheduler = new SimScheduler(Pump, Name, Number);
        Start();
    }

    /// <summary>Returns the cached entry of a key, if any.</summary>
    public LookupResult Find(string key) => _cache?.Find(key) ?? default;

    /// <summary>Reads a key. The task completes on the gateway's scheduler.</summary>
    public Task<ReadResult> GetAsync(string key, ReadOptions options) =>
        RunOnSchedulerAsync(async () =>
        {
            ReadResult read = await _reads!.GetAsync(key, options);
            Hits += read is { Outcome: ReadOutcome.Found, Node: var node } && node == Name ? 1 : 0;
            return read;
        });

    /// <summary>Writes through a random node and caches the result.</summary>
    public Task<WriteResult> WriteAsync(Write write) =>
        RunOnSchedulerAsync(async () =>
        {
            long sent = _clock.GetTimestamp();
            WriteResult result = await CallAnyNodeAsync(
                node => node.WriteAsync(write).AsTask(),
                new WriteResult(WriteOutcome.Unknown, default, Name)
            );
            _cache!.OnWritten(Transaction.Of(write), result, _clock.GetElapsedTime(sent));
            return result;
        });

    /// <summary>Starts the process, which polls a node for invalidations.</summary>
    public void Start()
    {
        _clock = SimClock.Drifting(Pump, Scheduler);
        _cache = new LocalCache(1 << 20, TimeSpan.FromMinutes(5), _clock);
        _reads = new CachedReads(
            _cache,
            Name,
            SimCluster.MaxStaleness,
            _clock,
            async (key, options) =>
                await CallAnyNodeAsync(
                    node => node.GetAsync(key, options).AsTask(),
                    new ReadResult(ReadOutcome.Unavailable, null, Name)
                ),
            static _ => throw new NotSupportedException()
        );
        var poller = new GatewayInvalidationPoller(_cache, SimCluster.MaxStaleness, _clock, PollAsync);
        Service = this;
        Scheduler.Post(() => poller.RunAsync(CancellationToken.None));
    }

    // If the process is killed, the returned task never completes.
    private Task<T> RunOnSchedulerAsync<T>(Func<Task<T>> request)
    {
        var completion = new TaskCompletionSource<T>();
        Scheduler.Post(async () => completion.SetResult(await request()));
        return completion.Task;
    }

    // A node throws <see cref="StoreFailedException"/> if its disk fails. A real gateway treats every exception of a
    // call as a missing reply.
    private static bool IsCallFailure(Exception e) =>
        e is TimeoutException or OperationCanceledException or StoreFailedException;

    private async Task<GatewayInvalidationReply?> PollAsync(GatewayInvalidationRequest request, TimeSpan timeout)
    {
        if (_network.Members.Count == 0)
        {
            return null;
        }

        _source ??= Pump.Pick([.. _network.Members]);
        try
        {
            Task<GatewayInvalidationReply?> call = _network.CallAsync<Node, GatewayInvalidationReply?>(
                this,
                _source,
                node => node.GetInvalidationsAsync(request).AsTask()
            );
            if (await call.WaitAsync(timeout, _clock) is { } reply)
            {
                return reply;
            }
        }
        catch (Exception e) when (IsCallFailure(e))
        {
            // The next poll uses another node.
        }

        _source = null;
        return null;
    }

    private async Task<T> CallAnyNodeAsync<T>(Func<Node, Task<T>> call, T fallback)
    {
        if (_network.Members.Count == 0)
        {
            return fallback;
        }

        try
        {
            return await _network
                .CallAsync(this, Pump.Pick([.. _network.Members]), call)
                .WaitAsync(CallTimeout, _clock);
        }
        catch (Exception e) when (IsCallFailure(e))
        {
            return fallback;
        }
    }
}
