using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Replication;

namespace Diststore.Core.Nodes;

/// <summary>
/// Passes each published message to all processes that have subscribers, in one order. It works only while its node is
/// the primary. A process has a *link*, which it polls. It gets every message once, or learns that its link is gone.
/// Node scheduler only.
/// </summary>
internal sealed class MessageHub(NodeContext context, RoleManager roleManager, PrimaryLocator locator)
{
    /// <summary>The bytes of the messages that some link has not confirmed. Further ones are refused.</summary>
    public const int MaxBytes = 16 << 20;

    /// <summary>The number of links, and of remembered publishers.</summary>
    public const int MaxProcesses = 4096;

    /// <summary>
    /// The time after which a link that is not polled is closed. Until then it holds up all publishers.
    /// </summary>
    public static readonly TimeSpan MaxSilence = TimeSpan.FromSeconds(1);

    // The reply to a poll can exceed this by the messages of one request.
    private const int MaxReplyBytes = 1 << 20;

    private static readonly TimeSpan PollWait = TimeSpan.FromMilliseconds(500);

    // A publisher then gets the receivers so far.
    private static readonly TimeSpan PublishWait = MaxSilence + TimeSpan.FromMilliseconds(400);

    private static readonly MessageReply Done = new(MessageOutcome.Done);

    private readonly Dictionary<Guid, Link> _links = [];

    // The highest number of each, unless it is 0; the oldest first.
    private readonly OrderedDictionary<Guid, long> _publishers = [];
    private long _bytes;

    /// <summary>
    /// Closes all links if this node is not the primary. Another one may have passed messages on meanwhile.
    /// </summary>
    public void OnViewEntered()
    {
        if (roleManager.Primary is null)
        {
            Array.ForEach([.. _links.Keys], Close);
        }
    }

    /// <summary>Sends a request of this process to the primary.</summary>
    public async Task<MessageReply> SendAsync(MessageRequest request) =>
        await locator.CallPrimaryAsync<MessageReply>(async view =>
        {
            MessageReply? reply = roleManager.Primary is not null
                ? await HandleAsync(request)
                : await context.CallAsync(
                    view.Primary.Name,
                    peer => peer.ExchangeOnPrimaryAsync(request),
                    PublishWait + context.Settings.ReplyTimeout
                );
            if (reply is null && !request.IsRepeatable)
            {
                locator.OnPrimaryFailed(view, null);
                return new MessageReply(MessageOutcome.Unknown);
            }

            return reply is null or { Outcome: MessageOutcome.Unavailable }
                ? PrimaryAttempt<MessageReply>.Failed(reply?.View)
                : reply;
        }) ?? new MessageReply(MessageOutcome.Unavailable);

    /// <summary>Handles a request, on the primary.</summary>
    public async Task<MessageReply> HandleAsync(MessageRequest request)
    {
        Link? link = _links.GetValueOrDefault(request.Id);
        link?.Polls += 1;
        try
        {
            // Otherwise a primary that is cut off would keep its own subscribers, while they miss the messages of all
            // others.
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
                    return link is null ? new MessageReply(MessageOutcome.Gap) : await PollAsync(link, request);
                default:
                    Close(request.Id);
                    return Done;
            }
        }
        finally
        {
            link?.Polls -= 1;
            link?.PolledAt = context.Time.GetTimestamp();
        }
    }

    private MessageReply Join()
    {
        CloseSilentLinks();
        Guid id = RandomIds.Create(context.Random);
        return _links.Count < MaxProcesses && _links.TryAdd(id, new Link { PolledAt = context.Time.GetTimestamp() })
            ? Done with
            {
                Link = id,
            }
            : new MessageReply(MessageOutcome.Refused);
    }

    private async Task<MessageReply> PublishAsync(MessageRequest request)
    {
        var delivery = new Delivery(request.Messages ?? []);
        if (request.Number < _publishers.GetValueOrDefault(request.Id) || _bytes + delivery.Bytes > MaxBytes)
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
            // A woken poll can go on at once, so all links get the messages first.
            Link[] links = [.. _links.Values];
            (_bytes, delivery.Links) = (_bytes + delivery.Bytes, links.Length);
            Array.ForEach(links, link => link.Waiting.Enqueue(delivery));
            Array.ForEach(links, static link => link.Changed.NotifyAll());
        }

        long began = context.Time.GetTimestamp();
        while (delivery.Links > 0 && context.Time.GetElapsedTime(began) < PublishWait)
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

        // A late poll must not take messages, because its reply is no longer awaited.
        if (!_links.ContainsKey(request.Id) || request.Number != link.Number - (link.Sent.Count > 0 ? 1 : 0))
        {
            return new MessageReply(MessageOutcome.Gap);
        }

        if (link.Sent.Count == 0 && link.Waiting.Count > 0)
        {
            link.Number++;
            for (
                int bytes = 0;
                bytes < MaxReplyBytes && link.Waiting.TryDequeue(out Delivery? next);
                bytes += next.Bytes
            )
            {
                link.Sent.Add(next);
            }
        }

        return link.Sent.Count == 0
            ? Done
            : Done with
            {
                Messages = [.. link.Sent.SelectMany(static delivery => delivery.Messages)],
            };
    }

    private void Confirm(Delivery[] deliveries, int[] receivers)
    {
        int next = 0;
        foreach (Delivery delivery in deliveries)
        {
            for (int i = 0; i < delivery.Receivers.Length && next < receivers.Length; i++)
            {
                delivery.Receivers[i] += receivers[next++];
            }

            if (--delivery.Links == 0)
            {
                _bytes -= delivery.Bytes;
                delivery.Confirmed.NotifyAll();
            }
        }
    }

    private void CloseSilentLinks() =>
        Array.ForEach(
            [
                .. _links
                    .Where(one => one.Value.Polls == 0 && context.Time.GetElapsedTime(one.Value.PolledAt) > MaxSilence)
                    .Select(static one => one.Key),
            ],
            Close
        );

    private void Close(Guid id)
    {
        if (_links.Remove(id, out Link? link))
        {
            Delivery[] open = [.. link.Sent, .. link.Waiting];
            link.Sent.Clear();
            link.Waiting.Clear();
            Confirm(open, []);
            link.Changed.NotifyAll();
        }
    }

    private sealed class Link
    {
        public Queue<Delivery> Waiting { get; } = new();

        /// <summary>The deliveries of reply <see cref="Number"/>, until they are confirmed.</summary>
        public List<Delivery> Sent { get; } = [];

        public AsyncCondition Changed { get; } = new();

        public long Number { get; set; }

        /// <summary>The number of polls in progress.</summary>
        public int Polls { get; set; }

        /// <summary>The timestamp at which the last one ended.</summary>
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
        public int Links { get; set; }
    }
}
