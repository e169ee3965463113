using Diststore.Core.Concurrency;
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
/// <item>This class finds the primary and sends it the write.</item>
/// <item>The primary adds the write to its <see cref="WriteQueue"/>.</item>
/// <item><see cref="WriteLoop"/> takes a batch from the queue, and <see cref="BatchPlanner"/> reads the state of the
/// batch's keys.</item>
/// <item><see cref="BatchBuilder"/> evaluates each write against that state and assigns versions.</item>
/// <item>The loop persists the batch, while <see cref="PeerLink"/> sends it to the other master.</item>
/// <item>When the batch is committed, the loop applies it and acknowledges the write.</item>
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

    private string Name => context.Name;

    /// <summary>
    /// Sends a request. Retries if an attempt was certainly not done. After an unknown outcome
    /// it retries only if the request has an idempotency token, and only at a new primary. That primary finds the
    /// idempotency record if the first attempt was done.
    /// </summary>
    /// <param name="request">The request.</param>
    /// <param name="clientGone">
    /// Cancelled when the client no longer waits. There are then no further attempts, and the primary may drop the
    /// write. Otherwise this write could overwrite a later write of the same client.
    /// </param>
    public async Task<WriteResult> WriteAsync(PrimaryRequest request, CancellationToken clientGone = default)
    {
        long sentAt = 0;
        var attempts = new WriteAttempts(request);
        WriteReply? lastReply;
        try
        {
            lastReply = await locator.CallPrimaryAsync<WriteReply>(
                TryOnceAsync,
                writer: Name,
                cancellationToken: clientGone
            );
        }
        catch (Exception e) when (attempts.IsInDoubt && e is (OperationCanceledException or StoreFailedException))
        {
            lastReply = null; // this node is stopping or has failed
        }

        if (lastReply is null)
        {
            WriteOutcome outcome = attempts.OutcomeAfter(WriteOutcome.Unavailable);
            lastReply = new WriteReply(
                outcome,
                Version: default,
                View: null,
                observer.LatestAvailability.NoAnswerReason
            );
        }
        else if (attempts.IsInDoubt)
        {
            lastReply = lastReply with { Status = attempts.OutcomeAfter(lastReply.Status) };
        }

        return await UpdateOwnDataAndGetResultAsync(request, lastReply, sentAt);

        async Task<PrimaryAttempt<WriteReply>> TryOnceAsync(MasterView view)
        {
            if (observer.HasLostAllMastersOf(view))
            {
                // No in-sync master answers, but the membership may still list the primary as live. A write that is
                // sent there would end with an unknown outcome. If it is not sent, the client learns that nothing was
                // done.
                return PrimaryAttempt<WriteReply>.Retry;
            }

            sentAt = context.Timestamp;
            WriteReply? reply = await SendAsync(view, new WriteRequest(view.Epoch, attempts.Next), clientGone);
            if (reply is null)
            {
                locator.OnPrimaryFailed(view, repliedView: null);
                reply = new WriteReply(
                    WriteOutcome.Unknown,
                    Version: default,
                    roleManager.Views.Newest,
                    observer.LatestAvailability.NoAnswerReason
                );
            }

            if (attempts.MayRepeat && IsUnknownWithNewPrimary(reply, view))
            {
                attempts.OnUnknownOutcome();
                return PrimaryAttempt<WriteReply>.Failed(reply.View);
            }

            return reply.Status == WriteOutcome.NotPrimary ? PrimaryAttempt<WriteReply>.Failed(reply.View) : reply;
        }
    }

    // A new primary counts only if it has the same timeline. On another timeline the idempotency record may be lost.
    private static bool IsUnknownWithNewPrimary(WriteReply reply, MasterView view) =>
        reply.Status == WriteOutcome.Unknown
        && reply.View?.Timeline == view.Timeline
        && reply.View.Primary != view.Primary;

    // Returns null if the outcome is unknown. A write for another node waits for _limiter, because forwarded writes
    // share a connection with replication.
    private async Task<WriteReply?> SendAsync(MasterView view, WriteRequest request, CancellationToken clientGone)
    {
        bool isLarge = request.Request is CommandRequest { IsLarge: true };
        TimeSpan timeout = isLarge ? CallTimeouts.LargeCommand : AnswerTimeout;
        if (view.Primary == context.Self)
        {
            return await CallAsync(view, () => WriteAsPrimaryAsync(view, request, clientGone), timeout, clientGone);
        }

        int bytes = WriteForwardingLimiter.BytesOf(request.Request);
        if (!await _limiter.AcquireAsync(bytes))
        {
            return new WriteReply(WriteOutcome.Busy, Version: default, view, WriteForwardingLimiter.RejectionMessage);
        }

        try
        {
            // The primary may have been replaced while this write waited for the limiter. A replacement cancels only
            // the calls that have already begun. So if the former primary hangs, a call that begins now would wait for
            // its whole timeout.
            if (roleManager.Views.Newest?.Primary != view.Primary)
            {
                return new WriteReply(WriteOutcome.NotPrimary, Version: default, roleManager.Views.Newest);
            }

            return await CallAsync(view, ForwardAsync, timeout, clientGone);
        }
        finally
        {
            _limiter.Release(bytes);
        }

        Task<WriteReply> ForwardAsync()
        {
            IPeer primary = context.Peer(view.Primary.Name);
            return isLarge
                ? context.Transport.CallInChunksAsync<WriteReply>(primary, request)
                : primary.WriteOnPrimaryAsync(request, clientGone);
        }
    }

    // Runs one attempt with a timeout. Returns null if the primary gave no reply, so that the outcome is unknown.
    private async Task<WriteReply?> CallAsync(
        MasterView view,
        Func<Task<WriteReply>> write,
        TimeSpan timeout,
        CancellationToken clientGone
    )
    {
        if (clientGone.IsCancellationRequested)
        {
            return new WriteReply(WriteOutcome.Unavailable, Version: default, View: null, RefusalText.Abandoned);
        }

        try
        {
            return await write().WaitAsync(timeout, context.Time, context.CancellationForCallsTo(view.Primary.Name));
        }
        catch (NodeNotFoundException)
        {
            // The request was not sent.
            return new WriteReply(WriteOutcome.NotPrimary, Version: default, View: null);
        }
        catch (OperationCanceledException) when (clientGone.IsCancellationRequested)
        {
            // This is not a failure of the primary.
            return new WriteReply(WriteOutcome.Unknown, Version: default, View: null, RefusalText.Abandoned);
        }
        catch (Exception e)
        {
            // The write may be done. The call also ends here if this node stops or the primary is replaced.
            context.Log.CallFailed(view.Primary.Name, e.Message);
            return null;
        }
    }

    private async Task<WriteReply> WriteAsPrimaryAsync(
        MasterView view,
        WriteRequest request,
        CancellationToken clientGone
    )
    {
        await roleManager.Views.AdoptAndWaitAsync(view);
        if (roleManager.Primary is { } primary)
        {
            return await primary.Writes.WriteAsync(request, clientGone);
        }

        return new WriteReply(WriteOutcome.NotPrimary, Version: default, roleManager.Views.Newest);
    }

    // Updates this node's local cache or store, because the client's next read here must see the write.
    private async Task<WriteResult> UpdateOwnDataAndGetResultAsync(
        PrimaryRequest request,
        WriteReply reply,
        long sentAt
    )
    {
        WriteResult result = ToResult(reply, Name);
        if (!roleManager.Role.IsInSyncMaster())
        {
            roleManager.LocalCache.OnWritten(request, result, context.TimeSince(sentAt));
        }

        if (result.IsAcknowledged && roleManager.Role == NodeRole.Secondary)
        {
            // The secondary serves reads from its store, so the store must apply the write before the client reads
            // again. If the store now fails or hangs, the write is still done. So the wait has a timeout, and ignores
            // errors. FailureReportingStore reports a failure of the store to the node.
            Task applied = roleManager.Replication.OnAcknowledgedAsync(result.Version);
            await applied.WaitAsync(context.Settings.ReplyTimeout, context.Time, context.Stopping).IgnoreFailure();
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
            reply.View?.Timeline ?? Guid.Empty,
            reply.Results,
            reply.Failed,
            reply.IsReplay,
            reply.Pipelines,
            reply.Committed,
            reply.View?.Primary.IncarnationId ?? Guid.Empty
        );
}
