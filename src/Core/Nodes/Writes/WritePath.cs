using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Core.Nodes.Health;
using Diststore.Core.Replication;
using Diststore.Core.Replication.Primary;

namespace Diststore.Core.Nodes.Writes;

/// <summary>The put path: sends a write from the node that received it to the primary. Node scheduler only.</summary>
/// <remarks>
/// One write takes these steps:
/// <list type="number">
/// <item>This class finds the primary and sends the transaction to it.</item>
/// <item>The primary adds it to its <see cref="WriteQueue"/>.</item>
/// <item><see cref="WriteLoop"/> takes a batch from the queue, and <see cref="BatchPlanner"/> reads the state of its
/// keys.</item>
/// <item><see cref="BatchBuilder"/> evaluates each write against that state and assigns versions.</item>
/// <item>The loop persists the batch, while <see cref="PeerLink"/> sends it to the other master.</item>
/// <item>When all required masters have persisted it, the loop applies the batch and acknowledges the write.</item>
/// </list>
/// </remarks>
internal sealed class WritePath(
    NodeContext context,
    RoleManager roleManager,
    PrimaryLocator locator,
    ClusterObserver observer
)
{
    private readonly WriteForwardingLimiter _limiter = new(2 * context.Settings.ReplyTimeout, context.Time);

    /// <inheritdoc cref="NodeSettings.WriteTimeout"/>
    public TimeSpan AnswerTimeout => context.Settings.WriteTimeout;

    private string Name => context.Settings.Name;

    /// <summary>
    /// Writes all of the transaction or nothing. Retries if nothing was done. After an unknown outcome it retries only
    /// under an idempotency token, and only at another primary: that one knows whether the write was done.
    /// </summary>
    /// <param name="transaction">The transaction.</param>
    /// <param name="clientGone">
    /// Stops further attempts, and lets the primary drop the write. Otherwise it could replace a later one of that
    /// client.
    /// </param>
    public async Task<WriteResult> WriteAsync(Transaction transaction, CancellationToken clientGone = default)
    {
        long sentAt = 0;
        WriteReply? unknown = null; // of an earlier attempt
        WriteReply? last;
        try
        {
            last = await locator.CallPrimaryAsync<WriteReply>(
                TryOnceAsync,
                writer: Name,
                cancellationToken: clientGone
            );
        }
        catch (Exception e) when (unknown is not null && e is (OperationCanceledException or StoreFailedException))
        {
            last = null; // this node ends
        }

        // These refusals say nothing about an earlier attempt.
        if (last is null or { Status: WriteOutcome.Unavailable or WriteOutcome.Busy or WriteOutcome.Outdated })
        {
            last = unknown ?? last;
        }

        return last is not null
            ? await OnReplyAsync(transaction, last, sentAt)
            : new WriteResult(WriteOutcome.Unavailable, default, Name, observer.Now.NoAnswerReason);

        async Task<PrimaryAttempt<WriteReply>> TryOnceAsync(MasterView view)
        {
            if (observer.HasLost(view))
            {
                // The members may still list the primary. The outcome of a write that is sent there would be unknown.
                return PrimaryAttempt<WriteReply>.Again;
            }

            sentAt = context.Time.GetTimestamp();
            WriteReply? reply = await SendAsync(view, new WriteRequest(view.Epoch, transaction), clientGone);
            if (reply is null)
            {
                locator.OnPrimaryFailed(view, null);
                reply = new WriteReply(
                    WriteOutcome.Unknown,
                    default,
                    roleManager.Views.Newest,
                    observer.Now.NoAnswerReason
                );
            }

            if (
                reply.Status == WriteOutcome.Unknown
                && transaction.IdempotencyToken is not null
                && reply.View?.History == view.History
                && reply.View.Primary != view.Primary
            )
            {
                // No primary accepts a token without a position.
                unknown = transaction.IdempotencyToken.Position is null ? null : reply;
                return PrimaryAttempt<WriteReply>.Failed(reply.View);
            }

            return reply.Status == WriteOutcome.NotPrimary ? PrimaryAttempt<WriteReply>.Failed(reply.View) : reply;
        }
    }

    // Returns null if the outcome is unknown. Limits forwarded writes, which share a connection with replication.
    private async Task<WriteReply?> SendAsync(MasterView view, WriteRequest request, CancellationToken clientGone)
    {
        if (view.Primary == context.Self)
        {
            return await CallAsync(view, () => WriteHereAsync(view, request, clientGone), clientGone);
        }

        int bytes = request.Transaction.SizeBytes;
        if (!await _limiter.AcquireAsync(bytes))
        {
            return new WriteReply(WriteOutcome.Busy, default, view, WriteForwardingLimiter.RejectionMessage);
        }

        try
        {
            // The primary may have been replaced during the wait. If it hangs, nothing would end this call early.
            return roleManager.Views.Newest?.Primary != view.Primary
                ? new WriteReply(WriteOutcome.NotPrimary, default, roleManager.Views.Newest)
                : await CallAsync(
                    view,
                    () => context.Peer(view.Primary.Name).WriteOnPrimaryAsync(request, clientGone),
                    clientGone
                );
        }
        finally
        {
            _limiter.Release(bytes);
        }
    }

    private async Task<WriteReply?> CallAsync(
        MasterView view,
        Func<Task<WriteReply>> write,
        CancellationToken clientGone
    )
    {
        if (clientGone.IsCancellationRequested)
        {
            return new WriteReply(WriteOutcome.Unavailable, default, null, RefusalText.Abandoned);
        }

        try
        {
            return await write().WaitAsync(AnswerTimeout, context.Time, context.EndOfCallsTo(view.Primary.Name));
        }
        catch (NodeNotFoundException)
        {
            // The request was not sent.
            return new WriteReply(WriteOutcome.NotPrimary, default, null);
        }
        catch (OperationCanceledException) when (clientGone.IsCancellationRequested)
        {
            // This is no failure of the primary.
            return new WriteReply(WriteOutcome.Unknown, default, null, RefusalText.Abandoned);
        }
        catch (Exception e)
        {
            // This includes the cancellation when this node stops or the primary is replaced: the write may be done.
            context.Log.CallLost(view.Primary.Name, e.Message);
            return null;
        }
    }

    private async Task<WriteReply> WriteHereAsync(MasterView view, WriteRequest request, CancellationToken clientGone)
    {
        await roleManager.Views.AdoptAndWaitAsync(view);
        return roleManager.Primary is { } primary
            ? await primary.Writes.WriteAsync(request, clientGone)
            : new WriteReply(WriteOutcome.NotPrimary, default, roleManager.Views.Newest);
    }

    // The next read of this client must see the write, also on this node. Whatever happens to this node's store
    // meanwhile, the write is done: a failure ends the node elsewhere, and a disk that stands still keeps the client
    // only for a limited time.
    private async Task<WriteResult> OnReplyAsync(Transaction transaction, WriteReply reply, long sentAt)
    {
        WriteResult result = ToResult(reply, Name);
        roleManager.Copies.OnWritten(transaction, result, context.Time.GetElapsedTime(sentAt));
        if (result.IsAcknowledged && roleManager.Role == NodeRole.Secondary)
        {
            await roleManager
                .Replication.OnAcknowledgedAsync(result.Version)
                .WaitAsync(context.Settings.ReplyTimeout, context.Time, context.Stopping)
                .ConfigureAwait(
                    ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext
                );
        }

        return result;
    }

    /// <summary>Converts the primary's reply to the result for the user.</summary>
    public static WriteResult ToResult(WriteReply reply, string node) =>
        new(
            reply.Status,
            reply.Version,
            node,
            reply.Detail,
            reply.View?.History ?? Guid.Empty,
            reply.Results,
            reply.Failed,
            reply.IsReplay,
            reply.Run,
            reply.Committed
        );
}
