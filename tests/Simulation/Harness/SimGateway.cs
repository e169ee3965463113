using Diststore.Cluster.Caching;
using Diststore.Cluster.Gateways;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;
using Diststore.Server.Calls;
using Diststore.Simulation.Workloads;
using Microsoft.Extensions.Logging;

namespace Diststore.Simulation.Harness;

/// <summary>A gateway with the real pool, router and local cache.</summary>
internal sealed class SimGateway(
    Pump pump,
    string name,
    int number,
    SimNetwork network,
    IReadOnlyList<SimNode> nodes,
    ILoggerFactory logs
) : SimHost(pump, name, number), IGatewayTransport<SimNodeConnection>
{
    private static readonly TimeSpan ConnectTimeout = TimeSpan.FromSeconds(2);

    private SimClock _clock = null!;
    private Router<SimNodeConnection> _router = null!;
    private TransactionSender _sender = null!;
    private CachedReads _reads = null!;
    private CachedListings _listings = null!;
    private LocalCache? _cache;

    public NodePool<SimNodeConnection> Pool { get; private set; } = null!;

    /// <summary>The clock of the current process.</summary>
    public SimClock Clock => _clock;

    /// <summary>The current process, as its Redis port sees it; null before the first start.</summary>
    public SimGatewayStore? Store { get; private set; }

    /// <summary>Reads that were served from the cache.</summary>
    public int Hits { get; private set; }

    /// <summary>The keys that the current process has refreshed.</summary>
    public long Refreshes => _cache?.RefreshQueue.Refreshes ?? 0;

    /// <summary>The connections that were ever opened.</summary>
    public int Connections { get; private set; }

    /// <summary>The endpoints of <c>Cluster:Join</c>.</summary>
    public string[] Join { get; set; } = [.. nodes.Take(3).Select(static node => node.Endpoint)];

    /// <summary>Returns the node at an endpoint. A test of NAT replaces it.</summary>
    public Func<string, SimNode?> FindNode { get; set; } =
        endpoint => nodes.FirstOrDefault(node => node.Endpoint == endpoint);

    public string JoinDescription => string.Join(',', Join);

    /// <summary>True if <see cref="Join"/> has the addresses of one name.</summary>
    public bool JoinsOneName { get; set; }

    public int JoinCount => JoinsOneName ? 1 : Join.Length;

    /// <summary>Starts the process.</summary>
    public void Start()
    {
        _clock = SimClock.Drifting(Pump, Scheduler);
        Pool = new(this, adopt: static _ => null, _clock, new Random(Pump.Random.Next()), logs.CreateLogger(Name));
        _router = new(Pool, logs.CreateLogger<Router<SimNodeConnection>>());
        Store = new SimGatewayStore(Pool, _router, SendAsync);
        var cluster = new ClusterCalls(Store, SimRedisClients.UsualTimes, _clock, CancellationToken.None);
        _sender = new(cluster, new WriteSender(cluster, Pump.Random, maxValueBytes: int.MaxValue));
        _cache = new LocalCache(1 << 20, TimeSpan.FromMinutes(5), _clock);
        _reads = new CachedReads(_cache, Name, SimCluster.MaxStaleness, _clock, FetchAsync, FetchManyAsync);
        _listings = new CachedListings(_cache, Name, SimCluster.MaxStaleness, _clock, query =>
            _router.AskAsync(query.IsStrong ? Destination.Primary : Destination.AnyNode, connection =>
                connection.CallAsync(node => node.ListAsync(query))
            )
        );
        var refresher = new CacheRefresher(_cache, _clock, () => Pool.NodeCount, _reads.RefreshAsync);
        var poller = new GatewayInvalidationPoller(_cache, SimCluster.MaxStaleness, _clock, PollAsync);
        Service = this;
        Scheduler.Post(() => Pool.RunAsync(CancellationToken.None));
        Scheduler.Post(() => poller.RunAsync(CancellationToken.None));
        Scheduler.Post(() => refresher.RunAsync(CancellationToken.None));
    }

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
            ReadResult read = await _reads.GetAsync(key, options);
            Hits += read is { Outcome: ReadOutcome.Found, Node: var node } && node == Name ? 1 : 0;
            return read;
        });

    /// <summary>Reads a bounded listing. The task completes on the gateway's scheduler.</summary>
    public Task<Reply<ListResult>> ListAsync(ListQuery query) =>
        RunOnSchedulerAsync(() => _listings.ListAsync(query).AsTask());

    /// <summary>Writes with or without an idempotency key, as a new HTTP client does, and caches the result.</summary>
    public Task<WriteResult> WriteAsync(Write write, bool hasKey) =>
        RunOnSchedulerAsync(() =>
            _sender.SendAsync(
                Transaction.Of(write),
                clientGroup: new object(),
                CancellationToken.None,
                hasKey ? SimHttpPrograms.NewToken(Pump) : null
            )
        );

    public Task<string[]> ResolveJoinAsync() => Task.FromResult(Join);

    public async Task<INodeConnection<SimNodeConnection>> ConnectAsync(
        string endpoint,
        Action<Exception> onRetry,
        CancellationToken cancellationToken
    )
    {
        if (FindNode(endpoint) is not { IsUp: true } node)
        {
            throw new IOException("connection refused");
        }

        var connection = new SimNodeConnection(network, this, node, _clock);
        await connection
            .CallAsync(static _ => ValueTask.FromResult(true))
            .WaitAsync(ConnectTimeout, _clock, cancellationToken);
        Connections++;
        return connection;
    }

    // If the process is killed, the returned task never completes.
    private Task<T> RunOnSchedulerAsync<T>(Func<Task<T>> request)
    {
        var completion = new TaskCompletionSource<T>();
        Scheduler.Post(async () => completion.SetResult(await request()));
        return completion.Task;
    }

    private async ValueTask<WriteResult> SendAsync(CommandRequest request, CancellationToken clientGone)
    {
        long sent = _clock.GetTimestamp();
        WriteResult result = await _router.WriteAsync(
            request,
            connection => connection.CallAsync(node => node.WriteAsync(request, clientGone)),
            clientGone
        );
        _cache!.OnWritten(request, result, _clock.GetElapsedTime(sent));
        return result;
    }

    private async ValueTask<ReadResult> FetchAsync(string key, ReadOptions options, Destination destination)
    {
        var call = await _router.ReadAsync(destination, connection =>
            connection.CallAsync(node => node.GetAsync(key, options))
        );
        return call.HasReply ? call.Reply : new ReadResult(ReadOutcome.Unavailable, null, Name);
    }

    private async Task<ReadResult[]> FetchManyAsync(MultiGetRequest query, Destination destination)
    {
        var call = await _router.ReadAsync(destination, connection =>
            connection.CallAsync(node => node.ReadFirstAsync(query))
        );
        return call.Reply ?? [new ReadResult(ReadOutcome.Unavailable, null, Name)];
    }

    private Task<GatewayInvalidationReply?> PollAsync(GatewayInvalidationRequest request, TimeSpan timeout) =>
        _router.PollInvalidationsAsync(
            request,
            connection => connection.CallAsync(node => node.GetGatewayInvalidationsAsync(request)),
            timeout
        );
}
