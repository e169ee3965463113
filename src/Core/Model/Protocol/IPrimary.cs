using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;

namespace Diststore.Core.Model.Protocol;

/// <summary>
/// The calls that only the primary answers. Only nodes may make them. Any other node refuses with
/// <see cref="RefusalCode.NotPrimary"/>. The two calls that write have a <see cref="WriteOutcome"/> instead, because
/// their outcome can be unknown.
/// </summary>
[Alias("diststore.IPrimary")]
public interface IPrimary
{
    /// <summary>Orders a write. After a cancellation, the primary drops the write if it is still queued.</summary>
    [Alias("Write"), ResponseTimeout(CallTimeouts.Limit)]
    Task<WriteReply> WriteAsync(ForwardedWrite request, CancellationToken cancellationToken = default);

    /// <summary>Evaluates commands that cannot write. Returns the results of the first pipelines.</summary>
    [Alias("Query"), ResponseTimeout(CallTimeouts.Limit)]
    Task<Reply<PipelineResult[]>> QueryAsync(CommandRequest request);

    /// <summary>
    /// Reads up to <see cref="MultiGetRequest.MaxKeys"/> keys from one state. Returns the entries of the first keys,
    /// within <see cref="MultiGetRequest.MaxValueBytes"/>, and null for a key that does not exist.
    /// </summary>
    [Alias("ReadSnapshot"), ResponseTimeout(CallTimeouts.Limit)]
    Task<Reply<Entry?[]>> ReadSnapshotAsync(MultiGetRequest query);

    /// <summary>Lists keys.</summary>
    [Alias("List"), ResponseTimeout(CallTimeouts.Limit)]
    Task<Reply<ListResult>> ListAsync(ListQuery query);

    /// <summary>Returns applied changes after a position. Waits a while for the first change.</summary>
    [Alias("ReadChanges"), ResponseTimeout(CallTimeouts.Limit)]
    Task<Reply<ChangesResult>> ReadChangesAsync(ChangesQuery query);

    /// <summary>Returns the keys that have changed since a position, and the age of that list.</summary>
    [Alias("GetInvalidations"), ResponseTimeout(CallTimeouts.Limit)]
    Task<Reply<InvalidationReply>> GetInvalidationsAsync(InvalidationRequest request);

    /// <summary>Answers a poll of a gateway or of <c>CLIENT TRACKING</c> that another node has passed on.</summary>
    [Alias("Poll"), ResponseTimeout(CallTimeouts.Limit)]
    Task<Reply<GatewayInvalidationReply>> PollAsync(GatewayInvalidationRequest request);

    /// <summary>Fetches pub/sub messages, or waits for their delivery.</summary>
    [Alias("CallBroker"), ResponseTimeout(CallTimeouts.Limit)]
    Task<Reply<MessageReply>> CallBrokerAsync(MessageRequest request);

    /// <summary>Returns whether the log has a position that another node has applied.</summary>
    [Alias("FindInLog"), ResponseTimeout(CallTimeouts.Limit)]
    Task<Reply<LogPresence>> FindInLogAsync(LogRequest request);
}
