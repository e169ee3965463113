using System.Diagnostics.CodeAnalysis;
using System.Text;
using Diststore.Core.Model.Protocol;
using Diststore.Redis.Commands;
using Diststore.Redis.Resp;
using Diststore.Server.Redis.Cluster;
using Microsoft.Extensions.Logging;

namespace Diststore.Server.Redis.PubSub;

/// <summary>The outcome of publishing messages.</summary>
/// <param name="Receivers">The number of receivers of each message; null after an error.</param>
/// <param name="Failure">The failure, or null.</param>
internal readonly record struct PublishOutcome(int[]? Receivers, Failure? Failure)
{
    public static PublishOutcome Failed(Failure failure) => new(Receivers: null, failure);
}

/// <summary>The kinds of names to which a client can subscribe.</summary>
internal enum SubscriptionKind
{
    Channel = 0,
    Pattern = 1,

    /// <summary>A channel of SPUBLISH. There are no shards here, but its name is apart from the others.</summary>
    ShardChannel = 2,
}

/// <summary>The confirmation that a subscription has ended.</summary>
/// <param name="Name">The channel or the pattern; null if the client had none.</param>
/// <param name="Remaining">The number of subscriptions that the client still has.</param>
internal readonly record struct Unsubscribed(string? Name, int Remaining);

/// <summary>
/// Publishes messages through the primary, and delivers messages to the subscribers of this process. While there are
/// subscribers, the router keeps a link to the primary, and gets the messages of all channels through that link. If the
/// link is lost, the router disconnects the subscribers. That tells them that they may have missed messages.
/// Thread-safe.
/// </summary>
[SuppressMessage(
    "Reliability",
    "CA1001",
    Justification = "A semaphore without a wait handle has nothing to dispose of."
)]
internal sealed partial class MessageRouter(
    ClusterCalls cluster,
    PushMessages pushes,
    ReceiptSender receipts,
    IMessageBus bus,
    Guid publisherId
)
{
    // With up to this many patterns in the process, no subscriber is disconnected for slow matching.
    private const int MaxHarmlessPatterns = 32;

    // The time that matching the messages of one poll against the patterns may take. See LimitMatchingTime.
    private static readonly TimeSpan MaxMatchingTime = TimeSpan.FromMilliseconds(100);

    // The time for which a link stays open without subscribers. This time exceeds ClusterCalls.MaxWait, so a link
    // cannot end while the SUBSCRIBE that has opened it still waits.
    private static readonly TimeSpan UnusedLinkLifetime = ClusterCalls.MaxWait + TimeSpan.FromSeconds(1);

    private static readonly MessageReply TimedOut = new(MessageOutcome.Unknown);

    private readonly SemaphoreSlim _countingLock = new(1); // admits one call of CountSubscribersAsync at a time
    private readonly Lock _lock = new(); // guards the next five fields
    private readonly Listeners<Mailbox> _channels = new(maxBytes: 64 << 20);
    private readonly Listeners<Mailbox> _shardChannels = new(maxBytes: 16 << 20);
    private readonly Listeners<Mailbox> _patterns = new(maxBytes: 1 << 20); // low: each message tries every pattern
    private Task<bool>? _link; // completes with true when the link is open; null without a link
    private long _lastSubscribeAt; // the timestamp of the last attempt to subscribe
    private long _matchingSince; // the timestamp from which MaxMatchingTime counts; used only by the link's loop

    // The number of publish requests whose outcome was unknown. Each publish request carries this count as
    // MessageRequest.Number. The primary's MessageHub refuses a lower count than it has seen, so a delayed request
    // cannot be published after newer requests. Interlocked.
    private long _unknownOutcomes;

    // The value of _unknownOutcomes in the last empty request that a primary has accepted. If the two fields are equal,
    // all unknown outcomes are "settled": no delayed request can still be published. Only then does PublishAsync send
    // messages. Interlocked.
    private long _settledOutcomes;

    /// <summary>
    /// Returns the number of subscribers of each channel, or the error. Only one call runs at a time, so that clients
    /// without the right to write cannot overload the primary.
    /// </summary>
    public async Task<PublishOutcome> CountSubscribersAsync(byte[][] channels, bool isSharded)
    {
        long began = cluster.Time.GetTimestamp();
        if (!await _countingLock.WaitAsync(ClusterCalls.MaxWait / 2))
        {
            return PublishOutcome.Failed(Failure.NothingDone("too many clients count subscribers"));
        }

        try
        {
            // A message without a payload is not delivered. Such a message only counts the subscribers.
            Message[] probes = [.. channels.Select(channel => new Message(channel, Payload: null, isSharded))];
            return await PublishAsync(probes, began);
        }
        finally
        {
            _countingLock.Release();
        }
    }

    /// <summary>
    /// Publishes the messages of a command. <paramref name="began"/> is the timestamp of the command's start, from
    /// which <see cref="ClusterCalls.MaxWait"/> counts. Returns the number of receivers of each message, or the error.
    /// </summary>
    public async Task<PublishOutcome> PublishAsync(Message[] messages, long began)
    {
        // Attempts begin only in the first half of MaxWait, so that the last attempt still has time for its reply.
        while (cluster.Time.GetElapsedTime(began) < ClusterCalls.MaxWait / 2)
        {
            // After an unknown outcome, empty requests are sent until a primary answers one. Otherwise every message
            // until the failover would have an unknown outcome too.
            long unknownCount = Interlocked.Read(ref _unknownOutcomes);
            bool isSettled = unknownCount <= Interlocked.Read(ref _settledOutcomes);
            Message[] toSend = isSettled ? messages : [];
            var request = new MessageRequest(MessageRequestKind.Publish, publisherId, unknownCount, toSend);
            MessageReply reply = await ExchangeAsync(request, began);
            switch (reply.Outcome)
            {
                case MessageOutcome.Done when isSettled:
                    return new PublishOutcome(reply.Receivers, Failure: null);
                case MessageOutcome.Done: // the request was empty, so the next round sends the messages
                    Interlocked.Exchange(ref _settledOutcomes, unknownCount);
                    break;
                case MessageOutcome.Unknown when isSettled:
                    Interlocked.Increment(ref _unknownOutcomes);
                    string text = $"UNKNOWN the message may have been published: {ClusterCalls.NoAnswer}";
                    return PublishOutcome.Failed(new Failure(FailureKind.Unknown, text));
                default:
                    await Task.Delay(ClusterCalls.RetryPause, cluster.Time);
                    break;
            }
        }

        return PublishOutcome.Failed(Failure.NothingDone($"{ClusterCalls.NoAnswer}, or too many messages wait there"));
    }

    /// <summary>
    /// Adds channels or patterns. Calls <paramref name="confirm"/> with each name and the client's new number of
    /// subscriptions. Waits up to <see cref="ClusterCalls.MaxWait"/> for a primary. Returns the error, or null.
    /// </summary>
    public async Task<Failure?> SubscribeAsync(
        Mailbox mailbox,
        string[] names,
        SubscriptionKind kind,
        Action<string, int> confirm
    )
    {
        if (!NeedLink(names))
        {
            lock (_lock)
            {
                return Subscribe(mailbox, names, kind, confirm);
            }
        }

        long began = cluster.Time.GetTimestamp();
        while (cluster.Time.GetElapsedTime(began) < ClusterCalls.MaxWait)
        {
            Task<bool> link;
            lock (_lock)
            {
                _lastSubscribeAt = cluster.Time.GetTimestamp();
                _link ??= OpenLink();
                link = _link;
            }

            bool isOpen = await cluster.WithinMaxWaitAsync(new ValueTask<bool>(link), late: false, began);
            lock (_lock)
            {
                // The link may have ended during the wait. Subscribers of an ended link would get no messages.
                if (isOpen && link == _link)
                {
                    return Subscribe(mailbox, names, kind, confirm);
                }
            }

            await Task.Delay(ClusterCalls.RetryPause, cluster.Time);
        }

        return Failure.NothingDone(ClusterCalls.NoAnswer);
    }

    /// <summary>
    /// Removes the named channels or patterns, or all if there are no names. Returns each removed name with the
    /// client's remaining number of subscriptions.
    /// </summary>
    public List<Unsubscribed> Unsubscribe(Mailbox mailbox, string[] names, SubscriptionKind kind)
    {
        lock (_lock)
        {
            Listeners<Mailbox> listeners = ListenersOf(kind);
            string[] toRemove = names.Length > 0 ? names : [.. listeners.NamesOf(mailbox)];
            if (toRemove.Length == 0)
            {
                return [new Unsubscribed(Name: null, CountSubscriptions(mailbox, kind))];
            }

            var removed = new List<Unsubscribed>();
            foreach (string name in toRemove)
            {
                listeners.Remove(mailbox, name);
                removed.Add(new Unsubscribed(name, CountSubscriptions(mailbox, kind)));
            }

            return removed;
        }
    }

    /// <summary>Returns the number of a client's channels or patterns.</summary>
    public int CountNames(Mailbox mailbox, SubscriptionKind kind)
    {
        lock (_lock)
        {
            return ListenersOf(kind).NamesOf(mailbox).Count;
        }
    }

    /// <summary>Returns the channels or the patterns that have a subscriber in this process.</summary>
    public string[] SubscribedNames(SubscriptionKind kind)
    {
        lock (_lock)
        {
            return [.. ListenersOf(kind).Names];
        }
    }

    /// <summary>Returns the mailbox of the session with this id if it subscribes to the channel, or null.</summary>
    public Mailbox? FindSubscriber(string channel, int sessionId)
    {
        lock (_lock)
        {
            return _channels.Of(channel).FirstOrDefault(mailbox => mailbox.SessionId == sessionId);
        }
    }

    /// <summary>
    /// Sends a push to one subscriber of a channel. Returns false if that session no longer subscribes, or its mailbox
    /// is closed.
    /// </summary>
    public bool TrySend(string channel, int sessionId, Push push)
    {
        // The lock keeps the session from unsubscribing between FindSubscriber and TryAdd.
        lock (_lock)
        {
            Mailbox? mailbox = FindSubscriber(channel, sessionId);
            return mailbox is not null && mailbox.TryAdd(push);
        }
    }

    /// <summary>Sends an event of Sentinel to the subscribers of this process that have asked for it by name.</summary>
    public void SendEvent(string channel, string text) =>
        Deliver(new Message(Encoding.Latin1.GetBytes(channel), Encoding.UTF8.GetBytes(text)), isEvent: true);

    private static bool NeedLink(IEnumerable<string> names) => !names.All(Channels.IsEvent);

    // Called under the lock.
    private bool UsesLink(Mailbox mailbox) =>
        NeedLink(_channels.NamesOf(mailbox).Concat(_shardChannels.NamesOf(mailbox)).Concat(_patterns.NamesOf(mailbox)));

    private Listeners<Mailbox> ListenersOf(SubscriptionKind kind) =>
        kind switch
        {
            SubscriptionKind.Pattern => _patterns,
            SubscriptionKind.ShardChannel => _shardChannels,
            _ => _channels,
        };

    // Called under the lock.
    private Failure? Subscribe(Mailbox mailbox, string[] names, SubscriptionKind kind, Action<string, int> confirm)
    {
        foreach (string name in names)
        {
            if (!ListenersOf(kind).TryAdd(mailbox, name))
            {
                return new Failure(FailureKind.NoRoom, "OOM this process has too many subscriptions");
            }

            confirm(name, CountSubscriptions(mailbox, kind));
        }

        return null;
    }

    // As in Redis, channels and patterns are counted together, and shard channels alone.
    private int CountSubscriptions(Mailbox mailbox, SubscriptionKind kind) =>
        kind == SubscriptionKind.ShardChannel
            ? _shardChannels.NamesOf(mailbox).Count
            : _channels.NamesOf(mailbox).Count + _patterns.NamesOf(mailbox).Count;

    private ValueTask<MessageReply> ExchangeAsync(MessageRequest request, long? began = null) =>
        cluster.WithinMaxWaitAsync(bus.ExchangeAsync(request), TimedOut, began);

    private Task<bool> OpenLink()
    {
        var opened = new TaskCompletionSource<bool>(TaskCreationOptions.RunContinuationsAsynchronously);
        ClusterCalls.RunInBackground(() => RunLinkAsync(opened));
        return opened.Task;
    }

    // Opens a link at the primary, and polls for messages until the link is lost or no longer used.
    private async Task RunLinkAsync(TaskCompletionSource<bool> opened)
    {
        string reason = ClusterCalls.NoAnswer;
        try
        {
            MessageReply reply = await ExchangeAsync(new MessageRequest(MessageRequestKind.Join));
            var poll = new MessageRequest(MessageRequestKind.Poll, reply.Link);
            while (reply.Outcome == MessageOutcome.Done)
            {
                opened.TrySetResult(true);
                _matchingSince = cluster.Time.GetTimestamp();
                if (reply.Messages is { } messages)
                {
                    int[] receivers = Array.ConvertAll(messages, message => Deliver(message, isEvent: false));
                    // The higher Number confirms this reply to the primary. The next poll also reports how many
                    // receivers each message had.
                    poll = poll with { Number = poll.Number + 1, Receivers = receivers };
                }

                bool isStopping = cluster.Stopping.IsCancellationRequested;
                // Ends the link if the process stops, or if the link is unused. The reason names only the stop, because
                // TryEndLink logs a reason only if there are subscribers.
                if (TryEndLink(opened.Task, onlyIfUnused: !isStopping, reason: "this process stops"))
                {
                    await ExchangeAsync(poll with { Kind = MessageRequestKind.Leave });
                    return;
                }

                reply = await ExchangeAsync(poll);
            }

            if (reply.Outcome == MessageOutcome.Gap)
            {
                reason = "the primary has changed, or this process was too slow for it";
            }
        }
        catch (Exception exception)
        {
            reason = exception.ToString();
        }

        TryEndLink(opened.Task, onlyIfUnused: false, reason);
        opened.TrySetResult(false);
    }

    // Ends a link and disconnects its subscribers. Returns false if the link stays because it is in use.
    private bool TryEndLink(Task<bool> link, bool onlyIfUnused, string reason)
    {
        Mailbox[] subscribers;
        lock (_lock)
        {
            if (onlyIfUnused && IsLinkInUse())
            {
                return false;
            }

            if (link != _link)
            {
                return true; // this link has already ended, and the subscribers belong to a newer link
            }

            subscribers = [.. _channels.All.Union(_shardChannels.All).Union(_patterns.All).Where(UsesLink)];
            foreach (Mailbox subscriber in subscribers)
            {
                _channels.RemoveAll(subscriber);
                _shardChannels.RemoveAll(subscriber);
                _patterns.RemoveAll(subscriber);
            }

            _link = null;
        }

        if (subscribers.Length > 0 && !cluster.Stopping.IsCancellationRequested)
        {
            // If Celery loses its subscriber, it closes all connections, and never reads the reply of its blocking pop.
            receipts.OnFailure();
            LogDisconnected(cluster.Logger, subscribers.Length, reason);
        }

        foreach (Mailbox subscriber in subscribers)
        {
            subscriber.Close();
        }

        return true;
    }

    // Called under the lock.
    private bool IsLinkInUse()
    {
        bool hasSubscribers = NeedLink(_channels.Names.Concat(_shardChannels.Names).Concat(_patterns.Names));
        return hasSubscribers || cluster.Time.GetElapsedTime(_lastSubscribeAt) < UnusedLinkLifetime;
    }

    // If matching takes too long, disconnects the subscribers with the most patterns. Otherwise the polls would fall
    // behind, the primary would end the link, and all subscribers would be disconnected. Called under the lock.
    private void LimitMatchingTime()
    {
        if (
            _patterns.Names.Count <= MaxHarmlessPatterns
            || cluster.Time.GetElapsedTime(_matchingSince) <= MaxMatchingTime
        )
        {
            return;
        }

        foreach (Mailbox subscriber in _patterns.Largest)
        {
            _patterns.RemoveAll(subscriber);
            subscriber.Close();
        }

        _matchingSince = cluster.Time.GetTimestamp();
    }

    // Adds a message to the mailboxes of its subscribers, and returns the number of receivers. A message without a
    // payload comes from CountSubscribersAsync in any process, and only counts the subscribers of the channel.
    private int Deliver(Message message, bool isEvent)
    {
        string channel = Encoding.Latin1.GetString(message.Channel);
        int receivers = 0;
        byte[]? encodedPayload = null; // shared by all pushes of this message
        lock (_lock)
        {
            Listeners<Mailbox> channels = message.IsSharded ? _shardChannels : _channels;
            IReadOnlyCollection<Mailbox> subscribers = channels.Of(channel);
            if (message.Payload is null)
            {
                return subscribers.Count;
            }

            if (subscribers.Count > 0)
            {
                SendTo(subscribers, message.IsSharded ? "smessage" : "message", channel);
            }

            if (message.IsSharded)
            {
                return receivers; // patterns match no shard channels
            }

            foreach (string pattern in _patterns.Names.ToArray())
            {
                if (!isEvent)
                {
                    LimitMatchingTime();
                }
                else if (!Channels.IsEvent(pattern))
                {
                    continue;
                }

                IReadOnlyCollection<Mailbox> patternSubscribers = _patterns.Of(pattern);
                if (patternSubscribers.Count > 0 && Glob.Matches(Encoding.Latin1.GetBytes(pattern), message.Channel))
                {
                    SendTo(patternSubscribers, "pmessage", pattern, channel);
                }
            }
        }

        return receivers;

        void SendTo(IReadOnlyCollection<Mailbox> mailboxes, params ReadOnlySpan<string> words)
        {
            bool isPayloadCounted = encodedPayload is not null; // only the first push counts the payload's memory
            encodedPayload ??= RespWriter.Encode(writer => writer.Bulk(message.Payload));
            Push push = pushes.Create(encodedPayload, isTailCounted: isPayloadCounted, words);
            foreach (Mailbox mailbox in mailboxes)
            {
                if (mailbox.TryAdd(push))
                {
                    receivers++;
                }
            }
        }
    }

    [LoggerMessage(
        1201,
        LogLevel.Information,
        "Disconnected {Count} subscribers, because they may have missed messages: {Reason}"
    )]
    private static partial void LogDisconnected(ILogger logger, int count, string reason);
}
