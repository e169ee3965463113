using System.Collections.Concurrent;
using System.Diagnostics.CodeAnalysis;
using System.Net;
using System.Security.Cryptography;
using Diststore.Core.Evaluation;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Protocol;
using Diststore.Redis;
using Diststore.RedisApi.Cluster;
using Diststore.RedisApi.PubSub;
using Diststore.Server.Calls;
using Diststore.Server.Settings.Cluster;
using Microsoft.Extensions.Logging;

namespace Diststore.RedisApi.Sessions;

/// <summary>The services that all sessions of a process share. Thread-safe.</summary>
[SuppressMessage("Reliability", "CA1001", Justification = "A source without a timer needs no disposal.")]
internal sealed class RedisServices
{
    // If client groups outnumber sessions by more than this, the groups without a connection are forgotten.
    private const int MaxUnusedGroups = 4096;

    private readonly Dictionary<(string User, IPAddress Address), ClientGroup> _groups = []; // guarded by itself
    private readonly CancellationTokenSource _closing = new();
    private long _lastSessionId; // interlocked

    /// <summary>
    /// Creates the services. A gateway has no <paramref name="locator"/>. <paramref name="random"/> must be thread-safe
    /// if sessions run on several threads. <paramref name="stopping"/> is cancelled when the host stops.
    /// </summary>
    public RedisServices(
        IDiststore store,
        IMessageBus bus,
        IRedisLocator? locator,
        WaitTimes times,
        TimeProvider time,
        Random random,
        ILogger logger,
        int maxValueBytes,
        CancellationToken stopping = default
    )
    {
        Cluster = new RedisCalls(store, bus, times, time, logger, _closing.Token);
        Writes = new WriteSender(Cluster, random, maxValueBytes);
        Queries = new QuerySender(Cluster, maxValueBytes);
        Pops = new PopAcknowledger(Cluster, Writes, processId: RandomIds.Create(random), stopping);
        Waiters = new Waiters(time);
        MessageRouter = new MessageRouter(Cluster, Pushes, random);
        Tracker = new KeyTracker(Cluster, Pushes, MessageRouter, Waiters);
        Announcer = new PrimaryAnnouncer(Cluster, locator, MessageRouter, ConnectedGroups, OnPrimaryLost);
        Counters = new RedisCounters(time);
        Runner = new CommandRunner(new CommandEngine(), logger);
        Random = random;
        MaxValueBytes = maxValueBytes;
        stopping.Register(() => _ = CloseAfterPopsAsync());
    }

    public RedisCalls Cluster { get; }

    public WriteSender Writes { get; }

    public QuerySender Queries { get; }

    public PushMessages Pushes { get; } = new();

    public MessageRouter MessageRouter { get; }

    public KeyTracker Tracker { get; }

    public Waiters Waiters { get; }

    public PopAcknowledger Pops { get; }

    public PrimaryAnnouncer Announcer { get; }

    /// <summary>Evaluates the reads that need no B+tree pages of a collection.</summary>
    public CommandRunner Runner { get; }

    public Random Random { get; }

    public int MaxValueBytes { get; }

    /// <summary>The name of this node or gateway.</summary>
    public string Name { get; init; } = "";

    public ConfigurationCopy Configuration { get; init; } = new(requiresTokens: false);

    /// <summary>False if the elements of blocking pops never return, as in Redis.</summary>
    public required bool RequeuesPops { get; init; }

    /// <summary>The sessions of the open connections, by their ids.</summary>
    public ConcurrentDictionary<long, Session> Sessions { get; } = [];

    public SlowLog SlowLog { get; } = new();

    /// <summary>The limit for the connections of both protocols.</summary>
    public int? MaxConnections { get; init; }

    public RedisCounters Counters { get; }

    public Monitors Monitors { get; } = new();

    /// <summary>A random id, by which tools notice that the process has restarted.</summary>
    public string RunId { get; } = RandomNumberGenerator.GetHexString(40, lowercase: true);

    /// <summary>Lets other connections run.</summary>
    public Func<ValueTask> YieldAsync { get; init; } = static () => default;

    /// <summary>The id of the latest session, and so the number of sessions so far.</summary>
    public long LastSessionId => Volatile.Read(ref _lastSessionId);

    public long NextSessionId() => Interlocked.Increment(ref _lastSessionId);

    /// <summary>Returns whether a command has so many keys or bytes that only a large command can carry it.</summary>
    public bool IsLarge(Command command) =>
        command.SizeBytes > Math.Max(MaxValueBytes, Command.MaxBytes) + Command.MaxBytes
        || command.AllKeys.Length > Command.MaxKeys;

    /// <summary>Returns the group of a user's connections from an address.</summary>
    public ClientGroup GroupOf(User user, IPAddress address)
    {
        lock (_groups)
        {
            if (_groups.Count > MaxUnusedGroups && _groups.Count > MaxUnusedGroups + Sessions.Count)
            {
                foreach (var unused in _groups.ExceptBy(ConnectedGroups(), static pair => pair.Value))
                {
                    _groups.Remove(unused.Key);
                }
            }

            _groups.TryAdd((user.Name, address), new ClientGroup());
            return _groups[(user.Name, address)];
        }
    }

    private async Task CloseAfterPopsAsync()
    {
        await Pops.StopAsync();
        await _closing.CancelAsync();
    }

    private IEnumerable<ClientGroup> ConnectedGroups() => Sessions.Values.Select(static session => session.Group);

    // Disconnects the clients, so that they look for another node. A subscriber stays for the events of Sentinel,
    // unless its broker session ends.
    private void OnPrimaryLost()
    {
        foreach (
            Session session in Sessions.Values.Where(static session => !session.UsesLocalCache && !session.IsSubscribed)
        )
        {
            session.Disconnect();
        }
    }
}
