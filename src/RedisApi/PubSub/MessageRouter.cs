using System.Text;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Protocol;
using Diststore.Redis.Commands;
using Diststore.Redis.Resp;
using Diststore.RedisApi.Cluster;
using Diststore.Server.Calls;
using Microsoft.Extensions.Logging;

namespace Diststore.RedisApi.PubSub;

/// <summary>
/// Delivers messages to the subscribers of this process. While there are subscribers, a <see cref="BrokerSession"/>
/// fetches the messages of all channels. If it may have missed some, the router disconnects the subscribers.
/// Thread-safe.
/// </summary>
internal sealed partial class MessageRouter(RedisCalls cluster, PushMessages pushes, Random random)
{
    // With up to this many patterns in the process, no subscriber is disconnected for slow matching.
    private const int MaxHarmlessPatterns = 32;

    // The time that matching the messages of one poll against the patterns may take. See LimitMatchingTime.
    private static readonly TimeSpan MaxMatchingTime = TimeSpan.FromMilliseconds(100);

    // A broker session stays open for at least this long after a SUBSCRIBE. This is also the period of the check
    // whether any client still wants keyspace events.
    private static readonly TimeSpan Linger = TimeSpan.FromSeconds(4);

    private readonly Lock _lock = new(); // guards all fields but the last
    private readonly Listeners<Mailbox> _channels = new(maxBytes: 64 << 20);
    private readonly Listeners<Mailbox> _shardChannels = new(maxBytes: 16 << 20);
    private readonly Listeners<Mailbox> _patterns = new(maxBytes: 1 << 20); // low: each message tries every pattern
    private BrokerSession? _session;
    private int _subscribing; // the commands that wait for the session
    private long _lastSubscribeAt; // a timestamp
    private bool _wantsEvents;
    private long _eventsUsedAt; // the timestamp at which a subscriber of keyspace events was last seen
    private long _matchingSince; // the timestamp from which MaxMatchingTime counts; used only by the poll loop

    /// <summary>
    /// Adds channels or patterns. Calls <paramref name="confirm"/> with each name and the client's new number of
    /// subscriptions. Returns the error, or null.
    /// </summary>
    public async Task<Failure?> SubscribeAsync(
        Mailbox mailbox,
        string[] names,
        SubscriptionKind kind,
        RequestWait wait,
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
        do
        {
            // A new subscriber must not get the events of earlier writes. For messages, their publishers wait instead.
            BrokerSession session = BeginSubscribe(wantsEvents);
            bool isReady = await wait.UntilAsync(wantsEvents ? session.CatchUpAsync() : session.Opened);
            lock (_lock)
            {
                _subscribing--;
                _lastSubscribeAt = cluster.Time.GetTimestamp();

                // The session may have ended during the wait. Subscribers of an ended one would get no messages.
                if (isReady && session == _session)
                {
                    mailbox.GetsEvents |= wantsEvents;
                    return Subscribe(mailbox, names, kind, confirm);
                }
            }

            wait.OnFailed(reason: null);
        } while (await wait.BeginAttemptAsync());

        return Failure.NothingDone(wait.Reason);
    }

    /// <summary>
    /// Removes the named channels or patterns, or all if there are no names. Returns each removed name with the
    /// client's remaining number of subscriptions.
    /// </summary>
    public List<Unsubscribed> Unsubscribe(Mailbox mailbox, string[] names, SubscriptionKind kind)
    {
        var removed = new List<Unsubscribed>();
        lock (_lock)
        {
            Listeners<Mailbox> listeners = ListenersOf(kind);
            names = names.Length > 0 ? names : [.. listeners.NamesOf(mailbox)];
            if (names.Length == 0)
            {
                return [new Unsubscribed(Name: null, CountSubscriptions(mailbox, kind))];
            }

            foreach (string name in names)
            {
                listeners.Remove(mailbox, name);
                Report(kind, name);
                removed.Add(new Unsubscribed(name, CountSubscriptions(mailbox, kind)));
            }
        }

        SendReports(mailbox, names);
        return removed;
    }

    /// <summary>
    /// Tells the primary at once that a client's subscriptions have changed, and sets <see cref="Mailbox.Counted"/>. Do
    /// not call it under the lock, because the next poll can begin on the caller's thread.
    /// </summary>
    public void SendReports(Mailbox mailbox, string[] names)
    {
        if (NeedBrokerSession(names) && Volatile.Read(ref _session) is { } session)
        {
            mailbox.Counted = session.CatchUpAsync();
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

    /// <summary>Returns the mailbox of the session with this id if it subscribes to the channel, or null.</summary>
    public Mailbox? FindSubscriber(string channel, long sessionId)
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
    public bool TrySend(string channel, long sessionId, Push push)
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
    private static bool MayGetEvents(Mailbox mailbox) => mailbox.Readable.IsAll;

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

    // Returns the session, and opens one if there is none.
    private BrokerSession BeginSubscribe(bool wantsEvents)
    {
        lock (_lock)
        {
            _subscribing++;
            _wantsEvents |= wantsEvents;
            if (_session is null)
            {
                var session = new BrokerSession(cluster, RandomIds.Create(random), ReportAll);
                _session = session;
                ClusterCalls.RunInBackground(() => RunSessionAsync(session));
            }

            return _session;
        }
    }

    // Returns whether the next poll must fetch keyspace events. The costly search for their subscribers is rare.
    private bool WantsEvents()
    {
        lock (_lock)
        {
            if (_wantsEvents && _subscribing == 0 && cluster.Time.GetElapsedTime(_eventsUsedAt) >= Linger)
            {
                _eventsUsedAt = cluster.Time.GetTimestamp();
                _wantsEvents = EventSubscribers().Any();
            }

            return _wantsEvents;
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

            Report(kind, name);
            confirm(name, CountSubscriptions(mailbox, kind));
        }

        return null;
    }

    private string[] SubscribedNames(SubscriptionKind kind)
    {
        lock (_lock)
        {
            return [.. ListenersOf(kind).Names];
        }
    }

    private void Report(SubscriptionKind kind, string name)
    {
        lock (_lock)
        {
            _session?.Report(new SubscriberCount(kind, name, ListenersOf(kind).Of(name).Count));
        }
    }

    private void ReportAll()
    {
        foreach (SubscriptionKind kind in Enum.GetValues<SubscriptionKind>())
        {
            Array.ForEach(SubscribedNames(kind), name => Report(kind, name));
        }
    }

    // As in Redis, channels and patterns are counted together, and shard channels alone.
    private int CountSubscriptions(Mailbox mailbox, SubscriptionKind kind) =>
        kind == SubscriptionKind.ShardChannel
            ? _shardChannels.NamesOf(mailbox).Count
            : _channels.NamesOf(mailbox).Count + _patterns.NamesOf(mailbox).Count;

    // Polls for messages until some may have been missed, or the session is no longer used.
    private async Task RunSessionAsync(BrokerSession session)
    {
        string? reason = null;
        try
        {
            while (reason is null && !TryEndUnusedSession())
            {
                bool isStopping = cluster.Stopping.IsCancellationRequested;
                reason = isStopping ? "this process stops" : await session.PollAsync(WantsEvents, DeliverAll);
            }
        }
        catch (Exception exception)
        {
            reason = ExceptionText.ReasonOf(exception);
        }

        if (reason is not null)
        {
            Disconnect(EndSession(), reason);
        }

        await session.EndAsync();
    }

    private bool TryEndUnusedSession()
    {
        lock (_lock)
        {
            bool isUsed =
                _subscribing > 0
                || cluster.Time.GetElapsedTime(_lastSubscribeAt) < Linger
                || NeedBrokerSession(_channels.Names.Concat(_shardChannels.Names).Concat(_patterns.Names));
            _session = isUsed ? _session : null;
            return !isUsed;
        }
    }

    // Returns the subscribers of the session, and ends their subscriptions.
    private Mailbox[] EndSession()
    {
        lock (_lock)
        {
            Mailbox[] subscribers =
            [
                .. _channels.All.Union(_shardChannels.All).Union(_patterns.All).Where(UsesBrokerSession),
            ];
            foreach (Mailbox subscriber in subscribers)
            {
                _channels.RemoveAll(subscriber);
                _shardChannels.RemoveAll(subscriber);
                _patterns.RemoveAll(subscriber);
            }

            _session = null;
            return subscribers;
        }
    }

    private void Disconnect(Mailbox[] subscribers, string reason)
    {
        if (subscribers.Length > 0 && !cluster.Stopping.IsCancellationRequested)
        {
            LogDisconnected(cluster.Logger, subscribers.Length, reason);
        }

        Array.ForEach(subscribers, static subscriber => subscriber.Close());
    }

    // If matching takes too long, disconnects the subscribers with the most patterns. Otherwise the polls would fall
    // behind, and hold up all publishers and subscribers. Called under the lock.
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
            string[] patterns = [.. _patterns.NamesOf(subscriber)];
            _patterns.RemoveAll(subscriber);
            Array.ForEach(patterns, pattern => Report(SubscriptionKind.Pattern, pattern));
            subscriber.Close();
        }

        _matchingSince = cluster.Time.GetTimestamp();
    }

    // Returns the number of receivers of each message that is no keyspace event. Events have their own MaxMatchingTime,
    // so a flood of them disconnects only their subscribers.
    private int[] DeliverAll(Message[] messages)
    {
        List<int> receivers = [];
        string[]? eventPatterns = null;
        TimeSpan eventTime = TimeSpan.Zero;
        bool areEventsLost = false;
        _matchingSince = cluster.Time.GetTimestamp();
        foreach (Message message in messages)
        {
            if (!message.IsEvent)
            {
                receivers.Add(Deliver(message));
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
                foreach (Message each in KeyEvents.MessagesOf(message))
                {
                    Deliver(each, MayGetEvents, eventPatterns);
                }
            }

            eventTime += cluster.Time.GetElapsedTime(began);
            _matchingSince += cluster.Time.GetTimestamp() - began;
        }

        if (areEventsLost)
        {
            DisconnectEventSubscribers();
        }

        return [.. receivers];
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

    // Adds a message to the mailboxes of its subscribers, and returns the number of receivers.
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
            Push push = pushes.Create(encodedPayload, isPayloadCounted, message.IsEvent, words);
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
