using System.Diagnostics.CodeAnalysis;
using Diststore.Core.Model.Protocol;
using Diststore.Server.Redis.Cluster;

namespace Diststore.Server.Redis.PubSub;

/// <summary>The outcome of publishing messages.</summary>
/// <param name="Receivers">The number of receivers of each message; null after an error.</param>
/// <param name="Failure">The failure, or null.</param>
internal readonly record struct PublishOutcome(int[]? Receivers, Failure? Failure)
{
    public static PublishOutcome Failed(Failure failure) => new(Receivers: null, failure);
}

/// <summary>Publishes the messages of a process through the primary. Thread-safe.</summary>
[SuppressMessage("Reliability", "CA1001", Justification = "A semaphore without a wait handle needs no disposal.")]
internal sealed class Publisher(ClusterCalls cluster, Guid publisherId)
{
    private readonly SemaphoreSlim _countingLock = new(1); // admits one call of CountSubscribersAsync at a time

    // The number of publish requests whose outcome was unknown. Each publish request carries this count as
    // MessageRequest.Number. The primary's PubSubBroker refuses a lower count than it has seen, so a delayed request
    // cannot be published after newer requests. Interlocked.
    private long _unknownOutcomes;

    // The value of _unknownOutcomes in the last empty request that a primary has accepted. If the two fields are equal,
    // all unknown outcomes are fenced: no delayed request can still be published. Only then does PublishAsync send
    // messages. Interlocked.
    private long _fencedOutcomes;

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
            bool isFenced = unknownCount <= Interlocked.Read(ref _fencedOutcomes);
            Message[] toSend = isFenced ? messages : [];
            var request = new MessageRequest(MessageRequestKind.Publish, publisherId, unknownCount, toSend);
            MessageReply reply = await cluster.CallBrokerAsync(request, began);
            switch (reply.Outcome)
            {
                case MessageOutcome.Done when isFenced:
                    return new PublishOutcome(reply.Receivers, Failure: null);
                case MessageOutcome.Done: // the request was empty, so the next round sends the messages
                    Interlocked.Exchange(ref _fencedOutcomes, unknownCount);
                    break;
                case MessageOutcome.Unknown when isFenced:
                    Interlocked.Increment(ref _unknownOutcomes);
                    string text = $"UNKNOWN the message may have been published: {ClusterCalls.NoAnswer}";
                    return PublishOutcome.Failed(new Failure(text));
                default:
                    await Task.Delay(ClusterCalls.RetryPause, cluster.Time);
                    break;
            }
        }

        return PublishOutcome.Failed(Failure.NothingDone($"{ClusterCalls.NoAnswer}, or too many messages wait there"));
    }
}
