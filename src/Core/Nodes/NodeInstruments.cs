using System.Diagnostics.Metrics;

namespace Diststore.Core.Nodes;

/// <summary>
/// The node's metrics. Each measurement has the node's name, because several nodes may run in one process. Counters:
/// node scheduler only. Gauges: any thread.
/// </summary>
internal sealed class NodeInstruments
{
    /// <summary>The meter's name.</summary>
    public const string MeterName = "Diststore.Node";

    private static readonly KeyValuePair<string, object?> Acknowledged = new("outcome", "acknowledged");
    private static readonly KeyValuePair<string, object?> Refused = new("outcome", "refused");
    private static readonly KeyValuePair<string, object?> NotTaken = new("outcome", "not-taken");
    private static readonly KeyValuePair<string, object?> Unknown = new("outcome", "unknown");

    private readonly KeyValuePair<string, object?> _node;
    private readonly Meter? _meter; // owned by the factory
    private readonly Counter<long>? _batches;
    private readonly Counter<long>? _writes;
    private readonly Counter<long>? _expired;
    private readonly Counter<long>? _synced;
    private readonly Counter<long>? _misses;
    private readonly Counter<long>? _queries;
    private readonly Counter<long>? _queriesAnswered;
    private readonly Counter<long>? _queriesTimedOut;
    private readonly Counter<long>? _answers;
    private readonly Counter<long>? _datagrams;

    /// <param name="node">The node's name.</param>
    /// <param name="meters">Creates the meter. Without it nothing is recorded.</param>
    public NodeInstruments(string node, IMeterFactory? meters)
    {
        _node = NodeMeters.TagOf(node);
        _meter = meters?.CreateFor(node, MeterName);
        _batches = Counter("diststore.batches.ordered", "{batch}", "Batches ordered as the primary.");
        _writes = Counter("diststore.writes", "{write}", "Writes answered as the primary, by outcome.");
        _expired = Counter("diststore.entries.expired", "{entry}", "Expired entries turned into tombstones as the primary.");
        _synced = Counter("diststore.sync.entries", "{entry}", "Entries received while syncing as a learner: in a full sync, or as changes.");
        _misses = Counter("diststore.reads.missed", "{read}", "Reads that were not answered from what the node holds.");
        _queries = Counter("diststore.questions.sent", "{question}", "Who-has queries sent.");
        _queriesAnswered = Counter("diststore.questions.answered", "{question}", "Who-has queries that were answered.");
        _queriesTimedOut = Counter("diststore.questions.timedout", "{question}", "Who-has queries that timed out.");
        _answers = Counter("diststore.questions.answers", "{datagram}", "Answers to who-has queries, including late ones.");
        _datagrams = Counter("diststore.datagrams.refused", "{datagram}", "Datagrams dropped as malformed, not authentic or in excess.");
    }

    /// <summary>Registers the gauges of the node's state.</summary>
    /// <param name="node">The node.</param>
    /// <param name="store">The node's store.</param>
    /// <param name="quota">The limit of the store's data in bytes; 0 for none.</param>
    /// <param name="copies">The node's copies.</param>
    /// <param name="partition">Where the node reads from, and whether its store is whole.</param>
    /// <param name="voters">The voters that the node sees. Any thread.</param>
    public void Observe(Node node, IStore store, long quota, CopyCache copies, Partition partition, Func<VoterReport> voters)
    {
        long? Followed() => partition.ReadSource.Kind == ReadSourceKind.Copies
            ? copies.CurrentState.CompleteThrough?.Sequence ?? 0
            : store.State.Applied.Sequence;

        Gauge("diststore.sequence.pending", null, "The last sequence that the log holds, pending ones included.", () => store.State.Last.Sequence);
        Gauge("diststore.sequence.applied", null, "The last sequence that is applied.", () => store.State.Applied.Sequence);
        Gauge("diststore.sequence.followed", null, "The last sequence of the primary's changes that the node has.", () => Followed());
        Gauge(
            "diststore.sequence.verified", null, "The last sequence at which a scrub found the store whole; 0 for none.", () =>
                partition.Scrubber.VerifiedThrough.Sequence);
        Gauge(
            "diststore.store.differs", null, "1 if the store is not whole, or differs from the primary's; else 0.", () =>
                partition.Scrubber.Warnings.Any() ? 1 : 0);
        Gauge("diststore.epoch", null, "The epoch of the view that the node acts in.", () => store.State.View?.Epoch);
        _meter?.CreateObservableGauge(
            "diststore.role", () => new Measurement<int>(1, _node, new("role", node.Role.ToName())), unit: null, "1 for the role that the node has.");
        _meter?.CreateObservableGauge<double>(
            "diststore.sync.progress",
            () => node.Sync is { } sync ? [new(sync.Done, _node)] : [],
            unit: null,
            "The part of a sync that a learner has received, 0 to 1.");
        _meter?.ObserveAvailability(_node, () => node.Availability);
        Gauge(
            "diststore.masters.missing", null, "1 where no master in sync is alive, so that nothing can be written; else 0.",
            () => node.Availability.Refusal == WriteRefusal.MastersMissing ? 1 : 0);
        Gauge(
            "diststore.voters.missing", "{voter}", "Voters that do not answer this one. Missing if the node is no voter.",
            () => voters() is { Voters: { Length: > 0 } all } ? all.Count(static voter => !voter.Answers) : null);
        Gauge("diststore.store.entries", "{entry}", "Replicated entries that the store holds.", () => store.State.Entries);
        Gauge("diststore.idempotency.memories", "{request}", "Idempotency records that the store holds, without short-lived ones.", () =>
            store.State.Idempotency.Count);
        Gauge("diststore.idempotency.short.size", "By", "Bytes of short-lived idempotency records that the store holds.", () =>
            store.State.ShortIdempotencySize);
        Gauge("diststore.store.local.size", "By", "Bytes of keys and values that the store holds local-only.", () => store.State.LocalBytes);
        Gauge("diststore.store.size", "By", "Live bytes of keys and values that the store holds.", () => store.State.LiveBytes);
        Gauge("diststore.store.limit", "By", "The quota of the store; missing if there is none.", () => quota > 0 ? quota : null);
        Gauge("diststore.copies.entries", "{entry}", "Copies that the node keeps.", () => copies.Count);
        Gauge("diststore.copies.size", "By", "Memory that the copies use.", () => copies.Bytes);
    }

    public void BatchOrdered() => _batches?.Add(1, _node);

    /// <summary>Counts the reply to a write, as the primary.</summary>
    public void WriteAnswered(WriteOutcome status) => _writes?.Add(1, _node, status switch
    {
        WriteOutcome.Created or WriteOutcome.Replaced or WriteOutcome.Deleted or WriteOutcome.Done => Acknowledged,
        WriteOutcome.NotFound or WriteOutcome.ConditionFailed or WriteOutcome.OverQuota or WriteOutcome.Conflict or WriteOutcome.TooLarge
            or WriteOutcome.IdempotencyKeyReused => Refused,
        WriteOutcome.NotPrimary or WriteOutcome.Busy or WriteOutcome.Unavailable or WriteOutcome.Outdated => NotTaken,
        _ => Unknown,
    });

    public void EntryExpired() => _expired?.Add(1, _node);

    public void Synced(SyncKind kind, int entries) =>
        _synced?.Add(entries, _node, new("kind", kind == SyncKind.Full ? "full" : "changes"));

    public void ReadMissed(int keys = 1) => _misses?.Add(keys, _node);

    public void QuerySent() => _queries?.Add(1, _node);

    public void AnswerReceived() => _answers?.Add(1, _node);

    public void QueryAnswered() => _queriesAnswered?.Add(1, _node);

    public void QueryTimedOut() => _queriesTimedOut?.Add(1, _node);

    /// <summary>Any thread.</summary>
    public void DatagramRefused() => _datagrams?.Add(1, _node);

    private Counter<long>? Counter(string name, string unit, string description) => _meter?.CreateCounter<long>(name, unit, description);

    private void Gauge(string name, string? unit, string description, Func<long?> read) =>
        _meter?.CreateObservableGauge<long>(
            name, () => read() is { } value ? [new Measurement<long>(value, _node)] : Array.Empty<Measurement<long>>(), unit, description);
}
