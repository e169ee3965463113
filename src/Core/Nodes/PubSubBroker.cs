using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;
using Diststore.Core.Replication;

namespace Diststore.Core.Nodes;

/// <summary>
/// Delivers each published message to all processes that have subscribers, in the same order for
/// all. Only the broker of the primary does this. Each process with subscribers opens a session there, and polls it for
/// messages. Each poll also confirms the messages of the previous reply. A process gets every message once, or the
/// outcome <see cref="MessageOutcome.Gap"/> if its session is closed. Node scheduler only.
/// </summary>
internal sealed class PubSubBroker(NodeContext context, RoleManager roleManager, PrimaryLocator locator)
{
    /// <summary>
    /// Limits the total size of the messages that not all sessions have confirmed yet. Further messages are refused.
    /// </summary>
    public const int MaxBytes = 16 << 20;

    /// <summary>
    /// Limits the keyspace events that not all their sessions have confirmed yet: about 50,000. Further ones are lost.
    /// </summary>
    public const int MaxEventBytes = 4 << 20;

    /// <summary>Limits the number of sessions, and of remembered publishers.</summary>
    public const int MaxProcesses = 4096;

    /// <summary>
    /// A session is <em>silent</em>, and is closed, if it was not polled for this long. Until it is closed, all
    /// publishers wait for its confirmation.
    /// </summary>
    public static readonly TimeSpan MaxSilence = TimeSpan.FromSeconds(1);

    // Limits the size of the messages in the reply to a poll. A Delivery is never split, so the last Delivery of a
    // reply can exceed the limit.
    private const int MaxReplyBytes = 1 << 20;

    // The longest time for which a poll waits for new messages.
    private static readonly TimeSpan PollWait = TimeSpan.FromMilliseconds(500);

    // The longest time for which a publisher waits for the confirmations of all sessions. It is longer than MaxSilence,
    // so that a silent session is closed before the wait ends. The reply to the publisher counts only confirmed
    // receivers.
    private static readonly TimeSpan PublishWait = MaxSilence + TimeSpan.FromMilliseconds(400);

    private static readonly MessageReply Done = new(MessageOutcome.Done);

    private readonly Dictionary<Guid, BrokerSession> _sessions = [];

    // The highest MessageRequest.Number of each publisher, if above 0. A publisher raises its number after each request
    // with an unknown outcome. So a request with a lower number was delayed. It is refused, because its messages would
    // arrive after newer ones. Above MaxProcesses publishers, the one that was added first is forgotten.
    private readonly OrderedDictionary<Guid, long> _highestNumberByPublisher = [];

    // Apart, so that a flood of events refuses no message, and closes no session.
    private readonly Backlog _messages = new();
    private readonly Backlog _events = new();

    /// <summary>
    /// Closes all sessions if this node is not the primary. Another primary may have delivered messages meanwhile.
    /// </summary>
    public void OnViewEntered()
    {
        if (roleManager.Primary is null)
        {
            CloseAll();
        }
    }

    /// <summary>
    /// Delivers the messages of a committed batch. They cannot be refused any more. So if they would exceed
    /// <see cref="MaxBytes"/>, all sessions are closed, which tells the subscribers that they have missed messages.
    /// Keyspace events come in a call of their own. Returns false if there is no session.
    /// </summary>
    public bool OnCommitted(Message[] messages)
    {
        CloseSilentSessions();
        if (messages is [{ Event: not KeyEventMask.None }, ..])
        {
            EnqueueEvents(messages);
            return _sessions.Count > 0;
        }

        var delivery = new Delivery(messages, _messages);
        if (_messages.Bytes > 0 && _messages.Bytes + delivery.Bytes > MaxBytes)
        {
            CloseAll();
        }

        Enqueue(delivery, [.. _sessions.Values]);
        return _sessions.Count > 0;
    }

    /// <summary>Sends a request of this process to the primary.</summary>
    public async Task<MessageReply> SendAsync(MessageRequest request)
    {
        MessageReply? reply = await locator.CallPrimaryAsync<MessageReply>(view => SendOnceAsync(view, request));
        return reply ?? new MessageReply(MessageOutcome.Unavailable);
    }

    /// <summary>Handles a request of any process. Only the primary accepts it.</summary>
    public async Task<MessageReply> HandleAsync(MessageRequest request)
    {
        // request.Id is the id of a session or of a publisher; for a publisher, session is null. ActivePolls keeps the
        // session from being closed as silent while the primary verifies its role.
        BrokerSession? session = _sessions.GetValueOrDefault(request.Id);
        if (session is not null)
        {
            session.ActivePolls++;
            session.EventSwitch = Math.Max(session.EventSwitch, request.EventSwitch);
        }

        try
        {
            // A primary that is cut off must refuse. Otherwise its subscribers would stay connected, and would miss the
            // messages that the new primary delivers.
            if (roleManager.Primary is not { } primary || !await primary.Verifier.IsCurrentAsync(MaxSilence))
            {
                return new MessageReply(MessageOutcome.Unavailable, View: roleManager.Views.Newest);
            }

            switch (request.Kind)
            {
                case MessageRequestKind.Publish:
                    return await PublishAsync(request);
                case MessageRequestKind.Drain:
                    await WaitForSessionsAsync(_messages.Last);
                    return Done;
                case MessageRequestKind.StartEvents:
                    await WaitForSessionsAsync(_events.Last);
                    return session is null ? new MessageReply(MessageOutcome.Gap) : Done;
                case MessageRequestKind.Join:
                    return Join();
                case MessageRequestKind.Poll:
                    if (session is null)
                    {
                        return new MessageReply(MessageOutcome.Gap);
                    }

                    return await PollAsync(session, request);
                default: // MessageRequestKind.Leave
                    Close(request.Id);
                    return Done;
            }
        }
        finally
        {
            if (session is not null)
            {
                session.ActivePolls--;
                session.PolledAt = context.Timestamp;
            }
        }
    }

    private async Task<PrimaryAttempt<MessageReply>> SendOnceAsync(MasterView view, MessageRequest request)
    {
        MessageReply? reply;
        if (roleManager.Primary is not null)
        {
            reply = await HandleAsync(request);
        }
        else
        {
            TimeSpan timeout = PublishWait + context.Settings.ReplyTimeout;
            reply = await context.CallAsync(view.Primary.Name, peer => peer.CallBrokerOnPrimaryAsync(request), timeout);
        }

        // Without a reply, the primary may have delivered the messages. A second attempt could deliver them twice.
        if (reply is null && !request.IsRepeatable)
        {
            locator.OnPrimaryFailed(view, repliedView: null);
            return new MessageReply(MessageOutcome.Unknown);
        }

        if (reply is null || reply.Outcome == MessageOutcome.Unavailable)
        {
            return PrimaryAttempt<MessageReply>.Failed(reply?.View);
        }

        return reply;
    }

    // Opens a session, and returns its id.
    private MessageReply Join()
    {
        CloseSilentSessions();
        Guid id = RandomIds.Create(context.Random);
        if (_sessions.Count >= MaxProcesses)
        {
            return new MessageReply(MessageOutcome.Refused);
        }

        var session = new BrokerSession { PolledAt = context.Timestamp };
        if (!_sessions.TryAdd(id, session))
        {
            return new MessageReply(MessageOutcome.Refused);
        }

        return Done with
        {
            BrokerSession = id,
        };
    }

    private async Task<MessageReply> PublishAsync(MessageRequest request)
    {
        var delivery = new Delivery(request.Messages ?? [], _messages);
        bool isLate = request.Number < _highestNumberByPublisher.GetValueOrDefault(request.Id);
        if (isLate || _messages.Bytes + delivery.Bytes > MaxBytes)
        {
            return new MessageReply(MessageOutcome.Refused);
        }

        if (request.Number > 0)
        {
            _highestNumberByPublisher[request.Id] = request.Number;
        }

        if (_highestNumberByPublisher.Count > MaxProcesses)
        {
            _highestNumberByPublisher.RemoveAt(0);
        }

        CloseSilentSessions();
        Enqueue(delivery, [.. _sessions.Values]);
        await WaitForSessionsAsync(delivery);
        return Done with { Receivers = [.. delivery.Receivers] };
    }

    private async Task WaitForSessionsAsync(Delivery? delivery)
    {
        long began = context.Timestamp;
        while (delivery?.UnconfirmedSessions > 0 && context.TimeSince(began) < PublishWait)
        {
            // Wakes several times within MaxSilence, to close the silent sessions whose confirmation will never come.
            await delivery.Confirmed.WaitAsync(MaxSilence / 5, context.Time, context.Stopping);
            CloseSilentSessions();
        }
    }

    private void EnqueueEvents(Message[] events)
    {
        var delivery = new Delivery(events, _events);
        if (_events.Bytes + delivery.Bytes > MaxEventBytes)
        {
            delivery = new Delivery([Message.LostEvents], _events);
        }

        Enqueue(delivery, [.. _sessions.Values.Where(static session => long.IsOddInteger(session.EventSwitch))]);
    }

    private static void Enqueue(Delivery delivery, BrokerSession[] sessions)
    {
        if (delivery.Messages.Length > 0 && sessions.Length > 0)
        {
            delivery.Backlog.Last = delivery;
            delivery.Backlog.Bytes += delivery.Bytes;
            delivery.UnconfirmedSessions = sessions.Length;
            foreach (BrokerSession session in sessions)
            {
                session.Waiting.Enqueue(delivery);
            }

            // Wake the polls only after all sessions have the messages, because a woken poll can continue at once.
            foreach (BrokerSession session in sessions)
            {
                session.Changed.NotifyAll();
            }
        }
    }

    // request.Number is the number of the last reply with messages that the process has received. So a poll confirms
    // that reply. If a reply was lost, the process repeats its poll with the old number, and gets the same messages.
    private async Task<MessageReply> PollAsync(BrokerSession session, MessageRequest request)
    {
        if (request.Number == session.LastReplyNumber && session.Sent.Count > 0)
        {
            Delivery[] confirmed = [.. session.Sent];
            session.Sent.Clear();
            Confirm(confirmed, request.Receivers ?? []);
        }

        if (session.Sent.Count + session.Waiting.Count == 0)
        {
            await session.Changed.WaitAsync(PollWait, context.Time, context.Stopping);
        }

        // While the last reply is unconfirmed (Sent is not empty), the only valid poll is a repeated one, which still
        // has the number of the reply before. Otherwise a valid poll has the number of the last reply. A poll with
        // another number was delayed, and must not take messages, because its sender no longer waits for a reply.
        long expectedNumber = session.Sent.Count > 0 ? session.LastReplyNumber - 1 : session.LastReplyNumber;
        if (!_sessions.ContainsKey(request.Id) || request.Number != expectedNumber)
        {
            return new MessageReply(MessageOutcome.Gap);
        }

        if (session.Sent.Count == 0 && session.Waiting.Count > 0)
        {
            session.LastReplyNumber++;
            int bytes = 0;
            while (bytes < MaxReplyBytes && session.Waiting.TryDequeue(out Delivery? next))
            {
                session.Sent.Add(next);
                bytes += next.Bytes;
            }
        }

        if (session.Sent.Count == 0)
        {
            return Done;
        }

        Message[] messages = [.. session.Sent.SelectMany(static delivery => delivery.Messages)];
        return Done with { Messages = messages };
    }

    // Records that one session is done with these deliveries. For each message of the deliveries, in order, receivers
    // has the number of subscribers that got the message in the session's process.
    private static void Confirm(Delivery[] deliveries, int[] receivers)
    {
        int next = 0;
        foreach (Delivery delivery in deliveries)
        {
            for (int i = 0; i < delivery.Receivers.Length && next < receivers.Length; i++)
            {
                delivery.Receivers[i] += receivers[next];
                next++;
            }

            delivery.UnconfirmedSessions--;
            if (delivery.UnconfirmedSessions == 0)
            {
                delivery.Backlog.Bytes -= delivery.Bytes;
                delivery.Confirmed.NotifyAll();
            }
        }
    }

    private void CloseSilentSessions()
    {
        Guid[] silent = [.. _sessions.Keys.Where(id => IsSilent(_sessions[id]))];
        foreach (Guid id in silent)
        {
            Close(id);
        }
    }

    private bool IsSilent(BrokerSession session) =>
        session.ActivePolls == 0 && context.TimeSince(session.PolledAt) > MaxSilence;

    private void CloseAll() => Array.ForEach([.. _sessions.Keys], Close);

    private void Close(Guid id)
    {
        if (_sessions.Remove(id, out BrokerSession? session))
        {
            Delivery[] unconfirmed = [.. session.Sent, .. session.Waiting];
            session.Sent.Clear();
            session.Waiting.Clear();
            Confirm(unconfirmed, receivers: []);
            session.Changed.NotifyAll();
        }
    }

    // The session of one process that has subscribers.
    private sealed class BrokerSession
    {
        /// <summary>The deliveries that no reply has carried yet.</summary>
        public Queue<Delivery> Waiting { get; } = new();

        /// <summary>The deliveries of the reply <see cref="LastReplyNumber"/>, until a poll confirms them.</summary>
        public List<Delivery> Sent { get; } = [];

        /// <summary>Wakes the waiting polls when messages arrive or the session is closed.</summary>
        public AsyncCondition Changed { get; } = new();

        /// <summary>The number of the last reply that had messages. Such replies are numbered from 1.</summary>
        public long LastReplyNumber { get; set; }

        public int ActivePolls { get; set; }

        /// <summary>The highest <see cref="MessageRequest.EventSwitch"/> so far.</summary>
        public long EventSwitch { get; set; }

        /// <summary>The timestamp at which the last poll ended.</summary>
        public long PolledAt { get; set; }
    }

    // The deliveries of one kind that not all their sessions have confirmed yet.
    private sealed class Backlog
    {
        public long Bytes { get; set; }

        /// <summary>The newest delivery. Sessions confirm in order, so this one is confirmed last.</summary>
        public Delivery? Last { get; set; }
    }

    // The messages of one publish request or batch, on their way to the sessions.
    private sealed class Delivery(Message[] messages, Backlog backlog)
    {
        public Backlog Backlog => backlog;

        public Message[] Messages => messages;

        public int Bytes { get; } = messages.Sum(static message => message.SizeBytes);

        /// <summary>
        /// For each message, the number of subscribers that got it, summed over the confirming sessions.
        /// </summary>
        public int[] Receivers { get; } = new int[messages.Length];

        /// <summary>Wakes the publisher when every session has confirmed this delivery or is closed.</summary>
        public AsyncCondition Confirmed { get; } = new();

        public int UnconfirmedSessions { get; set; }
    }
}
