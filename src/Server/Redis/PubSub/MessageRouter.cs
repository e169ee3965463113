using System.Text;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Redis.Commands;
using Diststore.Redis.Resp;
using Diststore.Server.Redis.Cluster;
using Microsoft.Extensions.Logging;

namespace Diststore.Server.Redis.PubSub;

/// <summary>
/// Delivers messages to the subscribers of this process. While there are
/// subscribers, the router keeps a broker session at the primary, and gets the messages of all channels through it. If
/// the broker session is lost, the router disconnects the subscribers. That tells them that they may have missed
/// messages. Thread-safe.
/// </summary>
internal sealed partial class MessageRouter(ClusterCalls cluster, PushMessages pushes)
{
    // With up to this many patterns in the process, no subscriber is disconnected for slow matching.
    private const int MaxHarmlessPatterns = 32;

    // The time that matching the messages of one poll against the patterns may take. See LimitMatchingTime.
    private static readonly TimeSpan MaxMatchingTime = TimeSpan.FromMilliseconds(100);

    // The time for which a broker session stays open without subscribers. This time exceeds ClusterCalls.MaxWait, so it
    // cannot end while the SUBSCRIBE that has opened it still waits.
    private static readonly TimeSpan UnusedBrokerSessionLifetime = ClusterCalls.MaxWait + TimeSpan.FromSeconds(1);

    private readonly Lock _lock = new(); // guards the next seven fields
    private readonly Listeners<Mailbox> _channels = new(maxBytes: 64 << 20);
    private readonly Listeners<Mailbox> _shardChannels = new(maxBytes: 16 << 20);
    private readonly Listeners<Mailbox> _patterns = new(maxBytes: 1 << 20); // low: each message tries every pattern
    private Task<Guid?>? _brokerSession; // has its id when it is open, or null after a failure; null if there is none
    private long _lastSubscribeAt; // the timestamp of the last attempt to subscribe
    private long _eventSwitch; // see MessageRequest.EventSwitch
    private long _eventsUsedAt; // the timestamp at which a subscriber of keyspace events was last seen
    private long _matchingSince; // the timestamp from which MaxMatchingTime counts; used only by the poll loop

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
        if (!NeedBrokerSession(names))
        {
            lock (_lock)
            {
                return Subscribe(mailbox, names, kind, confirm);
            }
        }

        bool wantsEvents = WantsEvents(mailbox, names, kind);
        long began = cluster.Time.GetTimestamp();
        while (cluster.Time.GetElapsedTime(began) < ClusterCalls.MaxWait)
        {
            Task<Guid?> brokerSession;
            lock (_lock)
            {
                _lastSubscribeAt = cluster.Time.GetTimestamp();
                _brokerSession ??= OpenBrokerSession();
                brokerSession = _brokerSession;
            }

            Guid? id = await cluster.WithinMaxWaitAsync(new ValueTask<Guid?>(brokerSession), onTimeout: null, began);
            bool isOpen = id is not null && (!wantsEvents || await TryStartEventsAsync(id.Value, began));
            lock (_lock)
            {
                // The broker session may have ended during the wait. Subscribers of an ended one would get no messages.
                if (isOpen && brokerSession == _brokerSession)
                {
                    mailbox.GetsEvents |= wantsEvents;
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

    /// <summary>
    /// Sends an event of Sentinel to some of the subscribers of this process that have asked for it by name.
    /// </summary>
    public void SendEvent(string channel, string text, Func<Mailbox, bool> isReceiver) =>
        Deliver(
            new Message(Encoding.Latin1.GetBytes(channel), Encoding.UTF8.GetBytes(text)),
            isReceiver,
            [.. SubscribedNames(SubscriptionKind.Pattern).Where(Channels.IsSentinelEvent)]
        );

    private static bool NeedBrokerSession(IEnumerable<string> names) => !names.All(Channels.IsSentinelEvent);

    // Called under the lock.
    private bool UsesBrokerSession(Mailbox mailbox) =>
        NeedBrokerSession(
            _channels.NamesOf(mailbox).Concat(_shardChannels.NamesOf(mailbox)).Concat(_patterns.NamesOf(mailbox))
        );

    // Events name the keys of all clients, so an access token with a prefix gets none.
    private static bool MayGetEvents(Mailbox mailbox) => mailbox.AllowedPrefix.Length == 0;

    private static bool WantsEvents(Mailbox mailbox, IEnumerable<string> names, SubscriptionKind kind) =>
        MayGetEvents(mailbox)
        && kind != SubscriptionKind.ShardChannel
        && names.Any(name => KeyEvents.MayMatch(name, isPattern: kind == SubscriptionKind.Pattern));

    // Called under the lock.
    private IEnumerable<Mailbox> EventSubscribers() =>
        _channels
            .All.Where(mailbox => WantsEvents(mailbox, _channels.NamesOf(mailbox), SubscriptionKind.Channel))
            .Union(
                _patterns.All.Where(mailbox =>
                    WantsEvents(mailbox, _patterns.NamesOf(mailbox), SubscriptionKind.Pattern)
                )
            );

    private async Task<bool> TryStartEventsAsync(Guid brokerSession, long began)
    {
        MessageRequest start;
        lock (_lock)
        {
            _eventSwitch |= 1;
            _eventsUsedAt = cluster.Time.GetTimestamp();
            start = new MessageRequest(MessageRequestKind.StartEvents, brokerSession, EventSwitch: _eventSwitch);
        }

        return await cluster.CallBrokerAsync(start, began) is { Outcome: MessageOutcome.Done };
    }

    // Turns keyspace events off if their last subscriber has gone. Returns the switch for the next poll.
    private long NextEventSwitch()
    {
        lock (_lock)
        {
            bool isOn = long.IsOddInteger(_eventSwitch);
            if (isOn && cluster.Time.GetElapsedTime(_eventsUsedAt) >= UnusedBrokerSessionLifetime)
            {
                _eventsUsedAt = cluster.Time.GetTimestamp();
                _eventSwitch += EventSubscribers().Any() ? 0 : 1;
            }

            return _eventSwitch;
        }
    }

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
                return new Failure("OOM this process has too many subscriptions");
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

    private Task<Guid?> OpenBrokerSession()
    {
        var opened = new TaskCompletionSource<Guid?>(TaskCreationOptions.RunContinuationsAsynchronously);
        ClusterCalls.RunInBackground(() => RunBrokerSessionAsync(opened));
        return opened.Task;
    }

    // Opens a broker session at the primary, and polls for messages until it is lost or no longer used.
    private async Task RunBrokerSessionAsync(TaskCompletionSource<Guid?> opened)
    {
        string reason = ClusterCalls.NoAnswer;
        try
        {
            MessageReply reply = await cluster.CallBrokerAsync(new MessageRequest(MessageRequestKind.Join));
            var poll = new MessageRequest(MessageRequestKind.Poll, reply.BrokerSession);
            while (reply.Outcome == MessageOutcome.Done)
            {
                opened.TrySetResult(poll.Id);
                if (reply.Messages is { } messages)
                {
                    // The higher Number confirms this reply to the primary. The next poll also reports how many
                    // receivers each message had.
                    poll = poll with { Number = poll.Number + 1, Receivers = DeliverAll(messages) };
                }

                bool isStopping = cluster.Stopping.IsCancellationRequested;
                // Ends the broker session if the process stops, or if it is unused. The reason names only the stop,
                // because TryEndBrokerSession logs a reason only if there are subscribers.
                if (TryEndBrokerSession(opened.Task, onlyIfUnused: !isStopping, reason: "this process stops"))
                {
                    await cluster.CallBrokerAsync(poll with { Kind = MessageRequestKind.Leave });
                    return;
                }

                reply = await cluster.CallBrokerAsync(poll with { EventSwitch = NextEventSwitch() });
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

        TryEndBrokerSession(opened.Task, onlyIfUnused: false, reason);
        opened.TrySetResult(result: null);
    }

    // Ends a broker session and disconnects its subscribers. Returns false if it stays because it is in use.
    private bool TryEndBrokerSession(Task<Guid?> brokerSession, bool onlyIfUnused, string reason)
    {
        Mailbox[] subscribers;
        lock (_lock)
        {
            if (onlyIfUnused && IsBrokerSessionInUse())
            {
                return false;
            }

            if (brokerSession != _brokerSession)
            {
                return true; // this broker session has already ended, and the subscribers belong to a newer one
            }

            subscribers = [.. _channels.All.Union(_shardChannels.All).Union(_patterns.All).Where(UsesBrokerSession)];
            foreach (Mailbox subscriber in subscribers)
            {
                _channels.RemoveAll(subscriber);
                _shardChannels.RemoveAll(subscriber);
                _patterns.RemoveAll(subscriber);
            }

            _brokerSession = null;
        }

        Disconnect(subscribers, reason);
        return true;
    }

    private void Disconnect(Mailbox[] subscribers, string reason)
    {
        if (subscribers.Length > 0 && !cluster.Stopping.IsCancellationRequested)
        {
            // If Celery loses its subscriber, it closes all connections, and never reads the reply of its blocking pop.
            cluster.LastFailure.Record(cluster.Time);
            LogDisconnected(cluster.Logger, subscribers.Length, reason);
        }

        Array.ForEach(subscribers, static subscriber => subscriber.Close());
    }

    // Called under the lock.
    private bool IsBrokerSessionInUse()
    {
        bool hasSubscribers = NeedBrokerSession(_channels.Names.Concat(_shardChannels.Names).Concat(_patterns.Names));
        return hasSubscribers || cluster.Time.GetElapsedTime(_lastSubscribeAt) < UnusedBrokerSessionLifetime;
    }

    // If matching takes too long, disconnects the subscribers with the most patterns. Otherwise the polls would fall
    // behind, the primary would end the broker session, and all subscribers would be disconnected. Called under the
    // lock.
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

    // Returns the number of receivers of each message. Keyspace events have their own MaxMatchingTime, so a flood of
    // them disconnects only their subscribers.
    private int[] DeliverAll(Message[] messages)
    {
        int[] receivers = new int[messages.Length];
        string[]? eventPatterns = null;
        TimeSpan eventTime = TimeSpan.Zero;
        bool areEventsLost = false;
        _matchingSince = cluster.Time.GetTimestamp();
        foreach ((int index, Message message) in messages.Index())
        {
            if (message.Event == KeyEventMask.None)
            {
                receivers[index] = Deliver(message);
                continue;
            }

            long began = cluster.Time.GetTimestamp();
            eventPatterns ??=
            [
                .. SubscribedNames(SubscriptionKind.Pattern)
                    .Where(static name => KeyEvents.MayMatch(name, isPattern: true)),
            ];
            areEventsLost |=
                message.Payload is null || (eventPatterns.Length > MaxHarmlessPatterns && eventTime > MaxMatchingTime);
            if (!areEventsLost)
            {
                receivers[index] = KeyEvents
                    .MessagesOf(message)
                    .Sum(each => Deliver(each, MayGetEvents, eventPatterns));
            }

            eventTime += cluster.Time.GetElapsedTime(began);
            _matchingSince += cluster.Time.GetTimestamp() - began;
        }

        if (areEventsLost)
        {
            DisconnectEventSubscribers();
        }

        return receivers;
    }

    private void DisconnectEventSubscribers()
    {
        Mailbox[] subscribers;
        lock (_lock)
        {
            subscribers = [.. EventSubscribers()];
        }

        Disconnect(subscribers, "there were too many keyspace events");
    }

    // Adds a message to the mailboxes of its subscribers, and returns the number of receivers. A message without a
    // payload comes from CountSubscribersAsync in any process, and only counts the subscribers of the channel.
    // Given patterns replace those of all subscribers, and their time is not limited here.
    private int Deliver(Message message, Func<Mailbox, bool>? isReceiver = null, string[]? patterns = null)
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

            foreach (string pattern in patterns ?? [.. _patterns.Names])
            {
                if (patterns is null)
                {
                    LimitMatchingTime();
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
            Push push = pushes.Create(encodedPayload, isPayloadCounted, message.Event != KeyEventMask.None, words);
            foreach (Mailbox mailbox in mailboxes)
            {
                if (isReceiver?.Invoke(mailbox) != false && mailbox.TryAdd(push))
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
