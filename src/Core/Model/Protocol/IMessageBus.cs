using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Views;

namespace Diststore.Core.Model.Protocol;

/// <summary>
/// Carries the pub/sub messages of clients between processes, through the primary. Nodes and gateways implement
/// this interface.
/// </summary>
public interface IMessageBus
{
    /// <summary>
    /// Sends a request to the <c>PubSubBroker</c> of the primary. Repeats the request after a failover, if repeating is
    /// safe.
    /// </summary>
    ValueTask<MessageReply> CallBrokerAsync(MessageRequest request);
}

/// <summary>A message that a client has published. It is never stored.</summary>
/// <param name="Channel">Its channel.</param>
/// <param name="Payload">
/// Its content. If it is <see langword="null"/>, nothing is delivered, and the processes only count the subscribers of
/// the channel.
/// </param>
/// <param name="IsSharded">True for <c>SPUBLISH</c>, whose channels are apart from those of <c>PUBLISH</c>.</param>
/// <param name="Event">
/// For a keyspace event, its class and its kinds of channels. <paramref name="Channel"/> is then the stored key in
/// UTF-8, and <paramref name="Payload"/> the event's name.
/// </param>
[GenerateSerializer, Immutable, Alias("diststore.message")]
public sealed record Message(
    [property: Id(0)] byte[] Channel,
    [property: Id(1)] byte[]? Payload,
    [property: Id(2)] bool IsSharded = false,
    [property: Id(3)] KeyEventMask Event = KeyEventMask.None
)
{
    /// <summary>Takes the place of keyspace events for which the primary has no room.</summary>
    public static Message LostEvents { get; } = new(Channel: [], Payload: null, Event: KeyEventMask.Channels);

    /// <summary>Its approximate memory including its slot in a queue, in bytes.</summary>
    public int SizeBytes => (2 * Command.ArgumentOverheadBytes) + Channel.Length + (Payload?.Length ?? 0);
}

/// <summary>The kinds of a <see cref="MessageRequest"/>.</summary>
public enum MessageRequestKind
{
    /// <summary>
    /// Passes messages to all broker sessions, and waits until their processes have counted the receivers.
    /// </summary>
    Publish = 0,

    /// <summary>Opens a broker session, for a process that has subscribers.</summary>
    Join = 1,

    /// <summary>Confirms the last messages of a session, and waits a while for the next ones.</summary>
    Poll = 2,

    /// <summary>Closes a session.</summary>
    Leave = 3,

    /// <summary>Waits like a publisher, until all sessions have confirmed the messages so far.</summary>
    Drain = 4,

    /// <summary>
    /// Makes a session get keyspace events. Waits until the earlier ones are confirmed, so that a new subscriber gets
    /// none of those.
    /// </summary>
    StartEvents = 5,
}

/// <summary>A request of a process to the primary.</summary>
/// <param name="Kind">The kind of the request.</param>
/// <param name="Id">The id of the publishing process, or of the broker session.</param>
/// <param name="Number">
/// A counter. Its meaning depends on <paramref name="Kind"/>. In a poll, it is the number of replies with messages that
/// the session has received, and so confirms the last such reply. In a publish request, it is the number of the
/// publisher's earlier requests that ended with an unknown outcome. Such an earlier request may still be on its way.
/// The primary refuses a request with a lower number than it has seen from that publisher. So delayed messages cannot
/// arrive after newer messages.
/// </param>
/// <param name="Messages">The messages to publish.</param>
/// <param name="Receivers">For each message of the last reply, the number of its receivers.</param>
/// <param name="EventSwitch">
/// Odd while the session wants keyspace events. It rises with each change, so that a delayed request has no effect.
/// </param>
[GenerateSerializer, Immutable, Alias("diststore.messagerequest")]
public sealed record MessageRequest(
    [property: Id(0)] MessageRequestKind Kind,
    [property: Id(1)] Guid Id = default,
    [property: Id(2)] long Number = 0,
    [property: Id(3)] Message[]? Messages = null,
    [property: Id(4)] int[]? Receivers = null,
    [property: Id(5)] long EventSwitch = 0
)
{
    /// <summary>
    /// True if the request may be sent again after an unknown outcome. A request with messages must not be sent again,
    /// because the messages could arrive twice.
    /// </summary>
    public bool IsRepeatable => Messages is null || Messages.Length == 0;
}

/// <summary>The outcome of a <see cref="MessageRequest"/>.</summary>
public enum MessageOutcome
{
    /// <summary>Done.</summary>
    Done = 0,

    /// <summary>No primary has taken the request. Nothing was done.</summary>
    Unavailable = 1,

    /// <summary>
    /// The primary holds too many messages or broker sessions, or a newer request has overtaken the request. Nothing
    /// was done.
    /// </summary>
    Refused = 2,

    /// <summary>The answer was lost. The messages may arrive.</summary>
    Unknown = 3,

    /// <summary>The primary does not know the broker session. The calling process may have missed messages.</summary>
    Gap = 4,
}

/// <summary>The reply to a <see cref="MessageRequest"/>.</summary>
/// <param name="Outcome">The outcome.</param>
/// <param name="BrokerSession">The id of the session that a <see cref="MessageRequestKind.Join"/> has opened.</param>
/// <param name="Messages">
/// The next messages of a session, if there are any. After a reply with messages, the polling process adds one to the
/// <see cref="MessageRequest.Number"/> of its next poll.
/// </param>
/// <param name="Receivers">
/// For each published message, the number of its receivers in all processes that have answered in time.
/// </param>
/// <param name="View">The newest view that the called node knows, if it is not the primary.</param>
[GenerateSerializer, Immutable, Alias("diststore.messagereply")]
public sealed record MessageReply(
    [property: Id(0)] MessageOutcome Outcome,
    [property: Id(1)] Guid BrokerSession = default,
    [property: Id(2)] Message[]? Messages = null,
    [property: Id(3)] int[]? Receivers = null,
    [property: Id(4)] MasterView? View = null
);
