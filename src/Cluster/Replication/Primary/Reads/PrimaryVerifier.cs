using Diststore.Cluster.Context;
using Diststore.Cluster.Replication.Primary.Replica;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Views;

namespace Diststore.Cluster.Replication.Primary.Reads;

/// <summary>Verifies that this node is still the primary, like Raft's ReadIndex. Node scheduler only.</summary>
internal sealed class PrimaryVerifier(
    NodeContext context,
    PrimaryState primary,
    ReplicaProgress replicas,
    RegistryRequests registry,
    ViewTracker views,
    ReadLease readLease,
    ReadSourceTracker readSource
)
{
    // The maximum number of rounds of one verification. A failed round is repeated if this node is also the primary of
    // a newer view.
    private const int MaxRounds = 3;

    private SingleFlight<bool> Round => field ??= new(VerifyOnceAsync);

    /// <summary>
    /// Verifies that this node was still the primary at some moment after this call. Asks the synchronous replica and
    /// the witness, if there are any. Concurrent callers share one round.
    /// </summary>
    public async Task<bool> VerifyAsync()
    {
        for (int i = 0; i < MaxRounds && !primary.HasEnded; i++)
        {
            MasterView view = primary.View;
            if (await Round.NextAsync())
            {
                return true;
            }

            // The round has failed. Another round can succeed only in a newer view.
            if (views.IsNewest(view) || views.Newest is not { } newer)
            {
                return false;
            }

            await views.AdoptAndWaitAsync(newer);
        }

        return false;
    }

    /// <summary>
    /// Returns whether this node is ready, and was still the primary at some moment after this call. Asks the
    /// synchronous replica only if the read lease has ended. Only reads may rely on the result.
    /// </summary>
    public async ValueTask<bool> VerifyForReadAsync()
    {
        if (!primary.IsReady)
        {
            return false;
        }

        return readLease.IsHeldIn(primary.View) || await VerifyAsync();
    }

    /// <summary>
    /// Returns whether this node was still the primary at most <paramref name="maxAge"/> ago, and has applied all
    /// writes that were acknowledged before that moment. Verifies again if the last verification is older than
    /// <paramref name="maxAge"/>.
    /// </summary>
    public async ValueTask<bool> IsCurrentAsync(TimeSpan maxAge)
    {
        if (!primary.IsReady)
        {
            return false;
        }

        if (readSource.Current.Age(context.Time) <= maxAge)
        {
            return true;
        }

        return await VerifyAsync();
    }

    private async Task<bool> VerifyOnceAsync()
    {
        MasterView view = primary.View;
        FreshnessTimestamp askedAt = FreshnessTimestamp.Now(context.Time);
        if (primary.HasEnded || !views.IsNewest(view))
        {
            return false;
        }

        // A lost witness can stay in the view for long. The registry stores a recovery before it begins, so it can confirm
        // the view instead. It grants no lease.
        bool asksRegistry = primary.WitnessTrouble != PrimaryProblems.None && replicas.IsMissing;
        bool isConfirmed = asksRegistry ? await registry.IsViewStillStoredAsync() : await replicas.ConfirmAsync(view);
        if (!isConfirmed || primary.HasEnded || primary.View != view)
        {
            return false;
        }

        // No other node can replace a primary that is alone, so its data stays current until another master joins.
        FreshnessTimestamp primaryAsOf = replicas.IsAlone ? FreshnessTimestamp.Always : askedAt;
        if (!asksRegistry)
        {
            readLease.Extend(view, primaryAsOf);
        }

        // Until the primary is ready, it may not have applied all acknowledged writes of earlier primaries.
        if (primary.IsReady)
        {
            readSource.SetFreshAsOf(primaryAsOf);
        }

        return true;
    }
}
