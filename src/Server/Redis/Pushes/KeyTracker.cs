using System.Text;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Server.Redis.Commands;
using Diststore.Server.Redis.Protocol;
using Diststore.Server.Redis.Sessions;
using Microsoft.Extensions.Logging;

namespace Diststore.Server.Redis.Pushes;

/// <summary>A connection that has CLIENT TRACKING on.</summary>
/// <param name="mailbox">Its mailbox.</param>
/// <param name="isBroadcast">
/// True if it tracks all keys with some prefixes (BCAST). Otherwise it tracks the keys that it has read.
/// </param>
internal sealed class Tracking(Mailbox mailbox, bool isBroadcast)
{
    public Mailbox Mailbox => mailbox;

    /// <summary>The session id of another client that gets this one's invalidations (REDIRECT); 0 for none.</summary>
    public int RedirectSessionId { get; set; }

    public bool IsBroadcast => isBroadcast;
}

/// <summary>
/// Implements CLIENT TRACKING: notifies the clients of this process when keys in their near caches change. While any
/// client tracks keys, it polls the node for invalidations. If it cannot confirm that it has all recent invalidations,
/// it makes the clients drop all keys. A "stored" key is a client's key as the cluster has it: with the prefix of its
/// database, and encoded if necessary. Thread-safe.
/// </summary>
internal sealed partial class KeyTracker(Backend backend)
{
    /// <summary>The channel on which a client gets the invalidations that another one redirects to it.</summary>
    public const string Channel = "__redis__:invalidate";

    // The longest time since the received invalidations were known to be complete. Beyond it, clients must drop all
    // keys. This is checked after each poll, so a client learns of a change within MaxAge plus the time of one poll.
    private static readonly TimeSpan MaxAge = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan PollTimeout = TimeSpan.FromMilliseconds(600);
    private static readonly TimeSpan PauseAfterChanges = TimeSpan.FromMilliseconds(2);

    private readonly Lock _lock = new(); // guards the next three fields
    private readonly HashSet<Tracking> _clients = [];
    private readonly Listeners<Tracking> _trackedKeys = new(maxBytes: 64 << 20); // stored keys

    // The prefixes of BCAST, as clients have sent them. Their memory limit is low, because each changed key is compared
    // with each prefix.
    private readonly Listeners<Tracking> _trackedPrefixes = new(maxBytes: 1 << 18);

    // Completes when the first poll has ended. Null while no loop polls. Written under the lock.
    private volatile Task? _firstPoll;

    /// <summary>
    /// Begins to track for a connection, and waits until the first poll has ended. Returns null, or an error. An error
    /// changes nothing. <paramref name="redirect"/> is the new value of <see cref="Tracking.RedirectSessionId"/>.
    /// </summary>
    public async Task<string?> AddAsync(Tracking tracking, string[] prefixes, int redirect)
    {
        Task firstPollEnded;
        lock (_lock)
        {
            if (!TryAddPrefixes(tracking, prefixes))
            {
                return Errors.TooManyPrefixes;
            }

            tracking.RedirectSessionId = redirect;
            _clients.Add(tracking);
            _firstPoll ??= StartPolling();
            firstPollEnded = _firstPoll;
        }

        await firstPollEnded;
        return null;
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
    /// Tracks stored keys for a client. Call it before reading them, and use a strong read. If the memory for tracked
    /// keys is full, the clients with the most keys must drop all their keys.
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
    /// Invalidates the keys that a client of this process has written, at once. Otherwise the client could use its old
    /// cached values until the next poll reports the write.
    /// </summary>
    public void OnWritten(Command command)
    {
        // If no loop polls, no client tracks keys.
        if (_firstPoll is not null)
        {
            NotifyKeyTrackers(command.AllKeys);
        }
    }

    // Returns a stored key in the form that clients use; null if it belongs to no database.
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
        Backend.RunInBackground(() => PollAsync(firstPollEnded));
        return firstPollEnded.Task;
    }

    private async Task PollAsync(TaskCompletionSource firstPollEnded)
    {
        // Both times are fractions of MaxAge. So the age of the node's data and its wait for a change together stay
        // well below the age at which clients must drop all keys.
        var request = new GatewayInvalidationRequest(
            History: default,
            Since: null,
            Wait: MaxAge / 4,
            MaxAge: MaxAge / 3,
            LastInvalidation: default
        );
        FreshnessTimestamp currentAsOf = FreshnessTimestamp.Never;
        while (!TryStopPolling())
        {
            FreshnessTimestamp sentAt = FreshnessTimestamp.Now(backend.Time);
            GatewayInvalidationReply? reply = await TryPollAsync(request);
            if (reply?.Page is { } page)
            {
                request = request with
                {
                    History = page.History,
                    Since = page.Through,
                    LastInvalidation = reply.LastInvalidation,
                };
                if (page.IsComplete)
                {
                    currentAsOf = sentAt.Minus(page.Age, backend.Time);
                }

                string[] keys = [.. page.Changes.Select(static change => change.Key).Distinct()];
                NotifyKeyTrackers(keys);
                NotifyPrefixTrackers(keys);
            }

            bool isStale = currentAsOf.Age(backend.Time) > MaxAge;
            bool mayHaveMissedChanges = isStale || reply?.Page.RequiresReset == true;

            // Clients wait for the first poll before they read, so they have nothing to drop after it. TrySetResult
            // releases them, and returns true only the first time.
            bool isFirstPoll = firstPollEnded.TrySetResult();
            if (mayHaveMissedChanges && !isFirstPoll)
            {
                lock (_lock)
                {
                    InvalidateAllKeysOf([.. _trackedKeys.All.Union(_trackedPrefixes.All)]);
                }
            }

            bool hasMorePages = reply is { Page.IsComplete: false };
            if (!hasMorePages)
            {
                bool mustBackOff = isStale || reply is null || reply.IsBusy;
                await Task.Delay(mustBackOff ? Backend.RetryPause : PauseAfterChanges, backend.Time);
            }
        }

        firstPollEnded.TrySetResult();
    }

    // Marks the loop as ended, and returns true, if no client tracks keys. The next client then starts a new loop.
    private bool TryStopPolling()
    {
        lock (_lock)
        {
            if (_clients.Count > 0)
            {
                return false;
            }

            _firstPoll = null;
            return true;
        }
    }

    private async Task<GatewayInvalidationReply?> TryPollAsync(GatewayInvalidationRequest request)
    {
        try
        {
            return await backend.Store.GetInvalidationsAsync(request).AsTask().WaitAsync(PollTimeout, backend.Time);
        }
        catch (Exception exception)
        {
            LogPollFailed(backend.Logger, exception.Message);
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
                // An access token can limit its client to the keys with a prefix. Clients whose tokens have the same
                // prefix may see the same keys, so they share one push.
                IEnumerable<IGrouping<string, Tracking>> byTokenPrefix = _trackedPrefixes
                    .Of(prefix)
                    .GroupBy(static client => client.Mailbox.Client.Prefix);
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
            if (client.RedirectSessionId == 0)
            {
                // A direct invalidation is a push of RESP3. A redirected one is a published message, as in RESP2.
                direct ??= backend.Pushes.Create(EncodeKeys(keys, protocol: 3), isTailCounted: false, "invalidate");
                client.Mailbox.TryAdd(direct);
                continue;
            }

            redirected ??= backend.Pushes.Create(
                EncodeKeys(keys, protocol: 2),
                isTailCounted: false,
                "message",
                Channel
            );
            if (!backend.Messages.TrySend(Channel, client.RedirectSessionId, redirected))
            {
                // The target of the redirect has gone. The client would miss invalidations, so it is disconnected.
                client.Mailbox.Close();
            }
        }
    }

    private static byte[] EncodeKeys(string[]? keys, int protocol)
    {
        var writer = new RespWriter(protocol);
        if (keys is null)
        {
            writer.BulkOrNull(null);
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
