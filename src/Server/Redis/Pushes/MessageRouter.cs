using System.Diagnostics.CodeAnalysis;
using System.Text;
using Diststore.Core.Model.Protocol;
using Diststore.Server.Redis.Commands;
using Diststore.Server.Redis.Protocol;
using Diststore.Server.Redis.Sessions;
using Microsoft.Extensions.Logging;

namespace Diststore.Server.Redis.Pushes;

/// <summary>
/// The channels of a process. It publishes through the primary. While it has subscribers, it has a link there, and gets
/// the messages of all channels. If the link is lost, it disconnects its subscribers, so that they know of the gap.
/// Thread-safe.
/// </summary>
[SuppressMessage(
    "Reliability",
    "CA1001",
    Justification = "A semaphore without a wait handle has nothing to dispose of."
)]
internal sealed partial class MessageRouter(Backend backend, IMessageBus bus, Guid id)
{
    /// <summary>The maximum length of a channel, in bytes.</summary>
    public const int MaxChannelBytes = 1024;

    private const string NoPrimary = "no primary answered in time";

    // So few patterns are not the cause of a slow delivery.
    private const int FreePatterns = 32;

    private static readonly TimeSpan MaxMatching = TimeSpan.FromMilliseconds(100);

    // A link without subscribers stays for so long. It must outlast the SUBSCRIBE that has asked for it.
    private static readonly TimeSpan Linger = Backend.MaxWait + TimeSpan.FromSeconds(1);

    private static readonly MessageReply Late = new(MessageOutcome.Unknown);

    private readonly SemaphoreSlim _counting = new(1);
    private readonly Lock _lock = new(); // guards the next four fields
    private readonly Listeners<Mailbox> _channels = new(64 << 20);
    private readonly Listeners<Mailbox> _patterns = new(1 << 20); // each message is compared with each of them
    private Task<bool>? _link; // whether it was opened; null while there is none
    private long _wantedAt; // timestamp
    private long _matchingSince; // timestamp; only for the loop of the link
    private long _unknowns; // see MessageRequest.Number; interlocked
    private long _settled; // the highest of these that a primary has seen; interlocked

    /// <summary>
    /// Returns the number of subscribers of each channel, or the error. One call at a time, because clients need no
    /// right to write for it.
    /// </summary>
    public async Task<(int[]? Receivers, string? Error)> CountAsync(byte[][] channels)
    {
        long began = backend.Time.GetTimestamp();
        if (!await _counting.WaitAsync(Backend.MaxWait / 2))
        {
            return (null, Errors.NothingDone("too many clients count subscribers"));
        }

        try
        {
            return await PublishAsync([.. channels.Select(static channel => new Message(channel, null))], began);
        }
        finally
        {
            _counting.Release();
        }
    }

    /// <summary>
    /// Publishes the messages of a command that began at a timestamp. Returns the receivers of each, or the error.
    /// </summary>
    public async Task<(int[]? Receivers, string? Error)> PublishAsync(Message[] messages, long began)
    {
        while (backend.Time.GetElapsedTime(began) < Backend.MaxWait / 2)
        {
            // After an unknown outcome, a request without messages waits for a primary. Otherwise all would be unknown
            // until the failover.
            long number = Interlocked.Read(ref _unknowns);
            bool isSettled = number <= Interlocked.Read(ref _settled);
            MessageReply reply = await ExchangeAsync(
                new MessageRequest(MessageRequestKind.Publish, id, number, isSettled ? messages : []),
                began
            );
            switch (reply.Outcome, isSettled)
            {
                case (MessageOutcome.Done, true):
                    return (reply.Receivers, null);
                case (MessageOutcome.Done, false):
                    Interlocked.Exchange(ref _settled, number);
                    break;
                case (MessageOutcome.Unknown, true):
                    Interlocked.Increment(ref _unknowns);
                    return (null, $"UNKNOWN the message may have been published: {NoPrimary}");
                default:
                    await Task.Delay(Backend.RetryPause, backend.Time);
                    break;
            }
        }

        return (null, Errors.NothingDone($"{NoPrimary}, or too many messages wait there"));
    }

    /// <summary>
    /// Adds channels or patterns, and reports each with the new number of subscriptions. Waits up to
    /// <see cref="Backend.MaxWait"/> for a primary. Returns the error, or null.
    /// </summary>
    public async Task<string?> SubscribeAsync(
        Mailbox mailbox,
        string[] names,
        bool arePatterns,
        Action<string, int> confirm
    )
    {
        long began = backend.Time.GetTimestamp();
        while (backend.Time.GetElapsedTime(began) < Backend.MaxWait)
        {
            Task<bool> link;
            lock (_lock)
            {
                _wantedAt = backend.Time.GetTimestamp();
                link = _link ??= Open();
            }

            bool isOpen = await backend.WithinAsync(new ValueTask<bool>(link), began, late: false);
            lock (_lock)
            {
                if (isOpen && link == _link)
                {
                    return Subscribe(mailbox, names, arePatterns, confirm);
                }
            }

            await Task.Delay(Backend.RetryPause, backend.Time);
        }

        return Errors.NothingDone(NoPrimary);
    }

    /// <summary>
    /// Removes channels or patterns, without names all of that kind. Returns each with the remaining number of
    /// subscriptions.
    /// </summary>
    public List<(string? Name, int Count)> Unsubscribe(Mailbox mailbox, string[] names, bool arePatterns)
    {
        lock (_lock)
        {
            Listeners<Mailbox> listeners = arePatterns ? _patterns : _channels;
            var removed = new List<(string?, int)>();
            foreach (string name in names.Length > 0 ? names : [.. listeners.NamesOf(mailbox)])
            {
                listeners.Remove(mailbox, name);
                removed.Add((name, CountOf(mailbox)));
            }

            return removed.Count > 0 ? removed : [(null, CountOf(mailbox))];
        }
    }

    /// <summary>Returns the channels or the patterns that have a subscriber in this process.</summary>
    public string[] Names(bool arePatterns)
    {
        lock (_lock)
        {
            return [.. (arePatterns ? _patterns : _channels).Names];
        }
    }

    /// <summary>
    /// Returns the subscriber of a channel that has this id, or null. Adds a push for it while it is certain to be one.
    /// </summary>
    public Mailbox? Find(string channel, int subscriber, Push? push = null)
    {
        lock (_lock)
        {
            Mailbox? mailbox = _channels.Of(channel).FirstOrDefault(one => one.Id == subscriber);
            return push is null || mailbox?.TryAdd(push) == true ? mailbox : null;
        }
    }

    // Called under the lock.
    private string? Subscribe(Mailbox mailbox, string[] names, bool arePatterns, Action<string, int> confirm)
    {
        foreach (string name in names)
        {
            if (!(arePatterns ? _patterns : _channels).TryAdd(mailbox, name))
            {
                return Errors.TooManySubscriptions;
            }

            confirm(name, CountOf(mailbox));
        }

        return null;
    }

    private int CountOf(Mailbox mailbox) => _channels.NamesOf(mailbox).Count + _patterns.NamesOf(mailbox).Count;

    private ValueTask<MessageReply> ExchangeAsync(MessageRequest request, long? began = null) =>
        backend.WithinAsync(bus.ExchangeAsync(request), began ?? backend.Time.GetTimestamp(), Late);

    private Task<bool> Open()
    {
        var opened = new TaskCompletionSource<bool>(TaskCreationOptions.RunContinuationsAsynchronously);
        Backend.RunInBackground(() => RunLinkAsync(opened));
        return opened.Task;
    }

    private async Task RunLinkAsync(TaskCompletionSource<bool> opened)
    {
        string reason = NoPrimary;
        try
        {
            MessageReply reply = await ExchangeAsync(new MessageRequest(MessageRequestKind.Join));
            var poll = new MessageRequest(MessageRequestKind.Poll, reply.Link);
            while (reply.Outcome == MessageOutcome.Done)
            {
                opened.TrySetResult(true);
                _matchingSince = backend.Time.GetTimestamp();
                poll = reply.Messages is { } messages
                    ? poll with
                    {
                        Number = poll.Number + 1,
                        Receivers = Array.ConvertAll(messages, Deliver),
                    }
                    : poll;
                if (TryEnd(opened.Task, onlyIfUnused: !backend.Stopping.IsCancellationRequested, "this process stops"))
                {
                    await ExchangeAsync(poll with { Kind = MessageRequestKind.Leave });
                    return;
                }

                reply = await ExchangeAsync(poll);
            }

            reason =
                reply.Outcome == MessageOutcome.Gap
                    ? "the primary has changed, or this process was too slow for it"
                    : reason;
        }
        catch (Exception exception)
        {
            reason = exception.ToString();
        }

        TryEnd(opened.Task, onlyIfUnused: false, reason);
        opened.TrySetResult(false);
    }

    // Disconnects the subscribers of a link. Returns whether it has ended.
    private bool TryEnd(Task<bool> link, bool onlyIfUnused, string reason)
    {
        Mailbox[] subscribers;
        lock (_lock)
        {
            if (
                onlyIfUnused
                && (_channels.All.Count + _patterns.All.Count > 0 || backend.Time.GetElapsedTime(_wantedAt) < Linger)
            )
            {
                return false;
            }

            subscribers = link == _link ? [.. _channels.All.Union(_patterns.All)] : [];
            Array.ForEach(subscribers, _channels.RemoveAll);
            Array.ForEach(subscribers, _patterns.RemoveAll);
            _link = link == _link ? null : _link;
        }

        if (subscribers.Length > 0 && !backend.Stopping.IsCancellationRequested)
        {
            LogDisconnected(backend.Logger, subscribers.Length, reason);
        }

        Array.ForEach(subscribers, static mailbox => mailbox.Close());
        return true;
    }

    // If matching takes long, the subscribers with the most patterns are disconnected. Otherwise the link would be
    // lost, with all others.
    private bool Matches(string pattern, byte[] channel)
    {
        if (_patterns.Names.Count > FreePatterns && backend.Time.GetElapsedTime(_matchingSince) > MaxMatching)
        {
            Mailbox[] costly = _patterns.Largest;
            Array.ForEach(costly, _patterns.RemoveAll);
            Array.ForEach(costly, static mailbox => mailbox.Close());
            _matchingSince = backend.Time.GetTimestamp();
        }

        return _patterns.Of(pattern).Count > 0 && Glob.Matches(Encoding.Latin1.GetBytes(pattern), channel);
    }

    // Returns the number of receivers.
    private int Deliver(Message message)
    {
        string channel = Encoding.Latin1.GetString(message.Channel);
        (int receivers, byte[]? tail) = (0, null);
        lock (_lock)
        {
            if (message.Payload is null)
            {
                return _channels.Of(channel).Count;
            }

            if (_channels.Of(channel) is { Count: > 0 } subscribers)
            {
                Add(subscribers, "message", channel);
            }

            foreach (string pattern in _patterns.Names.ToArray().Where(pattern => Matches(pattern, message.Channel)))
            {
                Add(_patterns.Of(pattern), "pmessage", pattern, channel);
            }
        }

        return receivers;

        void Add(IReadOnlyCollection<Mailbox> mailboxes, params ReadOnlySpan<string> words)
        {
            bool isCounted = tail is not null;
            tail ??= RespWriter.Encode(writer => writer.Bulk(message.Payload));
            Push push = backend.Pushes.Create(tail, isCounted, words);
            receivers += mailboxes.Count(mailbox => mailbox.TryAdd(push));
        }
    }

    [LoggerMessage(
        1201,
        LogLevel.Information,
        "Disconnected {Count} subscribers, because they may have missed messages: {Reason}"
    )]
    private static partial void LogDisconnected(ILogger logger, int count, string reason);
}
