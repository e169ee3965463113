using System.Diagnostics.Metrics;
using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes;
using Diststore.Core.Concurrency;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Tests.Common;

/// <summary>Creates a node for a test, with defaults for all that the test does not care about.</summary>
public sealed class NodeBuilder(IStore store, ITransport transport)
{
    /// <summary>The name of a node without settings of its own.</summary>
    public const string DefaultName = "a";

    // A write may take four times as long, which is as long as a test waits.
    private static readonly TimeSpan PatientReplyTimeout = Eventually.Timeout / 4;

    /// <summary>
    /// The node's settings. If timers fire by themselves, a longer <see cref="NodeSettings.ReplyTimeout"/> replaces the
    /// default one, because a busy machine can be slower than that. Any other value stays.
    /// </summary>
    public NodeSettings Settings { get; init; } = new() { Name = DefaultName };

    public HostServices? Services { get; init; }

    public TaskScheduler Scheduler { get; init; } = new NodeScheduler();

    public TimeProvider Time { get; init; } = AwakeTime.Clock;

    public Random Random { get; init; } = new(1);

    public ILogger<Node> Log { get; init; } = NullLogger<Node>.Instance;

    public IMeterFactory? Meters { get; init; }

    /// <summary>Creates the node without starting it. A <see cref="SingleNodeTransport"/> then leads to it.</summary>
    public Node Build()
    {
        NodeSettings settings = Settings with { MaxWriteTimeout = TimeSpan.MaxValue };
        bool testFiresTimers = Time is TestTime { Runs: false, HasSystemTimers: false };
        bool hasDefaultTimeout = settings.ReplyTimeout == new NodeSettings { Name = DefaultName }.ReplyTimeout;
        if (hasDefaultTimeout && !testFiresTimers)
        {
            settings = settings with { ReplyTimeout = PatientReplyTimeout };
        }

        var node = new Node(settings, store, transport, Scheduler, Time, Random, Log, Meters, services: Services);
        (transport as SingleNodeTransport)?.Node = node;
        return node;
    }
}
