using System.Collections.Concurrent;
using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using Diststore.Contracts;
using Diststore.Gateway;
using Diststore.Gateway.Settings;
using Diststore.Tests.Common;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Server.Tests.Gateway;

/// <summary>The nodes of a gateway, with replies from the test. The clock stands still, so nothing times out.</summary>
internal sealed class FakeNodes
{
    private readonly ConcurrentDictionary<string, FakeNode> _nodes = new(StringComparer.Ordinal);

    public FakeNodes(params string[] names)
        : this(new GatewaySettings { LocalCache = { MaxBytes = default } })
    {
        Update(1, names);
    }

    /// <summary>Creates a gateway that has not yet got a list of members.</summary>
    public FakeNodes(GatewaySettings settings)
    {
        var openCheck = new OpenGatewayCheck(settings, NullLogger<OpenGatewayCheck>.Instance);
        Pool = new NodePool(openCheck, Time, NullLogger<NodePool>.Instance);
        Pool.Connect(name => this[name].Grain);
        Store = new ClusterDiststore(
            Pool,
            GatewayCache.Of(settings, Time),
            Time,
            NullLogger<ClusterDiststore>.Instance,
            settings
        );
    }

    public TestTime Time { get; } = new();

    public NodePool Pool { get; }

    public ClusterDiststore Store { get; }

    public FakeNode this[string name] => _nodes.GetOrAdd(name, static name => new FakeNode(name));

    /// <summary>All calls so far, as <c>node.Method</c>.</summary>
    public IEnumerable<string> Calls => _nodes.Values.SelectMany(static node => node.Calls);

    /// <summary>Updates the live nodes. A name with an exclamation mark at its end is leaving.</summary>
    public void Update(long version, params string[] names) =>
        Pool.Update(
            new MemberList(
                version,
                [
                    .. names.Select(static name => new Member(
                        name.TrimEnd('!'),
                        "life of " + name.TrimEnd('!'),
                        name.EndsWith('!')
                    )),
                ]
            )
        );
}

/// <summary>A node whose replies come from the test.</summary>
internal sealed class FakeNode
{
    public FakeNode(string name)
    {
        Name = name;
        Grain = DispatchProxy.Create<INodeGrain, Proxy>();
        ((Proxy)Grain).Node = this;
    }

    public string Name { get; }

    public INodeGrain Grain { get; }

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
