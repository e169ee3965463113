using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;

namespace Diststore.Core.Model.Protocol;

/// <summary>
/// Carries the pub/sub messages of clients between processes, through the primary. Nodes and gateways implement
/// this interface.
/// </summary>
public interface IMessageBus
{
    /// <summary>
    /// Sends a request to the <c>PubSubBroker</c> of the primary. Each request is safe to repeat. A poll is refused
    /// with <see cref="RefusalCode.Gone"/> if the process may have missed messages.
    /// </summary>
    ValueTask<Reply<MessageReply>> CallBrokerAsync(MessageRequest request);
}

/// <summary>A message that a client has published. It is never stored.</summary>
/// <param name="Channel">Its channel.</param>
/// <param name="Payload">Its content; <see langword="null"/> only in <see cref="LostEvents"/>.</param>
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
    /// <summary>Takes the place of keyspace events for which the backlog has no room.</summary>
    public static Message LostEvents { get; } = new(Channel: [], Payload: null, Event: KeyEventMask.Channels);

    /// <summary>True for a keyspace event.</summary>
    public bool IsEvent => Event != KeyEventMask.None;

    /// <summary>Its approximate memory including its slot in a queue, in bytes.</summary>
    public int SizeBytes => (2 * Command.ArgumentOverheadBytes) + Channel.Length + (Payload?.Length ?? 0);

    /// <summary>Returns the sum of the messages' <see cref="SizeBytes"/>.</summary>
    public static long SizeOf(IEnumerable<Message> messages) => messages.Sum(static message => (long)message.SizeBytes);
}

/// <summary>The kinds of a <see cref="MessageRequest"/>.</summary>
public enum MessageRequestKind
{
    /// <summary>Confirms the messages through a position, and waits a while for the next ones.</summary>
    Poll = 0,

    /// <summary>Closes a broker session, so that no publisher waits for it.</summary>
    Leave = 1,

    /// <summary>Waits until all sessions have confirmed the messages of a batch, and returns their receivers.</summary>
    Drain = 2,
}

/// <summary>A request of a process to the primary's broker.</summary>
/// <param name="Kind">The kind of the request.</param>
/// <param name="Session">The id of the broker session, which the process chooses.</param>
/// <param name="Timeline">In a poll, the timeline of the position.</param>
/// <param name="Position">
/// In a poll, the position of the last reply; null to begin at the primary's committed position. In a drain, the
/// <see cref="PipelineResult.PublishedAt"/>.
/// </param>
/// <param name="Receivers">For each message of the last reply, without the events, the number of its receivers.</param>
/// <param name="WantsEvents">True if the reply must include keyspace events.</param>
/// <param name="IsUrgent">
/// True if the poll does not wait. A reply without <see cref="MessageReply.HasMore"/> then covers all acknowledged
/// writes.
/// </param>
/// <param name="Counts">The subscriber counts that have changed since the previous report; null for no report.</param>
/// <param name="Report">The number of the session's latest report. It begins with 1.</param>
/// <param name="IsFirstReport">True if the report replaces all earlier ones.</param>
[GenerateSerializer, Immutable, Alias("diststore.messagerequest")]
public sealed record MessageRequest(
    [property: Id(0)] MessageRequestKind Kind,
    [property: Id(1)] Guid Session = default,
    [property: Id(2)] Guid Timeline = default,
    [property: Id(3)] LogPosition? Position = null,
    [property: Id(4)] int[]? Receivers = null,
    [property: Id(5)] bool WantsEvents = false,
    [property: Id(6)] bool IsUrgent = false,
    [property: Id(7)] SubscriberCount[]? Counts = null,
    [property: Id(8)] long Report = 0,
    [property: Id(9)] bool IsFirstReport = false
);

/// <summary>The reply to a <see cref="MessageRequest"/>.</summary>
/// <param name="Timeline">The timeline for the next poll.</param>
/// <param name="Position">The position for the next poll.</param>
/// <param name="Messages">The messages after the poll's position, through that of this reply.</param>
/// <param name="HasMore">True if further messages did not fit.</param>
/// <param name="Receivers">
/// After a drain, the number of receivers of each message of the batch; null if no session has counted any.
/// </param>
/// <param name="LacksReport">True if the process must report all its subscriber counts again.</param>
[GenerateSerializer, Immutable, Alias("diststore.messagereply")]
public sealed record MessageReply(
    [property: Id(1)] Guid Timeline = default,
    [property: Id(2)] LogPosition Position = default,
    [property: Id(3)] Message[]? Messages = null,
    [property: Id(4)] bool HasMore = false,
    [property: Id(5)] int[]? Receivers = null,
    [property: Id(6)] bool LacksReport = false
);
