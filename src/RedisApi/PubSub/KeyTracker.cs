using System.Text;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Redis.Commands;
using Diststore.Redis.Resp;
using Diststore.RedisApi.Cluster;
using Diststore.Server.Calls;
using Microsoft.Extensions.Logging;

namespace Diststore.RedisApi.PubSub;

/// <summary>A connection that has CLIENT TRACKING on.</summary>
/// <param name="mailbox">The connection's mailbox.</param>
/// <param name="isBroadcast">
/// True if the client tracks all keys with some prefixes (BCAST). Otherwise the client tracks the keys that it has
/// read.
/// </param>
internal sealed class Tracking(Mailbox mailbox, bool isBroadcast)
{
    public Mailbox Mailbox => mailbox;

    /// <summary>
    /// The session id of another client that gets this client's invalidations (REDIRECT); 0 for none.
    /// </summary>
    public long RedirectSessionId { get; set; }

    /// <summary>The mailbox that gets the invalidations in RESP3; null if they go to a subscriber of RESP2.</summary>
    public Mailbox? Target { get; set; }

    public bool IsBroadcast => isBroadcast;

    /// <summary>True if the client wants no invalidations for its own writes (NOLOOP).</summary>
    public bool IsNoLoop { get; set; }

    /// <summary>The client's pipeline that waits for its reply, or null. Guarded by the tracker's lock.</summary>
    public TrackedRequest? Request { get; set; }

    /// <summary>No version of this client in <see cref="KnownVersions"/> is newer. Guarded likewise.</summary>
    public LogPosition NewestKnown { get; set; }
}

/// <summary>
/// Implements CLIENT TRACKING: notifies the clients of this process when keys in their client-side caches change. While
/// any client tracks keys, the tracker polls the node for invalidations. If the tracker may have missed invalidations,
/// it makes the clients drop all keys. A "stored" key is a client's key in the form that the cluster stores: with the
/// prefix of its database, and encoded if necessary. The same poll wakes the <see cref="Waiters"/>. Thread-safe.
/// </summary>
/// <remarks>
/// Some clients answer each invalidation with a command. So the tracker leaves an invalidation out if a
/// <see cref="KeyReport"/> proves that the client knows the change. Without a proof, it always sends the invalidation.
/// </remarks>
internal sealed partial class KeyTracker(
    RedisCalls cluster,
    PushMessages pushes,
    MessageRouter messages,
    Waiters waiters
)
{
    /// <summary>
    /// The channel to which a client subscribes to get the redirected invalidations of other clients.
    /// </summary>
    public const string Channel = "__redis__:invalidate";

    // If the received invalidations were last known to be complete longer ago than this, clients must drop all keys.
    // PollAsync checks the age after each poll. So a client learns of a change within this time plus the time of one
    // poll.
    private static readonly TimeSpan MaxInvalidationAge = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan PollTimeout = TimeSpan.FromMilliseconds(600);
    private static readonly TimeSpan PauseAfterChanges = TimeSpan.FromMilliseconds(2);

    // A poll can overtake the reply that covers its changes. So the changes for a client wait for its reply, within
    // these limits. The poll loop checks the time. The number is that of all clients together.
    private const int MaxHeldChanges = 1 << 15;
    private static readonly TimeSpan MaxHoldTime = TimeSpan.FromMilliseconds(250);

    private const int MaxKeysPerPush = 4096; // like a page of a poll

    // The version of a change that no poll and no reply can cover.
    private static readonly LogPosition UnknownVersion = new(long.MaxValue, long.MaxValue);

    // A pause between polls delays waiters. So it begins only after several polls with changes of other keys, and grows
    // slowly.
    private const int PollsPerPauseMillisecond = 4;
    private const int MaxPauseMilliseconds = 10;

    private readonly Lock _lock = new(); // guards the fields below
    private readonly HashSet<Tracking> _clients = [];
    private readonly HashSet<Tracking> _holding = []; // the clients for which changes are held
    private readonly KnownVersions _known = new();
    private readonly Listeners<Tracking> _trackedKeys = new(maxBytes: 64 << 20); // stored keys

    // The prefixes of BCAST, as clients have sent them. The memory limit is low, because each changed key is compared
    // with each prefix.
    private readonly Listeners<Tracking> _trackedPrefixes = new(maxBytes: 1 << 18);

    private int _heldChanges;

    // Completes when the first poll has ended. Null while no loop polls. Written under the lock.
    private volatile Task? _firstPoll;

    /// <summary>
    /// Begins to track for a connection, and waits until the first poll has ended. Returns null, or an error. After an
    /// error, the tracking is unchanged. <paramref name="redirect"/> and <paramref name="target"/> are the new values
    /// of <see cref="Tracking.RedirectSessionId"/> and <see cref="Tracking.Target"/>.
    /// </summary>
    public async Task<Failure?> AddAsync(Tracking tracking, string[] prefixes, long redirect, Mailbox? target)
    {
        Task firstPollEnded;
        lock (_lock)
        {
            if (!TryAddPrefixes(tracking, prefixes))
            {
                return new Failure("OOM this process tracks too many prefixes");
            }

            tracking.RedirectSessionId = redirect;
            tracking.Target = target;
            _clients.Add(tracking);
            cluster.NeedsKeyReports = true;
            _firstPoll ??= StartPolling();
            firstPollEnded = _firstPoll;
        }

        await firstPollEnded;
        return null;
    }

    /// <summary>Starts the poll, unless it runs. Its first reply wakes all waiters, so they miss no change.</summary>
    public void PollForWaiters()
    {
        lock (_lock)
        {
            _firstPoll ??= StartPolling();
        }
    }

    public void Remove(Tracking tracking)
    {
        lock (_lock)
        {
            _clients.Remove(tracking);
            cluster.NeedsKeyReports = _clients.Count > 0;
            _trackedKeys.RemoveAll(tracking);
            _trackedPrefixes.RemoveAll(tracking);

            // An exception can have ended the connection during a request.
            Release(tracking);
            tracking.Request = null;
        }
    }

    /// <summary>
    /// Tracks the keys that a pipeline may read, and holds the client's invalidations back until
    /// <see cref="OnAnswered"/>. <paramref name="client"/> is null if the sender does not track keys.
    /// </summary>
    public void OnSending(Tracking? client, Command[] pipeline)
    {
        if (client is null)
        {
            return;
        }

        lock (_lock)
        {
            client.Request = new TrackedRequest(_known.Polled);
            foreach (string key in pipeline.SelectMany(command => KeysReadBy(client, command)))
            {
                if (Track(client, key))
                {
                    client.Request.NewKeys.Add(key);
                }
            }
        }
    }

    /// <summary>
    /// Immediately invalidates the keys that a pipeline of this process has changed. Otherwise its client could use old
    /// cached values until the next poll reports the write.
    /// </summary>
    public void OnAnswered(Tracking? client, Command[] pipeline, in PipelineOutcome outcome)
    {
        if (!cluster.NeedsKeyReports)
        {
            return;
        }

        lock (_lock)
        {
            ReportedKey[] keys = KeysOf(pipeline, outcome);
            IEnumerable<ReportedKey> changed = keys.Where(static key => key.IsChanged);
            NotifyKeyTrackers(changed.Select(static key => new ChangedKey(key.Key, key.Version)), except: client);
            if (client is not null)
            {
                EndRequest(client, pipeline, keys);

                // Only the report names the keys that a script has read without declaring them.
                bool hasScript = Array.Exists(pipeline, static command => command.Cost == CostClass.Script);
                if (hasScript && !client.IsBroadcast && outcome.Result is { Report: null })
                {
                    InvalidateAllKeysOf([client]);
                }
            }

            if (outcome.Result?.HasManyKeys == true && !pipeline[0].IsQuery)
            {
                InvalidateAll();
            }
        }
    }

    /// <summary>Wakes the waiters of the keys of a write of this process, before the poll does.</summary>
    public void WakeWaiters(string[] keys)
    {
        // If no loop polls, no client is blocked.
        if (_firstPoll is not null)
        {
            waiters.Wake(keys);
        }
    }

    // Returns the keys that a client must track for a command or a transaction.
    private static IEnumerable<string> KeysReadBy(Tracking client, Command command)
    {
        if (client.IsBroadcast || command is not ClientCommand data)
        {
            return [];
        }

        return (data.QueuedCommands ?? [data])
            .Where(static queued => queued.IsQuery || queued.Cost == CostClass.Script)
            .SelectMany(static queued => queued.AllKeys);
    }

    // Without a report, each write may have changed all its keys. After an unknown outcome, all commands may have run.
    private static IEnumerable<ReportedKey> AssumeKeysOf(Command[] pipeline, PipelineOutcome outcome)
    {
        CommandResult[]? results = outcome.Result?.Results;
        int count = outcome.Failure?.IsUnknown == true ? pipeline.Length : results?.Length ?? 0;
        for (int i = 0; i < count; i++)
        {
            foreach (string key in pipeline[i].AllKeys.Union(results?[i].OtherKeys ?? []))
            {
                yield return new ReportedKey(i, key, IsChanged: !pipeline[i].IsQuery, UnknownVersion, Previous: null);
            }
        }
    }

    // Returns a stored key in the form that clients use; null if the key belongs to no database.
    private static string? ClientKeyOf(string stored)
    {
        byte[]? key = Databases.FromStored(stored);
        return key is null ? null : Encoding.Latin1.GetString(key);
    }

    private static bool Matches(string stored, string? clientKey, string trackedPrefix, PrefixSet readable) =>
        clientKey is not null
        && clientKey.StartsWith(trackedPrefix, StringComparison.Ordinal)
        && readable.Contains(stored);

    // Called under the lock, like all methods that use the guarded fields.
    private ReportedKey[] KeysOf(Command[] pipeline, in PipelineOutcome outcome)
    {
        if (outcome.Result?.Report is not { } report)
        {
            return [.. AssumeKeysOf(pipeline, outcome)];
        }

        return report.Timeline == _known.Timeline
            ? report.Keys
            : Array.ConvertAll(report.Keys, static key => key with { Version = UnknownVersion, Previous = null });
    }

    // Goes through the reads and the writes of a client's pipeline in their order, as Redis would have.
    private void EndRequest(Tracking client, Command[] pipeline, ReportedKey[] keys)
    {
        client.Request!.NewKeys.ForEach(key => _trackedKeys.Remove(client, key));
        foreach (IGrouping<int, ReportedKey> ofCommand in keys.GroupBy(static key => key.CommandIndex))
        {
            // A script or a transaction can read a key before it changes the key, and again afterwards.
            Command command = pipeline[ofCommand.Key];
            HashSet<string> readKeys = [.. KeysReadBy(client, command)];
            ReportedKey[] reads =
            [
                .. ofCommand.Where(key => readKeys.Contains(key.Key) || (key.IsReadByScript && !client.IsBroadcast)),
            ];
            TrackReads(client, reads);

            // NOLOOP does not apply to the steps of a flush, as in Redis, or to an element that returns to its queue.
            bool isNoLoop = client.IsNoLoop && command is ClientCommand;
            OnOwnChanges(client, ofCommand.Where(static key => key.IsChanged), isNoLoop);
            TrackReads(client, reads);

            // No change was held for an undeclared key, because the key was not tracked during the request.
            IEnumerable<ReportedKey> missed = reads.Where(key =>
                !readKeys.Contains(key.Key) && _known.MayHaveMissed(client, key)
            );
            Invalidate(client, [.. missed.Select(static key => key.Key)]);
        }

        Release(client);
        client.Request = null;
    }

    private void TrackReads(Tracking client, ReportedKey[] reads)
    {
        foreach (ReportedKey read in reads)
        {
            // If the key was tracked before, the client may still have the reply of an older read.
            if (Track(client, read.Key) && read.Previous is not null)
            {
                _known.Add(client, read.Key, read.Version);
            }
        }
    }

    // Returns true if the key is new. If the memory is full, the clients with the most keys must drop all their keys.
    private bool Track(Tracking client, string key)
    {
        bool isNew = !_trackedKeys.Contains(client, key);
        while (!_trackedKeys.TryAdd(client, key))
        {
            InvalidateAllKeysOf(_trackedKeys.Largest);
        }

        return isNew;
    }

    private void OnOwnChanges(Tracking client, IEnumerable<ReportedKey> changes, bool isNoLoop)
    {
        List<string> invalid = [];
        foreach (ReportedKey change in changes.Where(change => IsTracked(client, change.Key)))
        {
            // The new version also stands for all earlier changes, which other clients may have made.
            bool isOnlyOwn = change.Previous is { } previous && _known.KnewBeforeReply(client, change.Key, previous);
            if (!isNoLoop || !isOnlyOwn)
            {
                invalid.Add(change.Key);
            }

            if (change.Previous is not null)
            {
                _known.Add(client, change.Key, change.Version);
            }
        }

        Invalidate(client, invalid);
    }

    private bool IsTracked(Tracking client, string stored)
    {
        if (!client.IsBroadcast)
        {
            return _trackedKeys.Contains(client, stored);
        }

        string? key = ClientKeyOf(stored);
        return _trackedPrefixes.NamesOf(client).Any(prefix => Matches(stored, key, prefix, client.Mailbox.Readable));
    }

    // Returns whether a client needs the invalidation of a change now. The change may be held for later instead.
    private bool IsDueOrHold(Tracking client, ChangedKey change)
    {
        if (_known.Covers(client, change))
        {
            return false;
        }

        if (client.Request is not { } request || _heldChanges == MaxHeldChanges)
        {
            return true;
        }

        if (_holding.Add(client))
        {
            request.HeldSince = cluster.Time.GetTimestamp();
        }

        request.Held.Add(change);
        _heldChanges++;
        return false;
    }

    // Sends the invalidations of the held changes that a client still does not know.
    private void Release(Tracking client)
    {
        if (_holding.Remove(client))
        {
            List<ChangedKey> held = client.Request!.Held;
            IEnumerable<string> keys = held.Where(change => !_known.Covers(client, change))
                .Select(static change => change.Key);
            Invalidate(client, [.. keys.Distinct().Where(key => IsTracked(client, key))]);
            _heldChanges -= held.Count;
            held.Clear();
        }
    }

    private void ReleaseOverdue()
    {
        lock (_lock)
        {
            Tracking[] overdue =
            [
                .. _holding.Where(client => cluster.Time.GetElapsedTime(client.Request!.HeldSince) >= MaxHoldTime),
            ];
            Array.ForEach(overdue, Release);
        }
    }

    // Adds all prefixes, or none.
    private bool TryAddPrefixes(Tracking tracking, string[] prefixes)
    {
        string[] newPrefixes = [.. prefixes.Except(_trackedPrefixes.NamesOf(tracking))];
        foreach (string prefix in newPrefixes)
        {
            if (!_trackedPrefixes.TryAdd(tracking, prefix))
            {
                Array.ForEach(newPrefixes, added => _trackedPrefixes.Remove(tracking, added));
                return false;
            }
        }

        return true;
    }

    private Task StartPolling()
    {
        var firstPollEnded = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        ClusterCalls.RunInBackground(() => PollAsync(firstPollEnded));
        return firstPollEnded.Task;
    }

    private async Task PollAsync(TaskCompletionSource firstPollEnded)
    {
        // The node may reply with data as old as the request's MaxAge, and may delay its reply by the request's Wait.
        // The sum of both must stay well below MaxInvalidationAge, at which clients drop all keys.
        var request = new GatewayInvalidationRequest(
            Timeline: default,
            Since: null,
            Wait: MaxInvalidationAge / 4,
            MaxAge: MaxInvalidationAge / 3,
            LastInvalidation: default
        );
        FreshnessTimestamp currentAsOf = FreshnessTimestamp.Never;
        int uselessPolls = 0; // in a row; they had changes, but none for a waiter
        while (!TryStopPolling())
        {
            request = request with { IsForPrimary = waiters.NeedsPoll || HasPrefixTrackers() };
            FreshnessTimestamp sentAt = FreshnessTimestamp.Now(cluster.Time);
            GatewayInvalidationReply? reply = await PollOnceOrNullAsync(request);
            if (reply?.Page is { } page)
            {
                request = request with
                {
                    Timeline = page.Timeline,
                    Since = page.Through,
                    LastInvalidation = reply.LastInvalidation,
                };
                if (page.IsComplete)
                {
                    currentAsOf = sentAt.Minus(page.Age, cluster.Time);
                }

                string[] keys = [.. page.Changes.Select(static change => change.Key).Distinct()];
                OnPage(page);
                bool hasWoken = waiters.Wake(keys);
                uselessPolls = hasWoken || keys.Length == 0 ? 0 : uselessPolls + 1;
                if (page.RequiresReset)
                {
                    waiters.WakeAll();
                }
            }

            waiters.RetryIfDue();
            ReleaseOverdue();
            bool isStale = currentAsOf.Age(cluster.Time) > MaxInvalidationAge;
            bool mayHaveMissedChanges = isStale || reply?.Page.RequiresReset == true;

            // Clients read only after the first poll has ended, so at that poll they have no keys to drop. TrySetResult
            // ends their wait in AddAsync, and returns true only the first time.
            bool isFirstPoll = firstPollEnded.TrySetResult();
            if (mayHaveMissedChanges && !isFirstPoll)
            {
                InvalidateAll();
            }

            bool hasMorePages = reply is { Page.IsComplete: false };
            if (!hasMorePages)
            {
                bool mustBackOff = isStale || reply is null || reply.IsBusy;
                TimeSpan pause = request.IsForPrimary ? PauseForWaiters(uselessPolls) : PauseAfterChanges;
                await Task.Delay(mustBackOff ? WaitTimes.RetryPause : pause, cluster.Time);
            }
        }

        firstPollEnded.TrySetResult();
    }

    // BCAST needs the polls of the primary. Other nodes report a change twice: from its datagram, and from their poll.
    private bool HasPrefixTrackers()
    {
        lock (_lock)
        {
            return _trackedPrefixes.All.Count > 0;
        }
    }

    private static TimeSpan PauseForWaiters(int uselessPolls) =>
        TimeSpan.FromMilliseconds(Math.Clamp(uselessPolls / PollsPerPauseMillisecond, 0, MaxPauseMilliseconds));

    // Marks the loop as ended, and returns true, if no client needs it. The next client then starts a new loop.
    private bool TryStopPolling()
    {
        lock (_lock)
        {
            // A node that stops waits for its requests, so the poll must not outlast the last waiter then.
            bool isNeededByWaiters = cluster.Stopping.IsCancellationRequested ? waiters.Count > 0 : waiters.NeedsPoll;
            if (_clients.Count > 0 || isNeededByWaiters)
            {
                return false;
            }

            _firstPoll = null;
            return true;
        }
    }

    private async Task<GatewayInvalidationReply?> PollOnceOrNullAsync(GatewayInvalidationRequest request)
    {
        try
        {
            return await cluster.Store.GetInvalidationsAsync(request).AsTask().WaitAsync(PollTimeout, cluster.Time);
        }
        catch (Exception exception)
        {
            LogPollFailed(cluster.Logger, ExceptionText.ReasonOf(exception));
            return null;
        }
    }

    private void OnPage(InvalidationPage page)
    {
        lock (_lock)
        {
            // The position may be of another timeline now, so the former one proves nothing. All keys are dropped soon.
            if (page.RequiresReset)
            {
                foreach (
                    TrackedRequest request in _clients.Select(static client => client.Request).OfType<TrackedRequest>()
                )
                {
                    request.PolledBefore = LogPosition.Zero;
                }
            }

            NotifyKeyTrackers(page.Changes, except: null);
            NotifyPrefixTrackers(page.Changes);
            _known.OnPolled(page);
        }
    }

    // A reply or a datagram can arrive after the poll that has reported its changes.
    private bool IsUnreported(ChangedKey change) => change.Version > _known.Polled;

    // Notifies the clients that have read these keys. Each key is then no longer tracked, until it is read again.
    private void NotifyKeyTrackers(IEnumerable<ChangedKey> changes, Tracking? except)
    {
        foreach (ChangedKey change in changes)
        {
            if (_trackedKeys.Of(change.Key).Count == 0 || !IsUnreported(change))
            {
                continue;
            }

            List<Tracking> readers = [];
            foreach (Tracking reader in _trackedKeys.Of(change.Key))
            {
                if (reader != except && IsDueOrHold(reader, change))
                {
                    readers.Add(reader);
                }
            }

            foreach (Tracking reader in readers)
            {
                _trackedKeys.Remove(reader, change.Key);
            }

            Send(readers, [ClientKeyOf(change.Key)!]);
        }
    }

    private void NotifyPrefixTrackers(IEnumerable<ChangedKey> changes)
    {
        if (_trackedPrefixes.All.Count == 0)
        {
            return;
        }

        NamedChange[] named =
        [
            .. changes.Where(IsUnreported).Select(static change => new NamedChange(change, ClientKeyOf(change.Key))),
        ];
        foreach (string prefix in _trackedPrefixes.Names)
        {
            // An access token can limit its client to the keys with a prefix, which is independent of the tracked
            // prefix. Clients whose access tokens have the same prefix may see the same keys.
            IEnumerable<IGrouping<PrefixSet, Tracking>> byTokenPrefix = _trackedPrefixes
                .Of(prefix)
                .GroupBy(static client => client.Mailbox.Readable);
            foreach (IGrouping<PrefixSet, Tracking> clients in byTokenPrefix)
            {
                Broadcast(
                    clients,
                    Array.FindAll(named, key => Matches(key.Change.Key, key.ClientKey, prefix, clients.Key))
                );
            }
        }
    }

    // The clients that can know none of the changes share one push.
    private void Broadcast(IEnumerable<Tracking> clients, NamedChange[] changes)
    {
        if (changes.Length == 0)
        {
            return;
        }

        List<Tracking> sharing = [];
        foreach (Tracking client in clients)
        {
            if (client.Request is null && client.NewestKnown <= _known.Polled)
            {
                sharing.Add(client);
                continue;
            }

            IEnumerable<NamedChange> due = changes.Where(key => IsDueOrHold(client, key.Change));
            Invalidate(client, [.. due.Select(static key => key.Change.Key).Distinct()]);
        }

        Send(sharing, [.. changes.Select(static key => key.ClientKey!).Distinct()]);
    }

    // Invalidates stored keys that one client tracks. As in Redis, only BCAST puts several keys into one push.
    private void Invalidate(Tracking client, List<string> storedKeys)
    {
        foreach (string stored in storedKeys)
        {
            _trackedKeys.Remove(client, stored);
        }

        int keysPerPush = client.IsBroadcast ? MaxKeysPerPush : 1;
        foreach (string[] keys in storedKeys.Select(static stored => ClientKeyOf(stored)!).Chunk(keysPerPush))
        {
            Send([client], keys);
        }
    }

    private void InvalidateAll()
    {
        lock (_lock)
        {
            InvalidateAllKeysOf([.. _trackedKeys.All.Union(_trackedPrefixes.All)]);
        }
    }

    private void InvalidateAllKeysOf(Tracking[] clients)
    {
        foreach (Tracking client in clients)
        {
            _trackedKeys.RemoveAll(client);
            Send([client], keys: null);
        }
    }

    // Sends an invalidation of some keys, or of all keys if the array is null.
    private void Send(IEnumerable<Tracking> clients, string[]? keys)
    {
        Push? direct = null;
        Push? redirected = null;
        foreach (Tracking client in clients)
        {
            bool isSent;
            if (client.Target is { } target)
            {
                direct ??= pushes.Create(EncodeKeys(keys, protocol: 3), isTailCounted: false, words: "invalidate");
                isSent = target.TryAdd(direct);
            }
            else
            {
                redirected ??= pushes.Create(
                    EncodeKeys(keys, protocol: 2),
                    isTailCounted: false,
                    words: ["message", Channel]
                );
                isSent = messages.TrySend(Channel, client.RedirectSessionId, redirected);
            }

            if (!isSent)
            {
                // The target of the redirect has gone. The tracking client would miss invalidations, so it is
                // disconnected.
                client.Mailbox.Close();
            }
        }
    }

    private static byte[] EncodeKeys(string[]? keys, int protocol)
    {
        var writer = new RespWriter(protocol);
        if (keys is null)
        {
            writer.Null();
        }
        else
        {
            writer.Array(keys.Length);
            foreach (string key in keys)
            {
                writer.Latin1BulkOrNull(key);
            }
        }

        return writer.Take();
    }

    [LoggerMessage(1202, LogLevel.Debug, "A poll for the keys that clients track has failed: {Reason}")]
    private static partial void LogPollFailed(ILogger logger, string reason);

    private readonly record struct NamedChange(ChangedKey Change, string? ClientKey);
}
