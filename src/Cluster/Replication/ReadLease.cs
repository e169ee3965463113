using Diststore.Cluster.Context;
using Diststore.Core.Model;
using Diststore.Core.Model.Views;

namespace Diststore.Cluster.Replication;

/// <summary>
/// Both sides of the read lease, which lets the primary answer strong reads without asking the other master, as in
/// PacificA (Lin et al. 2008, section 2.3). The synchronous replica grants the lease whenever it confirms the primary's
/// epoch. If the replica becomes the primary itself, it first waits until the lease has ended. Only reads rely on the
/// lease. Node scheduler only, except for members that are marked as thread-safe.
/// </summary>
/// <remarks>
/// The lease assumes that the rates of two clocks differ by less than a fifth, and that no machine's clock stands
/// still while other machines run.
/// </remarks>
internal sealed class ReadLease(NodeContext context, ViewTracker views, Func<Task<bool>> verifyPrimary)
{
    /// <summary>The duration at the primary, from the moment at which it sent the confirmed message.</summary>
    public static readonly TimeSpan Duration = TimeSpan.FromMilliseconds(200);

    /// <summary>The duration at the replica, from its confirmation. The margin is for the clocks' rates.</summary>
    public static readonly TimeSpan DurationAtReplica = 1.25 * Duration;

    private volatile HeldLease? _held; // null while this node holds no read lease
    private int _isRenewing; // 1 while a renewal is under way; interlocked

    // This node may have granted a read lease just before it restarted. A node persists a view before it acts in that
    // view, so a store without a view has granted none.
    private FreshnessTimestamp _lastGrantedAt = context.State.View is null
        ? FreshnessTimestamp.Never
        : FreshnessTimestamp.Now(context.Time);

    /// <summary>
    /// Records that this node confirms the primary's epoch. Call it after the epoch check, with no await in between.
    /// </summary>
    public void Grant() => _lastGrantedAt = FreshnessTimestamp.Now(context.Time);

    /// <summary>Waits until no former primary can hold a read lease that this node has granted.</summary>
    public async Task WaitUntilGrantsHaveEndedAsync()
    {
        // A timer can fire early, so the clock decides.
        TimeSpan age = _lastGrantedAt.Age(context.Time);
        while (age < DurationAtReplica)
        {
            TimeSpan left = DurationAtReplica - age;
            await context.Delay(left + TimeSpan.FromMilliseconds(1));
            age = _lastGrantedAt.Age(context.Time);
        }
    }

    /// <summary>Records that the synchronous replica has confirmed a message of this primary.</summary>
    /// <param name="view">The view in the message.</param>
    /// <param name="sentAt">
    /// The time at which the message was sent; <see cref="FreshnessTimestamp.Always"/> if there is no synchronous
    /// replica.
    /// </param>
    public void Extend(MasterView view, FreshnessTimestamp sentAt)
    {
        if (_held is not { } held || sentAt.IsLaterThan(held.Start))
        {
            _held = new HeldLease(view, sentAt);
        }
    }

    /// <summary>Ends the read lease of this primary, because its view or its synchronous replica changes.</summary>
    public void End() => _held = null;

    /// <summary>
    /// Returns true if no other node can be a ready primary now. Call it after the read has arrived. Begins to renew
    /// the lease if half of it is over, so a primary without reads sends nothing for it. Thread-safe.
    /// </summary>
    public bool IsHeldIn(MasterView view)
    {
        if (_held is not { } held || !ReferenceEquals(held.View, view) || !views.IsNewest(view))
        {
            return false;
        }

        TimeSpan age = held.Start.Age(context.Time);
        if (age >= Duration)
        {
            return false;
        }

        if (age >= Duration / 2 && Interlocked.Exchange(ref _isRenewing, 1) == 0)
        {
            context.Supervise(context.InvokeAsync(RenewAsync));
        }

        return true;
    }

    private async Task RenewAsync()
    {
        try
        {
            await verifyPrimary(); // extends the lease if it succeeds
        }
        finally
        {
            Volatile.Write(ref _isRenewing, 0);
        }
    }

    private sealed record HeldLease(MasterView View, FreshnessTimestamp Start);
}
