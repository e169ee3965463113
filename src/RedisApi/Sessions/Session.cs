using System.Diagnostics.CodeAnalysis;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Redis.Commands;
using Diststore.Redis.Resp;
using Diststore.RedisApi.Cluster;
using Diststore.RedisApi.PubSub;

namespace Diststore.RedisApi.Sessions;

/// <summary>The state of one client. Not thread-safe, but CLIENT LIST reads other sessions without a lock.</summary>
internal sealed class Session : IPipelineClient
{
    private readonly Dictionary<string, LogPosition> _watched = [];
    private int _watchedBytes;
    private volatile bool _isDisconnectForced;

    // Guards the opening and the end of the mailbox, because a client that redirects opens it from its own thread.
    private readonly Lock _mailboxLock = new();

    public Session(RedisServices services, IClient client, Peer peer, bool usesLocalCache)
    {
        Services = services;
        Client = client;
        Peer = peer;
        Origin = new CommandOrigin($"{peer.Address}", services.Name);
        UsesLocalCache = usesLocalCache;
        Id = services.NextSessionId();
        ConnectedAt = services.Cluster.Time.GetTimestamp();
        ReceivedAt = ConnectedAt;
        Pipelines = new ClientPipelines(services.Cluster, services.Writes, services.Queries, services.Random, this);
        LogIn(client.Authenticate("default", token: null)!);
        RequiresToken = User.Rights == Rights.None;
        peer.Gone.Register(Pipelines.OnClosed);
    }

    public RedisServices Services { get; }

    public IClient Client { get; }

    public Peer Peer { get; }

    public CommandOrigin Origin { get; }

    public long Id { get; }

    /// <summary>True if reads may come from the local cache. Otherwise reads return the newest value.</summary>
    public bool UsesLocalCache { get; }

    public bool RequiresToken { get; }

    public ClientPipelines Pipelines { get; }

    /// <summary>The timestamp at which the session began.</summary>
    public long ConnectedAt { get; }

    /// <summary>The timestamp of the last input, from which the latency of commands counts.</summary>
    public long ReceivedAt { get; set; }

    /// <summary>The last <see cref="ReceivedAt"/> that has an entry in the slow log.</summary>
    public long? SlowInputAt { get; set; }

    public User User { get; private set; }

    public ClientGroup Group { get; private set; }

    /// <summary>The last failure or forced disconnect of this connection.</summary>
    public LastOccurrence LastFailure { get; } = new();

    public SessionSettings Settings { get; set; } = new();

    /// <summary>The replies that are not sent yet. The writer has the client's version of the protocol.</summary>
    public RespWriter Replies { get; } = new();

    public ReplyMode ReplyMode { get; set; }

    /// <summary>The open transaction; null outside MULTI.</summary>
    public Multi? Multi { get; set; }

    /// <summary>The versions of the watched keys.</summary>
    public IReadOnlyDictionary<string, LogPosition> Watched => _watched;

    /// <summary>True if a WATCH has not learned the versions of its keys, which then count as changed.</summary>
    public bool HasWatchFailed { get; set; }

    /// <summary>The pushes for this client; null until it listens, or another client redirects to it.</summary>
    public Mailbox? Mailbox { get; private set; }

    public bool IsSubscribed { get; set; }

    /// <summary>Null while CLIENT TRACKING is off.</summary>
    public Tracking? Tracking { get; set; }

    public bool IsMonitor { get; private set; }

    /// <summary>True if this client gets the invalidations of another one, and so must keep RESP3.</summary>
    public bool IsRedirectTarget { get; private set; }

    public bool IsListening => IsSubscribed || Tracking is not null || IsMonitor;

    /// <summary>
    /// True if the client may send only a few commands, because it could not tell other replies from messages.
    /// </summary>
    public bool IsResp2Subscriber => IsSubscribed && Replies.Protocol == 2;

    /// <summary>The first command that needs an access token.</summary>
    public CommandSpec? FirstCommand { get; set; }

    /// <summary>The latest command; null if that was unknown.</summary>
    public CommandSpec? LastCommand { get; set; }

    /// <summary>
    /// True if a call to the cluster has failed, until no command waits. All waiting commands then fail at once.
    /// Otherwise their timeouts would add up, and a write could take effect long after the client has sent it again.
    /// </summary>
    public bool HasFailed { get; set; }

    /// <summary>True if no further command begins, and the connection closes after the replies.</summary>
    public bool IsClosing { get; set; }

    /// <summary>Ends when this process has recorded the last blocking pop as delivered, or has requeued it.</summary>
    public Task LastPopAck { get; set; } = Task.CompletedTask;

    /// <summary>The approximate memory of the commands that have no reply yet, in bytes.</summary>
    public int WaitingBytes { get; set; }

    /// <summary>
    /// The approximate memory of the commands, the transaction, the watched keys and the replies, in bytes.
    /// </summary>
    public int HeldBytes => WaitingBytes + _watchedBytes + (Multi?.SizeBytes ?? 0) + Replies.Length;

    public bool HasLeft() => Peer.Gone.IsCancellationRequested || Peer.IsSocketClosing?.Invoke() == true;

    /// <summary>
    /// Counts the client as a subscriber. If there are too many, throws, and closes after that error.
    /// </summary>
    public void BecomeSubscriber()
    {
        if (!Client.TryBecomeSubscriber())
        {
            IsClosing = true;
            throw new CommandException(Failure.MaxClients);
        }
    }

    public void OnFailure()
    {
        LastFailure.Record(Services.Cluster.Time);
        Group.LastFailure.Record(Services.Cluster.Time);
    }

    /// <summary>
    /// Records an error reply as a <see cref="ClientGroup.LastForcedDisconnect"/>, if a limit is its cause.
    /// </summary>
    public void OnError(string text)
    {
        // The error of a transaction or a script has OOM in the middle of its text.
        bool isOutOfMemory =
            text.StartsWith("OOM ", StringComparison.Ordinal) || text.Contains(" OOM ", StringComparison.Ordinal);
        if (isOutOfMemory || text == Failure.MaxClients)
        {
            Group.LastForcedDisconnect.Record(Services.Cluster.Time);
        }
    }

    /// <summary>Closes the connection soon. Thread-safe.</summary>
    public void Disconnect()
    {
        // Record the failure before the close, because Celery closes its other connections as soon as it has lost one.
        if (!_isDisconnectForced)
        {
            OnFailure();
        }

        Peer.Disconnect();
    }

    /// <summary>Closes the connection soon, as a <see cref="ClientGroup.LastForcedDisconnect"/>. Thread-safe.</summary>
    public void ForceDisconnect()
    {
        _isDisconnectForced = true;
        OnAborted();
        Peer.Disconnect();
    }

    /// <summary>Records that this process has aborted the connection.</summary>
    public void OnAborted()
    {
        // The limits for all clients abort a listener that does not read. A gap goes through Disconnect instead.
        LastOccurrence ofGroup = _isDisconnectForced || IsListening ? Group.LastForcedDisconnect : Group.LastFailure;
        LastFailure.Record(Services.Cluster.Time);
        ofGroup.Record(Services.Cluster.Time);
    }

    [MemberNotNull(nameof(User), nameof(Group))]
    public void LogIn(User user)
    {
        if (user != User)
        {
            // A listener is disconnected, because its new access token may not allow its channels or keys.
            if (IsListening)
            {
                Disconnect();
            }

            StopListening();
        }

        User = user;
        Group = Services.GroupOf(user, Peer.Address.Address);
    }

    public void Watch(KeyVersion key)
    {
        if (_watched.TryAdd(key.Key, key.Version))
        {
            _watchedBytes += Entry.SizeOfKey(key.Key);
        }
    }

    /// <summary>Drops the transaction and the watched keys.</summary>
    public void EndMulti()
    {
        _watched.Clear();
        _watched.TrimExcess();
        _watchedBytes = 0;
        HasWatchFailed = false;
        Multi = null;
    }

    public Mailbox OpenMailbox()
    {
        lock (_mailboxLock)
        {
            if (Mailbox is null)
            {
                Mailbox = new Mailbox(Id, User.Keys.Readable, Group, Disconnect, ForceDisconnect);
                Services.Pushes.Add(Mailbox);
            }

            return Mailbox;
        }
    }

    /// <summary>
    /// Returns the mailbox for the invalidations of another client; null if this client cannot take them. Both need the
    /// same access token, because this client has not asked for pushes. Thread-safe.
    /// </summary>
    public Mailbox? OpenForRedirect(User other)
    {
        lock (_mailboxLock)
        {
            // A connection that ends first leaves the sessions, and then stops listening.
            if (Replies.Protocol != 3 || other != User || IsMonitor || !Services.Sessions.ContainsKey(Id))
            {
                return null;
            }

            IsRedirectTarget = true;
            Mailbox mailbox = OpenMailbox();
            Peer.Wake?.Invoke();
            return mailbox;
        }
    }

    public void StartMonitor()
    {
        lock (_mailboxLock)
        {
            StopListening();
            Mailbox = new Mailbox(Id, User.Keys.Readable, Group, Disconnect, ForceDisconnect);
            Services.Monitors.Add(Mailbox);
            IsMonitor = true;
        }
    }

    /// <summary>Ends the subscriptions, the tracking and MONITOR, and drops the pushes.</summary>
    public void StopListening()
    {
        lock (_mailboxLock)
        {
            if (Mailbox is null)
            {
                return;
            }

            foreach (SubscriptionKind kind in Enum.GetValues<SubscriptionKind>())
            {
                Services.MessageRouter.Unsubscribe(Mailbox, names: [], kind);
            }

            StopTracking();
            Services.Pushes.Remove(Mailbox);
            Services.Monitors.Remove(Mailbox);
            Mailbox.Discard(); // a client that redirects to it must notice that it is gone
            IsSubscribed = false;
            IsMonitor = false;
            IsRedirectTarget = false;
            Mailbox = null;
        }
    }

    public void OnSending(Command[] pipeline) => Services.Tracker.OnSending(Tracking, pipeline);

    public void OnAnswered(Command[] pipeline, in PipelineOutcome outcome) =>
        Services.Tracker.OnAnswered(Tracking, pipeline, outcome);

    public void StopTracking()
    {
        if (Tracking is not null)
        {
            Services.Tracker.Remove(Tracking);
            Tracking = null;
        }
    }
}

/// <summary>The part of a session that commands inside MULTI can change.</summary>
internal sealed record SessionSettings(
    int Database = 0,
    string Name = "",
    string LibraryName = "",
    string LibraryVersion = ""
);

/// <summary>The choice of CLIENT REPLY.</summary>
internal enum ReplyMode
{
    On,
    Off,
    Skip,
}
