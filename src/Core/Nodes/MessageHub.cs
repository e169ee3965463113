using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;
using Diststore.Core.Replication;

namespace Diststore.Core.Nodes;

/// <summary>
/// Passes each published message to all processes that have subscribers, in the same order for
/// all. Only the hub of the primary does this. Each process with subscribers registers there. The registration is
/// called a <em>link</em>, and the process polls its link for messages. Each poll also confirms the messages of the
/// previous reply. A process gets every message once, or the outcome <see cref="MessageOutcome.Gap"/> if its link is
/// closed. Node scheduler only.
/// </summary>
internal sealed class MessageHub(NodeContext context, RoleManager roleManager, PrimaryLocator locator)
{
    /// <summary>
    /// Limits the total size of the messages that not all links have confirmed yet. Further messages are refused.
    /// </summary>
    public const int MaxBytes = 16 << 20;

    /// <summary>Limits the number of links, and of remembered publishers.</summary>
    public const int MaxProcesses = 4096;

    /// <summary>
    /// A link is <em>silent</em>, and is closed, if it was not polled for this long. Until it is closed, all publishers
    /// wait for its confirmation.
    /// </summary>
    public static readonly TimeSpan MaxSilence = TimeSpan.FromSeconds(1);

    // Limits the size of the messages in the reply to a poll. A Delivery is never split, so the last Delivery of a
    // reply can exceed the limit.
    private const int MaxReplyBytes = 1 << 20;

    // The longest time for which a poll waits for new messages.
    private static readonly TimeSpan PollWait = TimeSpan.FromMilliseconds(500);

    // The longest time for which a publisher waits for the confirmations of all links. It is longer than MaxSilence, so
    // that a silent link is closed before the wait ends. The reply to the publisher counts only confirmed receivers.
    private static readonly TimeSpan PublishWait = MaxSilence + TimeSpan.FromMilliseconds(400);

    private static readonly MessageReply Done = new(MessageOutcome.Done);

    private readonly Dictionary<Guid, Link> _links = [];

    // The highest MessageRequest.Number of each publisher, if above 0. A publisher raises its number after each request
    // with an unknown outcome. So a request with a lower number was delayed. It is refused, because its messages would
    // arrive after newer ones. Above MaxProcesses publishers, the one that was added first is forgotten.
    private readonly OrderedDictionary<Guid, long> _highestNumberByPublisher = [];
    private long _unconfirmedBytes;
    private Delivery _lastDelivery = new([]); // links confirm in order, so this one is confirmed last

    /// <summary>
    /// Closes all links if this node is not the primary. Another primary may have passed messages on meanwhile.
    /// </summary>
    public void OnViewEntered()
    {
        if (roleManager.Primary is null)
        {
            CloseAll();
        }
    }

    /// <summary>
    /// Passes on the messages of a committed batch. They cannot be refused any more. So if they have no room, all links
    /// are closed, which tells the subscribers that they have missed messages. Returns false if there is no link.
    /// </summary>
    public bool OnCommitted(Message[] messages)
    {
        CloseSilentLinks();
        var delivery = new Delivery(messages);
        if (_unconfirmedBytes > 0 && _unconfirmedBytes + delivery.Bytes > MaxBytes)
        {
            CloseAll();
        }

        PassToLinks(delivery);
        return _links.Count > 0;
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
        // request.Id is the id of a link or of a publisher; for a publisher, link is null. ActivePolls keeps the link
        // from being closed as silent while the primary verifies its role.
        Link? link = _links.GetValueOrDefault(request.Id);
        if (link is not null)
        {
            link.ActivePolls++;
        }

        try
        {
            // A primary that is cut off must refuse. Otherwise its subscribers would stay connected, and would miss the
            // messages that the new primary passes on.
            if (roleManager.Primary is not { } primary || !await primary.Verifier.IsCurrentAsync(MaxSilence))
            {
                return new MessageReply(MessageOutcome.Unavailable, View: roleManager.Views.Newest);
            }

            switch (request.Kind)
            {
                case MessageRequestKind.Publish:
                    return await PublishAsync(request);
                case MessageRequestKind.Drain:
                    await WaitForLinksAsync(_lastDelivery);
                    return Done;
                case MessageRequestKind.Join:
                    return Join();
                case MessageRequestKind.Poll:
                    if (link is null)
                    {
                        return new MessageReply(MessageOutcome.Gap);
                    }

                    return await PollAsync(link, request);
                default: // MessageRequestKind.Leave
                    Close(request.Id);
                    return Done;
            }
        }
        finally
        {
            if (link is not null)
            {
                link.ActivePolls--;
                link.PolledAt = context.Timestamp;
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
            reply = await context.CallAsync(view.Primary.Name, peer => peer.ExchangeOnPrimaryAsync(request), timeout);
        }

        // Without a reply, the primary may have passed the messages on. A second attempt could deliver them twice.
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

    // Opens a link, and returns its id.
    private MessageReply Join()
    {
        CloseSilentLinks();
        Guid id = RandomIds.Create(context.Random);
        if (_links.Count >= MaxProcesses)
        {
            return new MessageReply(MessageOutcome.Refused);
        }

        var link = new Link { PolledAt = context.Timestamp };
        if (!_links.TryAdd(id, link))
        {
            return new MessageReply(MessageOutcome.Refused);
        }

        return Done with
        {
            Link = id,
        };
    }

    private async Task<MessageReply> PublishAsync(MessageRequest request)
    {
        var delivery = new Delivery(request.Messages ?? []);
        bool isLate = request.Number < _highestNumberByPublisher.GetValueOrDefault(request.Id);
        if (isLate || _unconfirmedBytes + delivery.Bytes > MaxBytes)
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

        CloseSilentLinks();
        PassToLinks(delivery);
        await WaitForLinksAsync(delivery);
        return Done with { Receivers = [.. delivery.Receivers] };
    }

    private async Task WaitForLinksAsync(Delivery delivery)
    {
        long began = context.Timestamp;
        while (delivery.UnconfirmedLinks > 0 && context.TimeSince(began) < PublishWait)
        {
            // Wakes several times within MaxSilence, to close the silent links whose confirmation will never come.
            await delivery.Confirmed.WaitAsync(MaxSilence / 5, context.Time, context.Stopping);
            CloseSilentLinks();
        }
    }

    private void PassToLinks(Delivery delivery)
    {
        if (delivery.Messages.Length > 0 && _links.Count > 0)
        {
            Link[] links = [.. _links.Values];
            _lastDelivery = delivery;
            _unconfirmedBytes += delivery.Bytes;
            delivery.UnconfirmedLinks = links.Length;
            foreach (Link link in links)
            {
                link.Waiting.Enqueue(delivery);
            }

            // Wake the polls only after all links have the messages, because a woken poll can continue at once.
            foreach (Link link in links)
            {
                link.Changed.NotifyAll();
            }
        }
    }

    // request.Number is the number of the last reply with messages that the process has received. So a poll confirms
    // that reply. If a reply was lost, the process repeats its poll with the old number, and gets the same messages.
    private async Task<MessageReply> PollAsync(Link link, MessageRequest request)
    {
        if (request.Number == link.LastReplyNumber && link.Sent.Count > 0)
        {
            Delivery[] confirmed = [.. link.Sent];
            link.Sent.Clear();
            Confirm(confirmed, request.Receivers ?? []);
        }

        if (link.Sent.Count + link.Waiting.Count == 0)
        {
            await link.Changed.WaitAsync(PollWait, context.Time, context.Stopping);
        }

        // While the last reply is unconfirmed (Sent is not empty), the only valid poll is a repeated one, which still
        // has the number of the reply before. Otherwise a valid poll has the number of the last reply. A poll with
        // another number was delayed, and must not take messages, because its sender no longer waits for a reply.
        long expectedNumber = link.Sent.Count > 0 ? link.LastReplyNumber - 1 : link.LastReplyNumber;
        if (!_links.ContainsKey(request.Id) || request.Number != expectedNumber)
        {
            return new MessageReply(MessageOutcome.Gap);
        }

        if (link.Sent.Count == 0 && link.Waiting.Count > 0)
        {
            link.LastReplyNumber++;
            int bytes = 0;
            while (bytes < MaxReplyBytes && link.Waiting.TryDequeue(out Delivery? next))
            {
                link.Sent.Add(next);
                bytes += next.Bytes;
            }
        }

        if (link.Sent.Count == 0)
        {
            return Done;
        }

        Message[] messages = [.. link.Sent.SelectMany(static delivery => delivery.Messages)];
        return Done with { Messages = messages };
    }

    // Records that one link is done with these deliveries. For each message of the deliveries, in order, receivers has
    // the number of subscribers that got the message in the link's process.
    private void Confirm(Delivery[] deliveries, int[] receivers)
    {
        int next = 0;
        foreach (Delivery delivery in deliveries)
        {
            for (int i = 0; i < delivery.Receivers.Length && next < receivers.Length; i++)
            {
                delivery.Receivers[i] += receivers[next];
                next++;
            }

            delivery.UnconfirmedLinks--;
            if (delivery.UnconfirmedLinks == 0)
            {
                _unconfirmedBytes -= delivery.Bytes;
                delivery.Confirmed.NotifyAll();
            }
        }
    }

    private void CloseSilentLinks()
    {
        Guid[] silent = [.. _links.Keys.Where(id => IsSilent(_links[id]))];
        foreach (Guid id in silent)
        {
            Close(id);
        }
    }

    private bool IsSilent(Link link) => link.ActivePolls == 0 && context.TimeSince(link.PolledAt) > MaxSilence;

    private void CloseAll() => Array.ForEach([.. _links.Keys], Close);

    private void Close(Guid id)
    {
        if (_links.Remove(id, out Link? link))
        {
            Delivery[] unconfirmed = [.. link.Sent, .. link.Waiting];
            link.Sent.Clear();
            link.Waiting.Clear();
            Confirm(unconfirmed, receivers: []);
            link.Changed.NotifyAll();
        }
    }

    // The registration of one process that has subscribers.
    private sealed class Link
    {
        /// <summary>The deliveries that no reply has carried yet.</summary>
        public Queue<Delivery> Waiting { get; } = new();

        /// <summary>The deliveries of the reply <see cref="LastReplyNumber"/>, until a poll confirms them.</summary>
        public List<Delivery> Sent { get; } = [];

        /// <summary>Wakes the waiting polls when messages arrive or the link is closed.</summary>
        public AsyncCondition Changed { get; } = new();

        /// <summary>The number of the last reply that had messages. Such replies are numbered from 1.</summary>
        public long LastReplyNumber { get; set; }

        /// <summary>The number of polls in progress.</summary>
        public int ActivePolls { get; set; }

        /// <summary>The timestamp at which the last poll ended.</summary>
        public long PolledAt { get; set; }
    }

    // The messages of one publish request, on their way to all links.
    private sealed class Delivery(Message[] messages)
    {
        public Message[] Messages => messages;

        public int Bytes { get; } = messages.Sum(static message => message.SizeBytes);

        /// <summary>
        /// For each message, the number of subscribers that got it, summed over the confirming links.
        /// </summary>
        public int[] Receivers { get; } = new int[messages.Length];

        /// <summary>Wakes the publisher when every link has confirmed this delivery or is closed.</summary>
        public AsyncCondition Confirmed { get; } = new();

        /// <summary>The number of links that have not confirmed this delivery.</summary>
        public int UnconfirmedLinks { get; set; }
    }
}
