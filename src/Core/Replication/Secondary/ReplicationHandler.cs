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

        // The store applies the earlier batches while the reply is on its way.
        ValueTask<AppendResult> append = request.Batch is null
            ? default
            : context.Store.AppendAsync(request.View.Epoch, request.Batch);
        context.RunInBackground(ApplyAsync(request.View, request.Commit, request.Digest));
        return request.Batch is null ? new ReplicateReply(request.Commit)
            : (await append).Status == AppendStatus.Persisted ? new ReplicateReply(request.Batch.Last)
            : RefusedBatch();
    }

    /// <summary>Drops pending batches that are not in the primary's log, and returns the end of this log.</summary>
    public async Task<ReplicateReply> AlignAsync(AlignRequest request)
    {
        if (!await AdoptAndCheckAsync(request.View, request.To) || roleManager.Role != NodeRole.Secondary)
        {
            return RefusedBatch();
        }

        return await context.Store.AlignAsync(request.View.Epoch, request.Epochs, request.End)
            ? new ReplicateReply(context.Store.State.Last)
            : RefusedBatch();
    }

    /// <summary>
    /// Applies the log through an acknowledged write of this node's own client, which may read it next. The commit
    /// position arrives only with the next batch.
    /// </summary>
    public Task OnAcknowledgedAsync(LogPosition write) =>
        roleManager.Views.Active is { } view
        && context.Store.State.Pending.Find(batch => batch.First <= write && write <= batch.Last) is { } batch
            ? ApplyAsync(view, batch.Last)
            : Task.CompletedTask;

    /// <summary>Confirms that this node knows no newer epoch than the primary's.</summary>
    public async Task<MasterReply> ConfirmAsync(ConfirmRequest request) =>
        await AdoptAndCheckAsync(request.View, request.To) && AcceptsBatches()
            ? new MasterReply(true, null)
            : new MasterReply(false, roleManager.Views.Newest);

    /// <summary>
    /// Applies what the primary's reply to a poll shows as committed. This master's data is then current as of the time
    /// at which the poll was <paramref name="sent"/>, less the age in the reply. Returns <see langword="false"/> if the
    /// reply is of another epoch or misses batches here.
    /// </summary>
    public async Task<bool> OnInvalidationsAsync(MasterView view, InvalidationReply reply, FreshnessTimestamp sent)
    {
        if (reply.View?.Epoch != view.Epoch)
        {
            return false;
        }

        (LogPosition committed, TimeSpan age) = (reply.Page!.Through, reply.Page.Age);
        await ApplyAsync(view, committed);
        bool isCurrent =
            roleManager.Views.IsActiveIn(view) && context.Store.State.Applied.Sequence >= committed.Sequence;
        if (isCurrent)
        {
            roleManager.ExtendChangesTo(committed);
            roleManager.SetFreshAsOf(
                sent.Minus(age, context.Time),
                reply.PrimaryClock is { } clock ? new PrimaryClockEstimate(clock, sent) : null
            );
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

    // Serialized. When this completes, all batches that the store has applied are among the recent changes.
    private Task ApplyAsync(MasterView view, LogPosition commit, AppliedDigest digest = default) =>
        _applying = ApplyAsync(_applying, view, commit, digest);

    // Ignores the commit position of another epoch: it may belong to another log.
    private async Task ApplyAsync(Task previous, MasterView view, LogPosition commit, AppliedDigest digest)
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
            pending
                .TakeWhile(batch => batch.Last.Sequence <= state.Applied.Sequence)
                .ToList()
                .ForEach(roleManager.OnApplied);
        }

        roleManager.Scrubber.Compare(digest, state);
    }

    private ReplicateReply RefusedBatch() => new(null, roleManager.Views.Newest);
}
