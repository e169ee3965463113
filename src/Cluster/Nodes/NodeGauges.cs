using System.Diagnostics.Metrics;
using Diststore.Cluster.Caching;
using Diststore.Cluster.Context;
using Diststore.Cluster.Replication;
using Diststore.Core.Model;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Monitoring;

namespace Diststore.Cluster.Nodes;

/// <summary>Registers the metrics that show the node's current state. They may be read on any thread.</summary>
/// <param name="meter">The node's meter.</param>
/// <param name="node">The node.</param>
/// <param name="roleManager">Has the node's local cache, its source of reads, and the result of its scrub.</param>
/// <param name="context">The node's services.</param>
internal sealed class NodeGauges(Meter meter, Node node, RoleManager roleManager, NodeContext context)
{
    private readonly KeyValuePair<string, object?> _nodeNameTag = NodeMeters.TagOf(node.Name);

    public void Observe()
    {
        ObserveLogAndIntegrity();
        ObserveCluster();
        ObserveLimp();
        ObserveSizes();
    }

    // The node serves either its local cache or its store. Returns the sequence through which the served data has all
    // changes.
    private long ServedThroughSequence()
    {
        if (roleManager.ReadSource.Kind == ReadSourceKind.LocalCache)
        {
            return roleManager.LocalCache.CurrentState.CompleteThrough?.Sequence ?? 0;
        }

        return context.State.Applied.Sequence;
    }

    // Returns null if the report lists no voters, which means that this node is not a voter.
    private static long? CountSilentVoters(VoterReport report)
    {
        if (report is not { Voters.Length: > 0 })
        {
            return null;
        }

        return report.Voters.Count(static voter => !voter.Answers);
    }

    private void ObserveLogAndIntegrity()
    {
        AddGauge(
            "diststore.sequence.pending",
            unit: null,
            "The last sequence in the log, even if it is not applied yet.",
            () => context.State.Last.Sequence
        );
        AddGauge("diststore.sequence.applied", unit: null, "The last sequence that is applied.", () =>
            context.State.Applied.Sequence
        );
        AddGauge(
            "diststore.sequence.followed",
            unit: null,
            "The last sequence of the primary's changes that the node has.",
            () => ServedThroughSequence()
        );
        AddGauge(
            "diststore.replica.lag",
            "{write}",
            "Writes that the other master has not confirmed. Only the primary reports it.",
            () => roleManager.ReplicaLag
        );
        AddGauge(
            "diststore.sequence.verified",
            unit: null,
            "The last sequence at which a scrub found the store intact; 0 for none.",
            () => roleManager.Scrubber.VerifiedThrough.Sequence
        );
        AddGauge(
            "diststore.store.differs",
            unit: null,
            "1 if the store is not intact, or differs from the primary's; else 0.",
            () => roleManager.Scrubber.Warnings.Any() ? 1 : 0
        );
        AddGauge("diststore.epoch", unit: null, "The epoch of the view that the node acts in.", () =>
            context.State.View?.Epoch
        );
    }

    private void ObserveCluster()
    {
        meter.CreateObservableGauge(
            "diststore.role",
            () => new Measurement<int>(1, _nodeNameTag, new("role", node.Role.ToName())),
            unit: null,
            "1 for the role that the node has."
        );
        meter.CreateObservableGauge<double>(
            "diststore.sync.progress",
            () => node.SyncProgress is { } sync ? [new(sync.Done, _nodeNameTag)] : [],
            unit: null,
            "The part of a sync that a learner has received, 0 to 1."
        );
        meter.ObserveAvailability(_nodeNameTag, () => node.Availability);
        AddGauge(
            "diststore.masters.missing",
            unit: null,
            "1 if no in-sync master is alive, so that nothing can be written; else 0.",
            () => node.Availability.Refusal == WriteRefusal.MastersMissing ? 1 : 0
        );
        AddGauge(
            "diststore.witness.log.size",
            "By",
            "The size of the node's log as a witness, with the whole values of its patches; 0 without one.",
            () => context.Store.WitnessLog.State.RestoredBytes
        );
        AddGauge(
            "diststore.voters.missing",
            "{voter}",
            "Voters that do not answer this node. Not reported if this node is not a voter.",
            () => CountSilentVoters(context.Services.Voters())
        );
    }

    private void ObserveLimp()
    {
        meter.CreateObservableGauge<double>(
            "diststore.limping.delay",
            () => node.OwnLimp is { } limp ? [new(limp.Delay.TotalSeconds, _nodeNameTag)] : [],
            "s",
            "The median time of a ping and an fsync on this node. Only a master that limps reports it."
        );
        meter.CreateObservableGauge<double>(
            "diststore.limping.other_delay",
            () => node.OwnLimp is { } limp ? [new(limp.OtherDelay.TotalSeconds, _nodeNameTag)] : [],
            "s",
            "The median time of a ping and an fsync on the other master. Only a master that limps reports it."
        );
    }

    private void ObserveSizes()
    {
        AddGauge("diststore.store.entries", "{entry}", "Replicated entries that the store holds.", () =>
            context.State.Entries
        );

        AddGauge(
            "diststore.idempotency.records",
            "{request}",
            "Idempotency records that the store holds, without short-lived ones.",
            () => context.State.Idempotency.Count
        );
        AddGauge(
            "diststore.idempotency.short.size",
            "By",
            "Bytes of short-lived idempotency records that the store holds.",
            () => context.State.ShortIdempotencySize
        );
        AddGauge("diststore.store.local.size", "By", "Bytes of keys and values that the store holds local-only.", () =>
            context.State.LocalBytes
        );
        AddGauge("diststore.store.size", "By", "Live bytes of keys and values that the store holds.", () =>
            context.State.LiveBytes
        );
        AddGauge("diststore.store.limit", "By", "The quota of the store. Not reported without a quota.", () =>
            context.ClusterSettings.DataMaxBytes > 0 ? context.ClusterSettings.DataMaxBytes : null
        );
        AddGauge("diststore.store.evictable.databases", "{database}", "Databases that are used as a cache.", () =>
            context.ClusterSettings.EvictableDatabases.Count
        );
        AddGauge("diststore.cache.entries", "{entry}", "Entries in the local cache.", () =>
            roleManager.LocalCache.Count
        );
        AddGauge("diststore.cache.size", "By", "Memory that the local cache uses.", () => roleManager.LocalCache.Bytes);
        node.RefreshQueue.Observe(meter, _nodeNameTag);
    }

    // The gauge has no measurement while read returns null.
    private void AddGauge(string name, string? unit, string description, Func<long?> read) =>
        meter.CreateObservableGauge<long>(
            name,
            () => read() is { } value ? [new(value, _nodeNameTag)] : [],
            unit,
            description
        );
}
