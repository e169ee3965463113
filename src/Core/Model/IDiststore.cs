using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;

namespace Diststore.Core.Model;

/// <summary>The key/value store as its users see it, implemented by nodes and gateways.</summary>
/// <remarks>Keys and values have been validated. Expected failures are results, never exceptions.</remarks>
public interface IDiststore
{
    /// <summary>
    /// The time for which this process has reached no primary; zero if it does, and before the first election.
    /// </summary>
    TimeSpan TimeWithoutPrimary { get; }

    /// <summary>True if this process reaches no other node, so that its clients should go elsewhere.</summary>
    bool IsIsolated { get; }

    /// <inheritdoc cref="IClusterAdmin.NotReadyReason"/>
    string? NotReadyReason { get; }

    /// <summary>
    /// Reads a key from this process if the local entry is fresh enough, otherwise from another node.
    /// </summary>
    ValueTask<ReadResult> GetAsync(
        string key,
        ReadOptions options = default,
        CancellationToken cancellationToken = default
    );

    /// <summary>
    /// Reads many keys, each like <see cref="GetAsync"/>. A strong read takes all keys from one state.
    /// </summary>
    ValueTask<MultiGetResult> ReadManyAsync(MultiGetRequest query, CancellationToken cancellationToken = default);

    /// <summary>
    /// Does all writes of a transaction or none, or evaluates commands. Returns when every in-sync master has the
    /// writes. After a cancellation, the primary drops the request unless it has evaluated the request already. A
    /// cancelled call also returns a result, which tells the outcome.
    /// </summary>
    ValueTask<WriteResult> WriteAsync(CommandRequest request, CancellationToken cancellationToken = default);

    /// <summary>
    /// Evaluates commands that cannot write, on one state of the primary. Linearizable, and delays no write.
    /// Returns the results of the first pipelines.
    /// </summary>
    ValueTask<Reply<PipelineResult[]>> QueryAsync(CommandRequest request);

    /// <summary>Lists keys in the order of their UTF-8 bytes, with the consistency of a read.</summary>
    ValueTask<Reply<ListResult>> ListAsync(ListQuery query, CancellationToken cancellationToken = default);

    /// <summary>
    /// Returns each key's latest applied change after a position, in log order. If there is no such change, waits up to
    /// <see cref="ChangesQuery.Wait"/>. After <see cref="RefusalCode.Gone"/>, the watcher must start over with a
    /// listing.
    /// </summary>
    ValueTask<Reply<ChangesResult>> ReadChangesAsync(ChangesQuery query, CancellationToken cancellationToken = default);

    /// <summary>
    /// Returns changed keys, for <c>CLIENT TRACKING</c> and for blocked clients. Later reads at this process see these
    /// changes. Waits a while for the first change. Returns <see langword="null"/> if no node serves data now.
    /// </summary>
    ValueTask<GatewayInvalidationReply?> GetInvalidationsAsync(
        GatewayInvalidationRequest request,
        CancellationToken cancellationToken = default
    );
}
