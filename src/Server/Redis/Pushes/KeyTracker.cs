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

    /// <summary>The id of the subscriber that gets its invalidations instead; 0 for none.</summary>
    public int Redirect { get; set; }

    public bool IsBroadcast => isBroadcast;
}

/// <summary>
/// Implements CLIENT TRACKING: notifies the clients of this process when their cached keys change. While any client
/// tracks keys, it polls the node for invalidations. If it cannot confirm that these are current, it makes the clients
/// drop all keys. Thread-safe.
/// </summary>
internal sealed partial class KeyTracker(Backend backend)
{
    /// <summary>The channel of the invalidations that are redirected.</summary>
    public const string Channel = "__redis__:invalidate";

    // The age is checked after each poll. So a client learns of a change within MaxAge plus the time of one poll.
    private static readonly TimeSpan MaxAge = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan PollTimeout = TimeSpan.FromMilliseconds(600);
    private static readonly TimeSpan PauseAfterChanges = TimeSpan.FromMilliseconds(2);

    private readonly Lock _lock = new(); // guards the next three fields
    private readonly HashSet<Tracking> _clients = [];
    private readonly Listeners<Tracking> _keys = new(maxBytes: 64 << 20); // in their stored form

    // In the form that clients use. The limit is low, because each changed key is compared with each prefix.
    private readonly Listeners<Tracking> _prefixes = new(maxBytes: 1 << 18);

    // Completes when the first poll has ended. Null while no loop polls. Written under the lock.
    private volatile Task? _firstPoll;

    /// <summary>Begins to track for a connection. Returns null, or an error. An error changes nothing.</summary>
    public async Task<string?> AddAsync(Tracking tracking, string[] prefixes, int redirect)
    {
        Task started;
        lock (_lock)
        {
            if (!TryAddPrefixes(tracking, prefixes))
            {
                return Errors.TooManyPrefixes;
            }

            tracking.Redirect = redirect;
            _clients.Add(tracking);
            _firstPoll ??= StartPolling();
            started = _firstPoll;
        }

        await started;
        return null;
    }

    public void Remove(Tracking tracking)
    {
        lock (_lock)
        {
            _clients.Remove(tracking);
            _keys.RemoveAll(tracking);
            _prefixes.RemoveAll(tracking);
        }
    }

    /// <summary>
    /// Tracks keys for a client. Call it before reading them, and use a strong read. At the memory limit, the clients
    /// with the most keys must drop all their keys.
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
                while (!_keys.TryAdd(tracking, key))
                {
                    InvalidateAll(_keys.Largest);
                }
            }
        }
    }

    /// <summary>
    /// Invalidates keys that a client of this process has written, so that the client does not use its cached value
    /// until the next poll.
    /// </summary>
    public void OnWritten(Command command)
    {
        if (_firstPoll is not null)
        {
            Invalidate(command.AllKeys);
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
        string[] newPrefixes = [.. prefixes.Except(_prefixes.NamesOf(tracking))];
        foreach (string prefix in newPrefixes)
        {
            if (!_prefixes.TryAdd(tracking, prefix))
            {
                Array.ForEach(newPrefixes, added => _prefixes.Remove(tracking, added));
                return false;
            }
        }

        return true;
    }

    private Task StartPolling()
    {
        var started = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        Backend.RunInBackground(() => PollAsync(started));
        return started.Task;
    }

    private async Task PollAsync(TaskCompletionSource started)
    {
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
            FreshnessTimestamp sent = FreshnessTimestamp.Now(backend.Time);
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
                    currentAsOf = sent.Minus(page.Age, backend.Time);
                }

                string[] keys = [.. page.Changes.Select(static change => change.Key).Distinct()];
                Invalidate(keys);
                Broadcast(keys);
            }

            bool isStale = currentAsOf.Age(backend.Time) > MaxAge;
            bool mayHaveMissedChanges = isStale || reply?.Page.RequiresReset == true;

            // Clients wait for the first poll before they read, so they have nothing to drop after it.
            bool isFirstPoll = started.TrySetResult();
            if (mayHaveMissedChanges && !isFirstPoll)
            {
                lock (_lock)
                {
                    InvalidateAll([.. _keys.All.Union(_prefixes.All)]);
                }
            }

            bool hasMorePages = reply is { Page.IsComplete: false };
            if (!hasMorePages)
            {
                bool mustBackOff = isStale || reply is null || reply.IsBusy;
                await Task.Delay(mustBackOff ? Backend.RetryPause : PauseAfterChanges, backend.Time);
            }
        }

        started.TrySetResult();
    }

    // Returns true if no client tracks keys. The next client then starts a new loop.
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

    private void Invalidate(IEnumerable<string> keys)
    {
        lock (_lock)
        {
            foreach (string stored in keys)
            {
                if (_keys.Of(stored).Count == 0)
                {
                    continue;
                }

                Tracking[] readers = [.. _keys.Of(stored)];
                foreach (Tracking reader in readers)
                {
                    _keys.Remove(reader, stored);
                }

                Send(readers, [ClientKeyOf(stored)!]);
            }
        }
    }

    // Notifies the clients that track prefixes.
    private void Broadcast(string[] storedKeys)
    {
        lock (_lock)
        {
            if (_prefixes.All.Count == 0)
            {
                return;
            }

            ChangedName[] changed = Array.ConvertAll(storedKeys, static key => new ChangedName(key, ClientKeyOf(key)));
            foreach (string prefix in _prefixes.Names)
            {
                // Clients share one push if their tokens allow the same keys.
                IEnumerable<IGrouping<string, Tracking>> byTokenPrefix = _prefixes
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

    private static string[] SelectKeys(ChangedName[] changed, string trackedPrefix, string tokenPrefix)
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
    private void InvalidateAll(Tracking[] clients)
    {
        foreach (Tracking client in clients)
        {
            _keys.RemoveAll(client);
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
            if (client.Redirect == 0)
            {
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
            if (!backend.Messages.TrySend(Channel, client.Redirect, redirected))
            {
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
                writer.Item(key);
            }
        }

        return writer.Take();
    }

    [LoggerMessage(1202, LogLevel.Debug, "A poll for the keys that clients track has failed: {Reason}")]
    private static partial void LogPollFailed(ILogger logger, string reason);

    private readonly record struct ChangedName(string StoredKey, string? ClientKey);
}
