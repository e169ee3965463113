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
/// <param name="isBroadcast">Whether it wants all keys with some prefixes, and not those that it has read.</param>
internal sealed class Tracking(Mailbox mailbox, bool isBroadcast)
{
    public Mailbox Mailbox => mailbox;

    /// <summary>The id of the subscriber that gets its invalidations instead; 0 for none.</summary>
    public int Redirect { get; set; }

    public bool IsBroadcast => isBroadcast;
}

/// <summary>
/// Tells the clients of a process which of their cached keys have changed. While some want that, it polls the
/// invalidations of the node. If it cannot confirm that they are current, it tells the clients to drop all keys.
/// Thread-safe.
/// </summary>
internal sealed partial class KeyTracker(Backend backend)
{
    /// <summary>The channel of the invalidations that are redirected.</summary>
    public const string Channel = "__redis__:invalidate";

    // It is checked after each poll, so a client learns of a change within this and the time of one poll.
    private static readonly TimeSpan MaxAge = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan PollTimeout = TimeSpan.FromMilliseconds(600);
    private static readonly TimeSpan PauseAfterChanges = TimeSpan.FromMilliseconds(2);

    private readonly Lock _lock = new(); // guards the next three fields
    private readonly HashSet<Tracking> _all = [];
    private readonly Listeners<Tracking> _keys = new(64 << 20); // as they are stored

    // As clients know them; each change is compared with each.
    private readonly Listeners<Tracking> _prefixes = new(1 << 18);

    // Completes with the first poll; null while there is no loop; written under the lock.
    private volatile Task? _started;

    /// <summary>Begins to track for a connection. Returns null, or the error if nothing has changed.</summary>
    public async Task<string?> AddAsync(Tracking tracking, string[] prefixes, int redirect)
    {
        Task started;
        lock (_lock)
        {
            string[] added = [.. prefixes.Except(_prefixes.NamesOf(tracking))];
            if (!added.All(prefix => _prefixes.TryAdd(tracking, prefix)))
            {
                Array.ForEach(added, prefix => _prefixes.Remove(tracking, prefix));
                return Errors.TooManyPrefixes;
            }

            tracking.Redirect = redirect;
            _all.Add(tracking);
            started = _started ??= Start();
        }

        await started;
        return null;
    }

    public void Remove(Tracking tracking)
    {
        lock (_lock)
        {
            _all.Remove(tracking);
            _keys.RemoveAll(tracking);
            _prefixes.RemoveAll(tracking);
        }
    }

    /// <summary>
    /// Remembers keys. Call it before they are read, and read the newest values. At the limit, the clients with the
    /// most keys drop all.
    /// </summary>
    public void Track(Tracking tracking, IEnumerable<string> keys)
    {
        lock (_lock)
        {
            foreach (string key in tracking.IsBroadcast ? [] : keys)
            {
                while (!_keys.TryAdd(tracking, key))
                {
                    Array.ForEach(_keys.Largest, Flush);
                }
            }
        }
    }

    /// <summary>
    /// Invalidates keys that a client of this process has written, so that it does not read its former value until the
    /// next poll.
    /// </summary>
    public void OnWritten(Command command)
    {
        if (_started is not null)
        {
            Invalidate(command.AllKeys);
        }
    }

    private static string? NameOf(string stored) =>
        Databases.FromStored(stored) is { } key ? Encoding.Latin1.GetString(key) : null;

    private Task Start()
    {
        var started = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        Backend.RunInBackground(() => PollAsync(started));
        return started.Task;
    }

    private async Task PollAsync(TaskCompletionSource started)
    {
        var request = new GatewayInvalidationRequest(default, null, MaxAge / 4, MaxAge / 3, default);
        FreshnessTimestamp currentAsOf = FreshnessTimestamp.Never;
        while (IsWanted())
        {
            FreshnessTimestamp sent = FreshnessTimestamp.Now(backend.Time);
            GatewayInvalidationReply? reply = await TryPollAsync(request);
            if (reply is { Page: { } page })
            {
                request = request with
                {
                    History = page.History,
                    Since = page.Through,
                    LastInvalidation = reply.LastInvalidation,
                };
                currentAsOf = page.IsComplete ? sent.Minus(page.Age, backend.Time) : currentAsOf;
                string[] keys = [.. page.Changes.Select(static change => change.Key).Distinct()];
                Invalidate(keys);
                Broadcast(keys);
            }

            // No client has read a key before the first poll has ended.
            bool isStale = currentAsOf.Age(backend.Time) > MaxAge;
            if (!started.TrySetResult() && (isStale || reply?.Page.RequiresReset == true))
            {
                lock (_lock)
                {
                    Array.ForEach([.. _keys.All.Union(_prefixes.All)], Flush);
                }
            }

            if (reply is not { Page.IsComplete: false })
            {
                await Task.Delay(
                    isStale || reply is null or { IsBusy: true } ? Backend.RetryPause : PauseAfterChanges,
                    backend.Time
                );
            }
        }

        started.TrySetResult();
    }

    private bool IsWanted()
    {
        lock (_lock)
        {
            _started = _all.Count > 0 ? _started : null;
            return _all.Count > 0;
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
            foreach (string stored in keys.Where(stored => _keys.Of(stored).Count > 0))
            {
                Tracking[] readers = [.. _keys.Of(stored)];
                Array.ForEach(readers, reader => _keys.Remove(reader, stored));
                Send(readers, [NameOf(stored)!]);
            }
        }
    }

    // The clients of one prefix share one push, unless their tokens have other prefixes.
    private void Broadcast(string[] keys)
    {
        lock (_lock)
        {
            (string Stored, string? Name)[] named =
                _prefixes.All.Count > 0 ? Array.ConvertAll(keys, static stored => (stored, NameOf(stored))) : [];
            foreach (string prefix in _prefixes.Names)
            {
                foreach (
                    IGrouping<string, Tracking> clients in _prefixes
                        .Of(prefix)
                        .GroupBy(static client => client.Mailbox.Client.Prefix)
                )
                {
                    Send(
                        clients,
                        [
                            .. named
                                .Where(key => key.Name?.StartsWith(prefix, StringComparison.Ordinal) == true)
                                .Where(key => key.Stored.StartsWith(clients.Key, StringComparison.Ordinal))
                                .Select(static key => key.Name!),
                        ]
                    );
                }
            }
        }
    }

    private void Flush(Tracking tracking)
    {
        _keys.RemoveAll(tracking);
        Send([tracking], keys: null);
    }

    // With null, the clients drop all keys.
    private void Send(IEnumerable<Tracking> clients, string[]? keys)
    {
        (Push? direct, Push? redirected) = (null, null);
        foreach (Tracking client in keys is [] ? [] : clients)
        {
            if (client.Redirect == 0)
            {
                client.Mailbox.TryAdd(direct ??= backend.Pushes.Create(TailOf(3), isTailCounted: false, "invalidate"));
            }
            else if (
                backend.Messages.Find(
                    Channel,
                    client.Redirect,
                    redirected ??= backend.Pushes.Create(TailOf(2), false, "message", Channel)
                )
                is null
            )
            {
                client.Mailbox.Close();
            }
        }

        byte[] TailOf(int protocol) =>
            RespWriter.Encode(writer =>
            {
                writer.Protocol = protocol;
                if (keys is null)
                {
                    writer.Item(null);
                    return;
                }

                writer.Array(keys.Length);
                Array.ForEach(keys, writer.Item);
            });
    }

    [LoggerMessage(1202, LogLevel.Debug, "A poll for the keys that clients track has failed: {Reason}")]
    private static partial void LogPollFailed(ILogger logger, string reason);
}
