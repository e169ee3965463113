using System.Collections.Immutable;
using Diststore.Core.Caching;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;

namespace Diststore.Core.Replication.Secondary;

/// <summary>
/// Handles the primary's replication requests on the other master: it persists batches and applies what is committed.
/// Each request names the intended incarnation and carries the primary's view. This node adopts a newer view before it
/// decides; a refusal returns the newest view that it knows. Node scheduler only.
/// </summary>
internal sealed class ReplicationHandler(NodeContext context, RoleManager roleManager)
{
    private Task _applying = Task.CompletedTask;

    /// <summary>Persists a batch that continues the log, and applies the log up to the committed position.</summary>
    public async Task<ReplicateReply> ReplicateAsync(ReplicateRequest request)
    {
        if (!await AdoptAndCheckAsync(request.View, request.To) || !AcceptsBatches())
        {
            return RefusedBatch();
        }

        if (request.Batch is null)
        {
            context.RunInBackground(ApplyAsync(request.View, request.Commit, request.Digest));
            return new ReplicateReply(request.Commit);
        }

        // The append is queued first, so that the reply does not wait until the earlier batches are applied.
        ValueTask<AppendResult> append = context.Store.AppendAsync(request.View.Epoch, request.Batch);
        context.RunInBackground(ApplyAsync(request.View, request.Commit, request.Digest));
        AppendResult result = await append;
        return result.Status == AppendStatus.Persisted ? new ReplicateReply(request.Batch.Last) : RefusedBatch();
    }

    /// <summary>Drops pending batches that are not in the primary's log, and returns the end of this log.</summary>
    public async Task<ReplicateReply> AlignAsync(AlignRequest request)
    {
        if (!await AdoptAndCheckAsync(request.View, request.To) || roleManager.Role != NodeRole.Secondary)
        {
            return RefusedBatch();
        }

        bool isAligned = await context.Store.AlignAsync(request.View.Epoch, request.Epochs, request.End);
        return isAligned ? new ReplicateReply(context.Store.State.Last) : RefusedBatch();
    }

    /// <summary>
    /// Applies the log through an acknowledged write of this node's own client, which may read it next. Otherwise this
    /// node would learn only with the next batch that the write is committed.
    /// </summary>
    public Task OnAcknowledgedAsync(LogPosition write)
    {
        if (roleManager.Views.Active is not { } view)
        {
            return Task.CompletedTask;
        }

        Batch? pending = context.Store.State.Pending.Find(batch => batch.First <= write && write <= batch.Last);
        return pending is null ? Task.CompletedTask : ApplyAsync(view, pending.Last);
    }

    /// <summary>Confirms that this node knows no newer epoch than the primary's.</summary>
    public async Task<MasterReply> ConfirmAsync(ConfirmRequest request)
    {
        if (!await AdoptAndCheckAsync(request.View, request.To) || !AcceptsBatches())
        {
            return new MasterReply(Granted: false, roleManager.Views.Newest);
        }

        return new MasterReply(Granted: true, View: null);
    }

    /// <summary>
    /// Applies what the primary's reply to a poll shows as committed. This master's data is then current as of the time
    /// at which the poll was <paramref name="sent"/>, less the age in the reply. Returns <see langword="false"/> if the
    /// reply is of another epoch, or if this store lacks committed batches.
    /// </summary>
    public async Task<bool> OnInvalidationsAsync(MasterView view, InvalidationReply reply, FreshnessTimestamp sent)
    {
        if (reply.View?.Epoch != view.Epoch)
        {
            return false;
        }

        LogPosition committed = reply.Page!.Through;
        await ApplyAsync(view, committed);
        bool isCurrent =
            roleManager.Views.IsActiveIn(view) && context.Store.State.Applied.Sequence >= committed.Sequence;
        if (isCurrent)
        {
            roleManager.ExtendChangesTo(committed);
            FreshnessTimestamp currentAsOf = sent.Minus(reply.Page.Age, context.Time);
            PrimaryClockEstimate? estimate = reply.PrimaryClock is { } clock
                ? new PrimaryClockEstimate(clock, sent)
                : null;
            roleManager.SetFreshAsOf(currentAsOf, estimate);
        }

        return isCurrent;
    }

    // Returns whether the request is for this incarnation and of the newest epoch.
    private async Task<bool> AdoptAndCheckAsync(MasterView view, MasterId to)
    {
        if (to != context.Self)
        {
            return false;
        }

        await roleManager.Views.AdoptAndWaitAsync(view);
        return roleManager.Views.IsCurrentIn(view.Epoch);
    }

    private bool AcceptsBatches() =>
        context.Store.State.IsFullySynced && (roleManager.Role == NodeRole.Secondary || roleManager.IsStreaming);

    // Calls run one after the other. So when one completes, RoleManager.Changes has every batch that the store applied.
    private Task ApplyAsync(MasterView view, LogPosition commit, AppliedDigest digest = default)
    {
        _applying = ApplyAfterAsync(_applying, view, commit, digest);
        return _applying;
    }

    // Ignores the committed position of another epoch, because it may belong to another log.
    private async Task ApplyAfterAsync(Task previous, MasterView view, LogPosition commit, AppliedDigest digest)
    {
        await previous.ConfigureAwait(
            ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext
        );
        if (!roleManager.Views.IsActiveIn(view.Epoch))
        {
            return;
        }

        StoreState state = context.Store.State;
        if (state.Applied.Sequence < commit.Sequence)
        {
            ImmutableList<Batch> pending = state.Pending;
            state = await context.Store.ApplyAsync(commit);
            foreach (Batch batch in pending)
            {
                if (batch.Last.Sequence > state.Applied.Sequence)
                {
                    break;
                }

                roleManager.OnApplied(batch);
            }
        }

        roleManager.Scrubber.Compare(digest, state);
    }

    private ReplicateReply RefusedBatch() => new(Persisted: null, roleManager.Views.Newest);
}
