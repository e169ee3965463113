using System.Collections.Concurrent;
using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using Diststore.Cluster.Gateways;
using Diststore.Contracts;
using Diststore.Core.Model.Configuration;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;
using Diststore.Gateway.Settings;
using Diststore.Tests.Common;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Gateway.Tests;

/// <summary>
/// A gateway that is connected to fake nodes, of which the first is the primary. Its clock stands still, so it opens no
/// further links. The simulation tests how links come and go.
/// </summary>
internal sealed class FakeNodes : IGatewayTransport<NodeGrains>
{
    private readonly ConcurrentDictionary<string, FakeNode> _nodes = new(StringComparer.Ordinal);
    private readonly Dictionary<string, Connection> _connections = [];
    private readonly string[] _names;
    private long _version;

    public FakeNodes(params string[] names)
        : this(new GatewaySettings { LocalCache = { MaxBytes = default } }, names)
    {
        Array.ForEach(names, name => Report(name));
    }

    /// <summary>Creates a gateway that has not yet got a reply to any poll.</summary>
    public FakeNodes(GatewaySettings settings, params string[] names)
    {
        // So a poll continues inside Report. Xunit's context would also start a thread for each continuation.
        SynchronizationContext.SetSynchronizationContext(null);
        _names = names;
        Pool = new NodePool<NodeGrains>(this, settings.Configuration.Adopt, Time, new Random(1), NullLogger.Instance);
        var router = new Router<NodeGrains>(Pool, NullLogger<Router<NodeGrains>>.Instance);
        var limiters = new CallLimiters(Time);
        Cache = GatewayCache.Of(settings, Time);
        Store = new ClusterDiststore(Pool, router, limiters, Cache, serializer: null!, Time);
        var reporter = new StatsReporter(stats: null!, Pool, settings, Time, NullLogger<StatsReporter>.Instance);
        Operators = new OperatorCalls(Pool, router, limiters, reporter, NullLogger<OperatorCalls>.Instance);
        _ = Pool.RunAsync(CancellationToken.None);
    }

    public TestTime Time { get; } = new();

    public NodePool<NodeGrains> Pool { get; }

    public GatewayCache Cache { get; }

    public ClusterDiststore Store { get; }

    public OperatorCalls Operators { get; }

    public string JoinDescription => "";

    public int JoinCount => _names.Length;

    public FakeNode this[string name] => _nodes.GetOrAdd(name, static name => new FakeNode(name));

    /// <summary>All calls so far, as <c>node.Method</c>.</summary>
    public IEnumerable<string> Calls => _nodes.Values.SelectMany(static node => node.Calls);

    /// <summary>Lets a node reply to its poll, as healthy unless <paramref name="change"/> alters that.</summary>
    public void Report(
        string name,
        Func<ResponderState, ResponderState>? change = null,
        ClusterConfiguration? configuration = null
    )
    {
        var view = new MasterView(1, Guid.Empty, this[_names[0]].Id, Other: null, OtherInSync: false);
        var state = new ResponderState(this[name].Id, HasStarted: true, null, view, Availability.Joined);
        Member[] members =
        [
            .. _names.Select(node => new Member(node, $"{this[node].Id.IncarnationId}", IsLeaving: false, node)),
        ];
        _connections[name].ReceivedAt = Time.GetTimestamp();
        var list = new MemberList(++_version, members, change?.Invoke(state) ?? state, configuration);
        _connections[name].Poll.SetResult(list);
    }

    /// <summary>Drops the connection to a node. The membership then lists a new incarnation of it.</summary>
    public void Drop(string name)
    {
        this[name].Id = this[name].Id with { IncarnationId = Guid.NewGuid() };
        _connections[name].Dropped.Cancel();
    }

    public Task<string[]> ResolveJoinAsync() => Task.FromResult(_names);

    public Task<INodeConnection<NodeGrains>> ConnectAsync(
        string endpoint,
        Action<Exception> onRetry,
        CancellationToken cancellationToken
    )
    {
        _connections[endpoint] = new Connection(this);
        return Task.FromResult<INodeConnection<NodeGrains>>(_connections[endpoint]);
    }

    private sealed class Connection(FakeNodes nodes) : INodeConnection<NodeGrains>
    {
        public CancellationTokenSource Dropped { get; } = new();

        public TaskCompletionSource<MemberList> Poll { get; private set; } = new();

        public CancellationToken Lost => Dropped.Token;

        public long ReceivedAt { get; set; }

        public Task<MemberList> PollAsync(long knownEpoch, long? knownVersion)
        {
            Poll = new TaskCompletionSource<MemberList>();
            return Poll.Task;
        }

        public NodeGrains GetNode(string name) => nodes[name].Grains;

        public ValueTask DisposeAsync() => ValueTask.CompletedTask;
    }
}

/// <summary>A node whose replies come from the test.</summary>
internal sealed class FakeNode
{
    public FakeNode(string name)
    {
        Name = name;
        Id = new MasterId(name, Guid.Empty, Guid.NewGuid());
        Grains = new NodeGrains(DispatchProxy.Create<INodeGrain, Proxy>(), DispatchProxy.Create<IAdminGrain, Proxy>());
        ((Proxy)Grains.Data).Node = this;
        ((Proxy)Grains.Admin).Node = this;
    }

    public string Name { get; }

    public MasterId Id { get; set; }

    public NodeGrains Grains { get; }

    public ConcurrentQueue<string> Calls { get; } = new();

    /// <summary>Returns the reply to a method, or null to never reply.</summary>
    public Func<string, object?[], object?> Answer { get; set; } = static (_, _) => null;

    [SuppressMessage("Performance", "CA1852", Justification = "The generated proxy derives from it.")]
    internal class Proxy : DispatchProxy
    {
        public FakeNode Node { get; set; } = null!;

        protected override object? Invoke(MethodInfo? targetMethod, object?[]? args)
        {
            Node.Calls.Enqueue($"{Node.Name}.{targetMethod!.Name}");
            object? answer = Node.Answer(targetMethod.Name, args!);
            return answer is Task
                ? answer
                : GetType()
                    .BaseType!.GetMethod(nameof(Task), BindingFlags.NonPublic | BindingFlags.Static)!
                    .MakeGenericMethod(targetMethod.ReturnType.GetGenericArguments()[0])
                    .Invoke(null, [answer]);
        }

        private static Task<T> Task<T>(object? answer) =>
            answer switch
            {
                null => new TaskCompletionSource<T>().Task,
                Exception exception => System.Threading.Tasks.Task.FromException<T>(exception),
                _ => System.Threading.Tasks.Task.FromResult((T)answer),
            };
    }
}
