using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Configuration;

namespace Diststore.Cluster.Context;

/// <summary>The optional services that a node gets from its host.</summary>
public sealed record HostServices
{
    /// <summary>
    /// Evaluates commands while this node is the primary. Only a node that gets no commands may lack it.
    /// </summary>
    public ICommandEngine? Commands { get; init; }

    /// <summary>Evaluates the batches whose commands may be slow. If null, the node's scheduler does that.</summary>
    public ICommandThread? CommandThread { get; init; }

    /// <summary>Creates a thread for queries. If null, the node's scheduler evaluates them.</summary>
    public Func<ICommandThread>? NewQueryThread { get; init; }

    /// <summary>
    /// Returns the problems that the operator should act on, such as an expiring certificate. Thread-safe.
    /// </summary>
    public Func<IReadOnlyList<string>> Warnings { get; init; } = static () => [];

    /// <summary>Returns a problem if the process lacks processor time. It counts only for a master. Thread-safe.</summary>
    public Func<string?> ProcessorWarning { get; init; } = static () => null;

    /// <summary>Returns the problems that every node knows. A status names them once. Thread-safe.</summary>
    public Func<IReadOnlyList<string>> ClusterWarnings { get; init; } = static () => [];

    /// <summary>The cluster's configuration. If null, <see cref="NodeSettings"/> has its settings.</summary>
    public INodeConfiguration? Configuration { get; init; }

    /// <summary>True if this is a single node without <c>Cluster:Join</c>.</summary>
    public bool IsStandalone { get; init; }

    /// <summary>Returns the voters that this node sees. Thread-safe.</summary>
    public Func<VoterReport> Voters { get; init; } = static () => VoterReport.None;

    /// <summary>
    /// Returns why the voter of this node has not counted toward a quorum since its start, or null. Thread-safe.
    /// </summary>
    public Func<string?> VoterProblem { get; init; } = static () => null;

    /// <summary>Returns the nodes that are down. Thread-safe.</summary>
    public Func<IReadOnlyList<DownNode>> Down { get; init; } = static () => [];

    /// <summary>Returns whether the node of that name is a cache-only node. Thread-safe.</summary>
    public Predicate<string> IsCacheOnly { get; init; } = static _ => false;
}
