using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;
using Diststore.Core.Replication;

namespace Diststore.Core.Nodes;

/// <summary>
/// Passes each published message to all processes that have subscribers, in one order. It works only while its node is
/// the primary. A process has a *link*, which it polls. It gets every message once, or learns that its link is gone.
/// Node scheduler only.
/// </summary>
internal sealed class MessageHub(NodeContext context, RoleManager roleManager, PrimaryLocator locator)
{
    /// <summary>Limits the bytes of messages that some link has not confirmed. Further messages are refused.</summary>
    public const int MaxBytes = 16 << 20;

    /// <summary>Limits the number of links, and of remembered publishers.</summary>
    public const int MaxProcesses = 4096;

    /// <summary>
    /// The time after which a link that is not polled is closed. Until then it delays all publishers.
    /// </summary>
    public static readonly TimeSpan MaxSilence = TimeSpan.FromSeconds(1);

    // The reply to a poll can exceed this by the messages of one request.
    private const int MaxReplyBytes = 1 << 20;

    private static readonly TimeSpan PollWait = TimeSpan.FromMilliseconds(500);

    // After this time a publisher gets its reply, which counts only the receivers that were confirmed until then.
    private static readonly TimeSpan PublishWait = MaxSilence + TimeSpan.FromMilliseconds(400);

    private static readonly MessageReply Done = new(MessageOutcome.Done);

    private readonly Dictionary<Guid, Link> _links = [];

    // The highest MessageRequest.Number of each publisher, if it is above 0. The oldest publisher comes first.
    private readonly OrderedDictionary<Guid, long> _publishers = [];
    private long _unconfirmedBytes;

    /// <summary>
    /// Closes all links if this node is not the primary. Another primary may have passed messages on meanwhile.
    /// </summary>
    public void OnViewEntered()
    {
        if (roleManager.Primary is null)
        {
            foreach (Guid id in _links.Keys.ToArray())
            {
                Close(id);
            }
        }
    }

    /// <summary>Sends a request of this process to the primary.</summary>
    public async Task<MessageReply> SendAsync(MessageRequest request)
    {
        MessageReply? reply = await locator.CallPrimaryAsync<MessageReply>(view => SendOnceAsync(view, request));
        return reply ?? new MessageReply(MessageOutcome.Unavailable);
    }

    /// <summary>Handles a request, on the primary.</summary>
    public async Task<MessageReply> HandleAsync(MessageRequest request)
    {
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
                case MessageRequestKind.Join:
                    return Join();
                case MessageRequestKind.Poll:
                    if (link is null)
                    {
                        return new MessageReply(MessageOutcome.Gap);
                    }

                    return await PollAsync(link, request);
                default:
                    Close(request.Id);
                    return Done;
            }
        }
        finally
        {
            if (link is not null)
            {
                link.ActivePolls--;
                link.PolledAt = context.Time.GetTimestamp();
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

    private MessageReply Join()
    {
        CloseSilentLinks();
        Guid id = RandomIds.Create(context.Random);
        if (_links.Count >= MaxProcesses)
        {
            return new MessageReply(MessageOutcome.Refused);
        }

        var link = new Link { PolledAt = context.Time.GetTimestamp() };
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
        bool isLate = request.Number < _publishers.GetValueOrDefault(request.Id);
        if (isLate || _unconfirmedBytes + delivery.Bytes > MaxBytes)
        {
            return new MessageReply(MessageOutcome.Refused);
        }

        if (request.Number > 0)
        {
            _publishers[request.Id] = request.Number;
        }

        if (_publishers.Count > MaxProcesses)
        {
            _publishers.RemoveAt(0);
        }

        CloseSilentLinks();
        if (delivery.Messages.Length > 0 && _links.Count > 0)
        {
            Link[] links = [.. _links.Values];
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

        long began = context.Time.GetTimestamp();
        while (delivery.UnconfirmedLinks > 0 && context.Time.GetElapsedTime(began) < PublishWait)
        {
            await delivery.Confirmed.WaitAsync(MaxSilence / 5, context.Time, context.Stopping);
            CloseSilentLinks();
        }

        return Done with
        {
            Receivers = [.. delivery.Receivers],
        };
    }

    // A poll is repeated if its reply was lost. It then gets the same messages again.
    private async Task<MessageReply> PollAsync(Link link, MessageRequest request)
    {
        if (request.Number == link.Number && link.Sent.Count > 0)
        {
            Delivery[] confirmed = [.. link.Sent];
            link.Sent.Clear();
            Confirm(confirmed, request.Receivers ?? []);
        }

        if (link.Sent.Count + link.Waiting.Count == 0)
        {
            await link.Changed.WaitAsync(PollWait, context.Time, context.Stopping);
        }

        // While the last reply is unconfirmed, only a repetition of its poll is valid. A late poll must not take
        // messages, because its sender no longer waits for the reply.
        long expectedNumber = link.Sent.Count > 0 ? link.Number - 1 : link.Number;
        if (!_links.ContainsKey(request.Id) || request.Number != expectedNumber)
        {
            return new MessageReply(MessageOutcome.Gap);
        }

        if (link.Sent.Count == 0 && link.Waiting.Count > 0)
        {
            link.Number++;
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

    // Records that one link is done with these deliveries. The receivers are its counts for their messages, in order.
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

    private bool IsSilent(Link link) =>
        link.ActivePolls == 0 && context.Time.GetElapsedTime(link.PolledAt) > MaxSilence;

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

    private sealed class Link
    {
        public Queue<Delivery> Waiting { get; } = new();

        /// <summary>The deliveries of reply <see cref="Number"/>, until they are confirmed.</summary>
        public List<Delivery> Sent { get; } = [];

        public AsyncCondition Changed { get; } = new();

        /// <summary>The number of the last reply that had messages.</summary>
        public long Number { get; set; }

        /// <summary>The number of polls in progress.</summary>
        public int ActivePolls { get; set; }

        /// <summary>The timestamp at which the last poll ended.</summary>
        public long PolledAt { get; set; }
    }

    // The messages of one request.
    private sealed class Delivery(Message[] messages)
    {
        public Message[] Messages => messages;

        public int Bytes { get; } = messages.Sum(static message => message.SizeBytes);

        public int[] Receivers { get; } = new int[messages.Length];

        public AsyncCondition Confirmed { get; } = new();

        /// <summary>The number of links that have not confirmed it.</summary>
        public int UnconfirmedLinks { get; set; }
    }
}
