using Diststore.Cluster.Context;
using Diststore.Cluster.Replication.Primary.Reads;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;

namespace Diststore.Cluster.Replication.Primary;

/// <summary>
/// Serves the <see cref="MessageBacklog"/> to the processes that have subscribers. Each process polls with the log
/// position that it has reached, so it can continue at any primary whose backlog covers that position. A process gets
/// every message once, or a refusal with <see cref="RefusalCode.Gone"/>. Node scheduler only.
/// </summary>
/// <remarks>
/// The broker keeps a <em>session</em> for each process that polls. Delivery does not depend on it. Sessions only let
/// publishers wait for their subscribers, and count them.
/// </remarks>
internal sealed class PubSubBroker(
    NodeContext context,
    PrimaryState primary,
    PrimaryVerifier verifier,
    MessageBacklog backlog
)
{
    /// <summary>Limits the sessions. Further processes get their messages, but no publisher waits for them.</summary>
    public const int MaxSessions = 4096;

    /// <summary>A session is closed if it was not polled for this long. Until then, publishers wait for it.</summary>
    public static readonly TimeSpan MaxSilence = TimeSpan.FromSeconds(1);

    /// <summary>The longest wait of a publisher. A silent session is closed before it ends.</summary>
    public static readonly TimeSpan MaxDrainTime = 1.4 * MaxSilence;

    // After a takeover, publishers wait this long for the sessions of the previous primary. A later session still gets
    // all messages, but its subscribers are missing in the replies to PUBLISH.
    private static readonly TimeSpan TakeoverWait = TimeSpan.FromMilliseconds(200);

    private static readonly TimeSpan PollWait = MaxSilence / 2;
    private static readonly Refusal Gap = new(
        RefusalCode.Gone,
        "the primary no longer has the messages that follow, or never had them"
    );

    private readonly Dictionary<Guid, Session> _sessions = [];
    private readonly AsyncCondition _messagesAdded = new();
    private readonly AsyncCondition _messagesOrEventsAdded = new();
    private readonly AsyncCondition _confirmed = new();

    // The lowest Session.ConfirmedOffset.
    private long _confirmedOffset = long.MaxValue;

    // An empty log shows that there was no earlier primary.
    private readonly bool _hasPredecessor = context.State.Last != LogPosition.Zero;
    private long? _startedAt;
    private long _offsetAtStart;

    /// <summary>True while the sessions of the previous primary may still be on their way to this one.</summary>
    public bool AwaitsSessions => HasTakenOverWithin(MaxSilence);

    /// <summary>True if publishers must wait for sessions.</summary>
    public bool MayHaveSessions => _sessions.Count > 0 || HasTakenOverWithin(TakeoverWait);

    /// <summary>Returns the subscriptions of the processes that still poll. Any thread may read the result.</summary>
    public Subscriptions[] ListSubscriptions()
    {
        CloseSilentSessions();
        return [.. _sessions.Values.Select(static session => session.Subscriptions)];
    }

    /// <summary>Begins to serve. Called when the primary has applied the whole log that it took over.</summary>
    public void Start()
    {
        _startedAt = context.Timestamp;
        backlog.ResetUnlessAt(context.State.Applied);
        backlog.ClearReceivers();
        _offsetAtStart = backlog.Messages.EndOffset;
    }

    /// <summary>Returns whether PUBLISH must wait, because a session has too many unconfirmed messages.</summary>
    public bool IsFull()
    {
        // A session that is still on its way has confirmed nothing since the takeover.
        if (AwaitsSessions && backlog.Messages.EndOffset - _offsetAtStart >= MessageBacklog.MaxUnconfirmedBytes)
        {
            return true;
        }

        if (backlog.Messages.EndOffset - _confirmedOffset >= MessageBacklog.MaxUnconfirmedBytes)
        {
            CloseSilentSessions();
        }

        return backlog.Messages.EndOffset - _confirmedOffset >= MessageBacklog.MaxUnconfirmedBytes;
    }

    /// <summary>Wakes the polls that wait for the messages or keyspace events of an applied batch.</summary>
    public void OnApplied(Batch batch)
    {
        if (batch.Messages is [.., { IsEvent: false }])
        {
            Wake();
        }
        else if (batch.Messages is [_, ..])
        {
            _messagesOrEventsAdded.NotifyAll();
        }
    }

    /// <summary>
    /// Ends the wait of all polls, so that their processes learn the newest position. That is needed when the view
    /// changes, because the backlog of a master that has just joined covers no older position.
    /// </summary>
    public void Wake()
    {
        _messagesAdded.NotifyAll();
        _messagesOrEventsAdded.NotifyAll();
    }

    public async Task<Reply<MessageReply>> HandleAsync(MessageRequest request)
    {
        // A position of a later epoch shows that this node was deposed.
        if (!primary.IsReady || request.Position?.Epoch > primary.View.Epoch)
        {
            return primary.NotPrimary;
        }

        switch (request.Kind)
        {
            case MessageRequestKind.Drain:
                return await DrainAsync(request);
            case MessageRequestKind.Leave:
                _sessions.Remove(request.Session);
                CloseSilentSessions();
                return new MessageReply();
            default:
                return await PollAsync(request);
        }
    }

    private bool HasTakenOverWithin(TimeSpan time) =>
        _hasPredecessor && (_startedAt is not { } startedAt || context.TimeSince(startedAt) < time);

    private async Task<Reply<MessageReply>> DrainAsync(MessageRequest request)
    {
        if (request.Position is not { } position || backlog.Messages.Find(position) is not { } publication)
        {
            return new MessageReply();
        }

        long began = context.Timestamp;
        while (HasTakenOverWithin(TakeoverWait) || _confirmedOffset < publication.EndOffset)
        {
            if (context.TimeSince(began) >= MaxDrainTime)
            {
                break;
            }

            if (!await _confirmed.WaitAsync(TakeoverWait / 4, context.Time, context.Stopping))
            {
                CloseSilentSessions();
            }

            if (primary.HasEnded)
            {
                return primary.NotPrimary;
            }
        }

        return new MessageReply(Receivers: publication.Receivers?.ToArray());
    }

    private async Task<Reply<MessageReply>> PollAsync(MessageRequest request)
    {
        // An urgent poll brings its process to the end of the log before a subscription begins. A deposed primary would
        // report an earlier end, and the subscriber would get messages from before its subscription.
        if (request.IsUrgent && !await verifier.VerifyForReadAsync())
        {
            return primary.NotPrimary;
        }

        Guid timeline = request.Position is null ? primary.View.Timeline : request.Timeline;
        LogPosition position = request.Position ?? backlog.End;
        if (!Covers(timeline, position))
        {
            return Gap;
        }

        Session session = Confirm(request, position);
        TakeReport(session, request);
        bool lacksReport = session.Report < request.Report && _sessions.ContainsKey(request.Session);
        session.ActivePolls++;
        try
        {
            // A primary that is cut off must refuse, so that the process looks for the next one.
            if (!await verifier.IsCurrentAsync(MaxSilence))
            {
                return primary.NotPrimary;
            }

            if (!request.IsUrgent && !lacksReport && !backlog.HasMessagesAfter(position, request.WantsEvents))
            {
                AsyncCondition added = request.WantsEvents ? _messagesOrEventsAdded : _messagesAdded;
                await added.WaitAsync(PollWait, context.Time, context.Stopping);
            }

            // If the backlog has changed meanwhile, the next poll decides whether there is a gap.
            return Covers(timeline, position)
                ? backlog.Read(position, request.WantsEvents) with
                {
                    LacksReport = lacksReport,
                }
                : primary.NotPrimary;
        }
        finally
        {
            session.ActivePolls--;
            session.PolledAt = context.Timestamp;
        }
    }

    private bool Covers(Guid timeline, LogPosition position) =>
        backlog.Covers(timeline, position) && context.State.Epochs.Contains(position, backlog.End);

    // Records that the process of a poll has delivered all messages through a position. Returns its session.
    private Session Confirm(MessageRequest poll, LogPosition position)
    {
        Session session = _sessions.GetValueOrDefault(poll.Session) ?? new Session();
        if (_sessions.Count < MaxSessions)
        {
            _sessions[poll.Session] = session;
        }

        // A repeated or delayed poll has the receivers of messages that are counted already.
        long offset = backlog.Messages.OffsetAfter(position);
        if (offset > session.ConfirmedOffset)
        {
            backlog.AddReceivers(position, poll.Receivers);
            session.ConfirmedOffset = offset;
        }

        session.PolledAt = context.Timestamp;
        CloseSilentSessions();
        return session;
    }

    // Ignores a report that is repeated or delayed, or whose predecessor is missing.
    private void TakeReport(Session session, MessageRequest poll)
    {
        bool isNext = poll.IsFirstReport ? poll.Report > session.Report : poll.Report == session.Report + 1;
        if (poll.Counts is null || !isNext)
        {
            return;
        }

        session.Report = poll.Report;
        session.Subscriptions = poll.IsFirstReport ? new() : session.Subscriptions;
        Array.ForEach(poll.Counts, session.Subscriptions.Set);

        // The process has abandoned its waiting poll for this one. Such polls would pile up, and each get all messages.
        Wake();
    }

    // Also wakes the publishers if all remaining sessions have confirmed further messages.
    private void CloseSilentSessions()
    {
        long before = _confirmedOffset;
        _confirmedOffset = long.MaxValue;
        long now = context.Timestamp;
        foreach ((Guid id, Session session) in _sessions)
        {
            if (session.ActivePolls == 0 && context.Time.GetElapsedTime(session.PolledAt, now) > MaxSilence)
            {
                _sessions.Remove(id);
            }
            else
            {
                _confirmedOffset = Math.Min(_confirmedOffset, session.ConfirmedOffset);
            }
        }

        if (_confirmedOffset > before)
        {
            _confirmed.NotifyAll();
        }
    }

    private sealed class Session
    {
        /// <summary>The <see cref="Publication.EndOffset"/> through which the process has confirmed messages.</summary>
        public long ConfirmedOffset { get; set; } = -1;

        public Subscriptions Subscriptions { get; set; } = new();

        /// <summary>The last <see cref="MessageRequest.Report"/> that <see cref="Subscriptions"/> contains.</summary>
        public long Report { get; set; }

        public int ActivePolls { get; set; }

        /// <summary>The timestamp at which the last poll began or ended.</summary>
        public long PolledAt { get; set; }
    }
}
