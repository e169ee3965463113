using Diststore.Contracts;
using Diststore.Core.Model;
using Diststore.Core.Model.Monitoring;

namespace Diststore.Grains.Events;

/// <summary>
/// The latest events that a node knows, in memory: its own events and those of other nodes. When the node restarts
/// within its process, the new node can use the same event log. Thread-safe.
/// </summary>
public sealed class EventLog
{
    /// <summary>
    /// Limits the events of one kind that a node records in a minute. Further events appear only in the text log of the
    /// process.
    /// </summary>
    public const int MaxPerMinute = 30;

    private static readonly TimeSpan Minute = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan ClockTolerance = TimeSpan.FromSeconds(2);

    private readonly TimeProvider _time;
    private readonly Guid _eventLogId = Guid.NewGuid();
    private readonly Lock _lock = new();

    // The events by id. Guarded by _lock, like all following fields.
    private readonly Dictionary<string, StoredEvent> _events = [];

    // For each kind of event: the timestamp at which its current minute began, and the number of events since then.
    private readonly Dictionary<string, (long Since, int Count)> _countsByKind = [];
    private long _revision; // increases with each stored event
    private long _ownEventCount; // makes the ids of this node's events unique
    private TaskCompletionSource _nextRecorded = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <summary>Creates an empty event log for the node of that name.</summary>
    public EventLog(string node, TimeProvider time)
    {
        Node = node;
        Recorder = new EventRecorder(node, Record);
        _time = time;
    }

    /// <summary>Records the events of this node.</summary>
    public EventRecorder Recorder { get; }

    /// <summary>Returns the cluster's time, or null while the node does not know it. Must be thread-safe.</summary>
    internal Func<DateTimeOffset?> ClusterTime { get; set; } = static () => null;

    internal string Node { get; }

    /// <summary>Completes when this node has recorded another event.</summary>
    internal Task NextRecorded
    {
        get
        {
            lock (_lock)
            {
                return _nextRecorded.Task;
            }
        }
    }

    /// <summary>Records an event of this node. Ignores it if there are too many of its kind.</summary>
    internal void Record(EventDraft draft)
    {
        TaskCompletionSource recorded;
        lock (_lock)
        {
            if (!CountAndCheckRate(draft.Kind))
            {
                return;
            }

            // SharedId is set if several nodes can record the same event, and is the same on all of them. IsSeenByAll
            // means that every node records the event itself, so the event need not be sent.
            string id = draft.SharedId ?? NextEventId();
            DateTimeOffset now = _time.GetUtcNow();
            TimeSpan correction = FindCorrection(now);
            EventDraft corrected = draft with { Time = draft.Time + correction };
            StoreIfNewOrEarlier(corrected.ToEvent(id, now + correction, Node), isToSend: !draft.IsSeenByAll);
            DropEventsBeyondLimit();
            recorded = _nextRecorded;
            _nextRecorded = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        }

        recorded.SetResult();
    }

    internal void Add(IEnumerable<ClusterEvent> events)
    {
        lock (_lock)
        {
            foreach (ClusterEvent clusterEvent in events)
            {
                StoreIfNewOrEarlier(clusterEvent, isToSend: false);
            }

            DropEventsBeyondLimit();
        }
    }

    /// <summary>Returns the latest events, the newest first.</summary>
    internal ClusterEvent[] Latest(int limit)
    {
        lock (_lock)
        {
            return
            [
                .. _events
                    .Values.Select(static stored => stored.Event)
                    .OrderByDescending(static clusterEvent => clusterEvent.Time)
                    .ThenByDescending(static clusterEvent => clusterEvent.Id.Length) // an id ends with a number
                    .ThenByDescending(static clusterEvent => clusterEvent.Id, StringComparer.Ordinal)
                    .Take(limit),
            ];
        }
    }

    /// <summary>Returns the time of the latest event of a kind, or <see langword="null"/>.</summary>
    internal DateTimeOffset? LatestTimeOf(string kind)
    {
        lock (_lock)
        {
            return _events
                .Values.Where(stored => stored.Event.Kind == kind)
                .Max(static stored => (DateTimeOffset?)stored.Event.Time);
        }
    }

    /// <summary>Returns the events that a reader has not yet read.</summary>
    /// <param name="log">
    /// The id of the event log that the reader read last. Each start of this process creates an event log with a new
    /// id. With an earlier id, the reader gets all events.
    /// </param>
    /// <param name="after">The revision through which the reader has read that event log.</param>
    /// <param name="onlyToSend">
    /// True to return only the events that this node must send to the others: its own events, except for those that
    /// every node records itself.
    /// </param>
    internal EventPage Read(Guid log, long after, bool onlyToSend = false)
    {
        lock (_lock)
        {
            long readAfterRevision = log == _eventLogId ? after : 0;
            IEnumerable<StoredEvent> unread = _events.Values.Where(stored => stored.Revision > readAfterRevision);
            if (onlyToSend)
            {
                unread = unread.Where(static stored => stored.IsToSend);
            }

            return new EventPage(_eventLogId, _revision, [.. unread.Select(static stored => stored.Event)]);
        }
    }

    // The events of all nodes are sorted by time, so those of a wrong clock would stay at one end. A clock that is
    // nearly right orders them better than this node's copy of the cluster's time, which lags by a call.
    private TimeSpan FindCorrection(DateTimeOffset now)
    {
        TimeSpan correction = (ClusterTime() ?? now) - now;
        return correction.Duration() > ClockTolerance ? correction : TimeSpan.Zero;
    }

    private string NextEventId()
    {
        _ownEventCount++;
        return $"{Node}-{_eventLogId.ToString()[..8]}-{_ownEventCount}";
    }

    // Counts an event of this kind. Returns false if there were too many in the current minute.
    private bool CountAndCheckRate(string kind)
    {
        (long since, int count) = _countsByKind.GetValueOrDefault(kind);
        if (count == 0 || _time.GetElapsedTime(since) >= Minute)
        {
            since = _time.GetTimestamp();
            count = 0;
        }

        count++;
        _countsByKind[kind] = (since, count);
        return count <= MaxPerMinute;
    }

    // Several nodes record the start or stop of a node, under the same event id but at different times. The earliest
    // record replaces the others, so that all nodes agree.
    private void StoreIfNewOrEarlier(ClusterEvent clusterEvent, bool isToSend)
    {
        if (_events.TryGetValue(clusterEvent.Id, out StoredEvent? known) && known.Event.Time <= clusterEvent.Time)
        {
            return;
        }

        _revision++;
        _events[clusterEvent.Id] = new StoredEvent(clusterEvent, _revision, isToSend);
    }

    // Drops the oldest event of the most frequent kind, until at most MaxEvents remain. So a flood of one kind, such as
    // refused connections, does not displace rare events, such as elections.
    private void DropEventsBeyondLimit()
    {
        if (_events.Count <= IClusterEvents.MaxEvents)
        {
            return;
        }

        Queue<ClusterEvent>[] kinds =
        [
            .. _events
                .Values.Select(static stored => stored.Event)
                .OrderBy(static clusterEvent => clusterEvent.Time)
                .ThenBy(static clusterEvent => clusterEvent.Id.Length) // an id ends with a number
                .ThenBy(static clusterEvent => clusterEvent.Id, StringComparer.Ordinal)
                .GroupBy(static clusterEvent => clusterEvent.Kind)
                .OrderBy(static kind => kind.Key, StringComparer.Ordinal)
                .Select(static kind => new Queue<ClusterEvent>(kind)),
        ];
        while (_events.Count > IClusterEvents.MaxEvents)
        {
            Queue<ClusterEvent> mostFrequent = kinds.MaxBy(static kind => kind.Count)!;
            ClusterEvent oldest = mostFrequent.Dequeue();
            _events.Remove(oldest.Id);
        }
    }

    // Revision is the value of _revision when the event was stored. IsToSend is true if this node must send the event
    // to the other nodes.
    private sealed record StoredEvent(ClusterEvent Event, long Revision, bool IsToSend);
}
