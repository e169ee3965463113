using System.Diagnostics.Metrics;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Writes;

namespace Diststore.Cluster.Context;

/// <summary>
/// The node's counters. Each measurement is tagged with the node's name, because several nodes may run in one process.
/// Node scheduler only.
/// </summary>
internal sealed class NodeInstruments
{
    public const string MeterName = "Diststore.Node";

    private static readonly KeyValuePair<string, object?> AcknowledgedTag = new("outcome", "acknowledged");

    // The primary evaluated the write, and refused it: for instance, a condition failed or the quota is reached.
    private static readonly KeyValuePair<string, object?> RefusedOnEvaluationTag = new("outcome", "refused");

    // The primary did not accept the write for now, whatever its content: for instance, it is busy or was deposed.
    private static readonly KeyValuePair<string, object?> MayBeRetriedTag = new("outcome", "not-taken");

    private static readonly KeyValuePair<string, object?> UnknownTag = new("outcome", "unknown");

    private readonly KeyValuePair<string, object?> _nodeTag;
    private readonly Counter<long>? _batches;
    private readonly Counter<long>? _writes;
    private readonly Counter<double>? _writeTime;
    private readonly Counter<long>? _expiredEntries;
    private readonly Counter<long>? _evictedEntries;
    private readonly Counter<long>? _requeuedPops;
    private readonly Counter<long>? _syncedEntries;
    private readonly Counter<long>? _queriesSent;
    private readonly Counter<long>? _queriesAnswered;
    private readonly Counter<long>? _queriesTimedOut;
    private readonly Counter<long>? _answerDatagrams;
    private readonly Counter<long>? _refusedDatagrams;

    /// <param name="node">The node's name.</param>
    /// <param name="meters">Creates the meter. If null, nothing is recorded.</param>
    public NodeInstruments(string node, IMeterFactory? meters)
    {
        _nodeTag = NodeMeters.TagOf(node);
        Meter = meters?.CreateFor(node, MeterName);
        _batches = Counter("diststore.batches.ordered", "{batch}", "Batches ordered as the primary.");
        _writes = Counter("diststore.writes", "{write}", "Writes answered as the primary, by outcome.");
        _writeTime = Meter?.CreateCounter<double>(
            "diststore.write.time",
            "s",
            "The time of all writes at the primary, by part."
        );
        _expiredEntries = Counter(
            "diststore.entries.expired",
            "{entry}",
            "Expired entries turned into tombstones as the primary."
        );
        _evictedEntries = Counter("diststore.entries.evicted", "{entry}", "Keys evicted as the primary.");
        _requeuedPops = Counter(
            "diststore.pops.requeued",
            "{pop}",
            "Blocking pops whose elements it put back as the primary."
        );
        _syncedEntries = Counter(
            "diststore.sync.entries",
            "{entry}",
            "Entries received while syncing as a learner: in a full sync, or as changes."
        );

        _queriesSent = Counter("diststore.whohas.sent", "{query}", "Who-has queries sent.");
        _queriesAnswered = Counter("diststore.whohas.answered", "{query}", "Who-has queries that were answered.");
        _queriesTimedOut = Counter("diststore.whohas.timedout", "{query}", "Who-has queries that timed out.");
        _answerDatagrams = Counter(
            "diststore.whohas.answers",
            "{datagram}",
            "Answers to who-has queries, including late ones."
        );
        _refusedDatagrams = Counter(
            "diststore.datagrams.refused",
            "{datagram}",
            "Datagrams dropped as malformed, not authentic or in excess."
        );

        // The counters of trouble begin at zero. Otherwise a rate would miss their first increase.
        _writes?.Add(0, _nodeTag, MayBeRetriedTag);
        _writes?.Add(0, _nodeTag, UnknownTag);
        _requeuedPops?.Add(0, _nodeTag);
        _queriesTimedOut?.Add(0, _nodeTag);
        _refusedDatagrams?.Add(0, _nodeTag);
    }

    /// <summary>The meter; null if nothing is recorded. The <see cref="IMeterFactory"/> disposes of it.</summary>
    public Meter? Meter { get; }

    public void BatchOrdered() => _batches?.Add(1, _nodeTag);

    /// <summary>Counts the reply to a write, as the primary.</summary>
    public void WriteAnswered(WriteOutcome status) => _writes?.Add(1, _nodeTag, OutcomeTagOf(status));

    public void WriteTimeSpent(string part, double seconds) => _writeTime?.Add(seconds, _nodeTag, new("part", part));

    public void EntriesExpired(int entries) => _expiredEntries?.Add(entries, _nodeTag);

    public void EntriesEvicted(int entries) => _evictedEntries?.Add(entries, _nodeTag);

    /// <summary>Thread-safe.</summary>
    public void PopRequeued() => _requeuedPops?.Add(1, _nodeTag);

    /// <summary>Counts entries that this node has received as a learner.</summary>
    public void Synced(SyncKind kind, int entries) =>
        _syncedEntries?.Add(entries, _nodeTag, new("kind", kind == SyncKind.Full ? "full" : "changes"));

    public void QuerySent() => _queriesSent?.Add(1, _nodeTag);

    /// <summary>
    /// Counts one datagram that answers a who-has query. One query can get several answers, and late answers count too.
    /// </summary>
    public void AnswerReceived() => _answerDatagrams?.Add(1, _nodeTag);

    /// <summary>Counts a who-has query that was answered in time.</summary>
    public void QueryAnswered() => _queriesAnswered?.Add(1, _nodeTag);

    public void QueryTimedOut() => _queriesTimedOut?.Add(1, _nodeTag);

    /// <summary>Counts a dropped datagram. Thread-safe.</summary>
    public void DatagramRefused() => _refusedDatagrams?.Add(1, _nodeTag);

    private static KeyValuePair<string, object?> OutcomeTagOf(WriteOutcome status) =>
        status switch
        {
            WriteOutcome.Created or WriteOutcome.Replaced or WriteOutcome.Deleted or WriteOutcome.Done =>
                AcknowledgedTag,
            WriteOutcome.NotFound or WriteOutcome.ConditionFailed or WriteOutcome.Conflict => RefusedOnEvaluationTag,
            WriteOutcome.OverQuota
            or WriteOutcome.TooLarge
            or WriteOutcome.IdempotencyKeyReused
            or WriteOutcome.EvaluationFailed => RefusedOnEvaluationTag,
            WriteOutcome.NotPrimary
            or WriteOutcome.Busy
            or WriteOutcome.Unavailable
            or WriteOutcome.PositionExpired
            or WriteOutcome.RecordsScarce => MayBeRetriedTag,
            _ => UnknownTag,
        };

    private Counter<long>? Counter(string name, string unit, string description) =>
        Meter?.CreateCounter<long>(name, unit, description);
}
