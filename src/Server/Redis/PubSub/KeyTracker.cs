using System.Text;
using Diststore.Core.Model;
using Diststore.Core.Model.Protocol;
using Diststore.Redis.Commands;
using Diststore.Redis.Resp;
using Diststore.Server.Redis.Cluster;
using Microsoft.Extensions.Logging;

namespace Diststore.Server.Redis.PubSub;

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
}

/// <summary>
/// Implements CLIENT TRACKING: notifies the clients of this process when keys in their client-side caches change. While
/// any client tracks keys, the tracker polls the node for invalidations. If the tracker may have missed invalidations,
/// it makes the clients drop all keys. A "stored" key is a client's key in the form that the cluster stores: with the
/// prefix of its database, and encoded if necessary. The same poll wakes the <see cref="Waiters"/>. Thread-safe.
/// </summary>
internal sealed partial class KeyTracker(
    ClusterCalls cluster,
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

    // A pause delays waiters. So it begins only after several polls with changes of other keys, and grows slowly.
    private const int PollsPerPauseMillisecond = 4;
    private const int MaxPauseMilliseconds = 10;

    private readonly Lock _lock = new(); // guards the next three fields
    private readonly HashSet<Tracking> _clients = [];
    private readonly Listeners<Tracking> _trackedKeys = new(maxBytes: 64 << 20); // stored keys

    // The prefixes of BCAST, as clients have sent them. The memory limit is low, because each changed key is compared
    // with each prefix.
    private readonly Listeners<Tracking> _trackedPrefixes = new(maxBytes: 1 << 18);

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
            _trackedKeys.RemoveAll(tracking);
            _trackedPrefixes.RemoveAll(tracking);
        }
    }

    /// <summary>
    /// Tracks stored keys for a client. Call this method before reading the keys, and use a strong read. If the memory
    /// for tracked keys is full, the clients with the most keys must drop all their keys.
    /// </summary>
    public void Track(Tracking tracking, IEnumerable<string> keys)
    {
        if (tracking.IsBroadcast)
        {
            return;
        }

        lock (_lock)
        {
            foreach (string key in keys)
            {
                while (!_trackedKeys.TryAdd(tracking, key))
                {
                    InvalidateAllKeysOf(_trackedKeys.Largest);
                }
            }
        }
    }

    /// <summary>
    /// Immediately invalidates the keys of a command that a client of this process has run as a write. Otherwise the
    /// client could use its old cached values until the next poll reports the write.
    /// </summary>
    public void OnWritten(string[] keys)
    {
        // If no loop polls, no client tracks keys or is blocked.
        if (_firstPoll is not null)
        {
            waiters.Wake(keys);
            NotifyKeyTrackers(keys);
        }
    }

    /// <summary>Makes all clients drop all their keys.</summary>
    public void InvalidateAll()
    {
        lock (_lock)
        {
            InvalidateAllKeysOf([.. _trackedKeys.All.Union(_trackedPrefixes.All)]);
        }
    }

    // Returns a stored key in the form that clients use; null if the key belongs to no database.
    private static string? ClientKeyOf(string stored)
    {
        byte[]? key = Databases.FromStored(stored);
        return key is null ? null : Encoding.Latin1.GetString(key);
    }

    // Adds all prefixes, or none. Called under the lock.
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
            request = request with { IsForPrimary = waiters.NeedsPoll };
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
                NotifyKeyTrackers(keys);
                NotifyPrefixTrackers(keys);
                bool hasWoken = waiters.Wake(keys);
                uselessPolls = hasWoken || keys.Length == 0 ? 0 : uselessPolls + 1;
                if (page.RequiresReset)
                {
                    waiters.WakeAll();
                }
            }

            waiters.RetryIfDue();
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
            LogPollFailed(cluster.Logger, exception.Message);
            return null;
        }
    }

    // Notifies the clients that have read these keys. Each key is then no longer tracked, until it is read again.
    private void NotifyKeyTrackers(IEnumerable<string> storedKeys)
    {
        lock (_lock)
        {
            foreach (string stored in storedKeys)
            {
                if (_trackedKeys.Of(stored).Count == 0)
                {
                    continue;
                }

                Tracking[] readers = [.. _trackedKeys.Of(stored)];
                foreach (Tracking reader in readers)
                {
                    _trackedKeys.Remove(reader, stored);
                }

                Send(readers, [ClientKeyOf(stored)!]);
            }
        }
    }

    // Notifies the clients that track prefixes.
    private void NotifyPrefixTrackers(string[] storedKeys)
    {
        lock (_lock)
        {
            if (_trackedPrefixes.All.Count == 0)
            {
                return;
            }

            ChangedKey[] changed = Array.ConvertAll(storedKeys, static key => new ChangedKey(key, ClientKeyOf(key)));
            foreach (string prefix in _trackedPrefixes.Names)
            {
                // An access token can limit its client to the keys with a prefix, which is independent of the tracked
                // prefix. Clients whose access tokens have the same prefix may see the same keys, so these clients
                // share one push.
                IEnumerable<IGrouping<string, Tracking>> byTokenPrefix = _trackedPrefixes
                    .Of(prefix)
                    .GroupBy(static client => client.Mailbox.AllowedPrefix);
                foreach (IGrouping<string, Tracking> clients in byTokenPrefix)
                {
                    string[] keys = SelectKeys(changed, prefix, tokenPrefix: clients.Key);
                    if (keys.Length > 0)
                    {
                        Send(clients, keys);
                    }
                }
            }
        }
    }

    private static string[] SelectKeys(ChangedKey[] changed, string trackedPrefix, string tokenPrefix)
    {
        var keys = new List<string>();
        foreach ((string storedKey, string? clientKey) in changed)
        {
            if (
                clientKey is not null
                && clientKey.StartsWith(trackedPrefix, StringComparison.Ordinal)
                && storedKey.StartsWith(tokenPrefix, StringComparison.Ordinal)
            )
            {
                keys.Add(clientKey);
            }
        }

        return [.. keys];
    }

    // Makes the clients drop all their keys. Called under the lock.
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

    private readonly record struct ChangedKey(string StoredKey, string? ClientKey);
}
