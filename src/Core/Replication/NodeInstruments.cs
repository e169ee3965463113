using System.Diagnostics.Metrics;
using Diststore.Core.Model;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;

namespace Diststore.Core.Replication;

/// <summary>
/// The node's counters. Each measurement has the node's name, because several nodes may run in one process. Node
/// scheduler only.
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
        Meter = meters?.CreateFor(node, MeterName);
        _batches = Counter("diststore.batches.ordered", "{batch}", "Batches ordered as the primary.");
        _writes = Counter("diststore.writes", "{write}", "Writes answered as the primary, by outcome.");
        _expired = Counter(
            "diststore.entries.expired",
            "{entry}",
            "Expired entries turned into tombstones as the primary."
        );
        _synced = Counter(
            "diststore.sync.entries",
            "{entry}",
            "Entries received while syncing as a learner: in a full sync, or as changes."
        );
        _misses = Counter("diststore.reads.missed", "{read}", "Reads that were not answered from what the node holds.");
        _queries = Counter("diststore.questions.sent", "{question}", "Who-has queries sent.");
        _queriesAnswered = Counter("diststore.questions.answered", "{question}", "Who-has queries that were answered.");
        _queriesTimedOut = Counter("diststore.questions.timedout", "{question}", "Who-has queries that timed out.");
        _answers = Counter(
            "diststore.questions.answers",
            "{datagram}",
            "Answers to who-has queries, including late ones."
        );
        _datagrams = Counter(
            "diststore.datagrams.refused",
            "{datagram}",
            "Datagrams dropped as malformed, not authentic or in excess."
        );
    }

    /// <summary>The meter; null if nothing is recorded. The factory owns it.</summary>
    public Meter? Meter { get; }

    public void BatchOrdered() => _batches?.Add(1, _node);

    /// <summary>Counts the reply to a write, as the primary.</summary>
    public void WriteAnswered(WriteOutcome status) => _writes?.Add(1, _node, OutcomeTagOf(status));

    public void EntryExpired() => _expired?.Add(1, _node);

    public void Synced(SyncKind kind, int entries) =>
        _synced?.Add(entries, _node, new("kind", kind == SyncKind.Full ? "full" : "changes"));

    public void ReadMissed(int keys = 1) => _misses?.Add(keys, _node);

    public void QuerySent() => _queries?.Add(1, _node);

    public void AnswerReceived() => _answers?.Add(1, _node);

    public void QueryAnswered() => _queriesAnswered?.Add(1, _node);

    public void QueryTimedOut() => _queriesTimedOut?.Add(1, _node);

    /// <summary>Counts a dropped datagram. Thread-safe.</summary>
    public void DatagramRefused() => _datagrams?.Add(1, _node);

    private static KeyValuePair<string, object?> OutcomeTagOf(WriteOutcome status) =>
        status switch
        {
            WriteOutcome.Created or WriteOutcome.Replaced or WriteOutcome.Deleted or WriteOutcome.Done => Acknowledged,
            WriteOutcome.NotFound or WriteOutcome.ConditionFailed or WriteOutcome.Conflict => Refused,
            WriteOutcome.OverQuota or WriteOutcome.TooLarge or WriteOutcome.IdempotencyKeyReused => Refused,
            WriteOutcome.NotPrimary or WriteOutcome.Busy or WriteOutcome.Unavailable or WriteOutcome.Outdated =>
                NotTaken,
            _ => Unknown,
        };

    private Counter<long>? Counter(string name, string unit, string description) =>
        Meter?.CreateCounter<long>(name, unit, description);
}
