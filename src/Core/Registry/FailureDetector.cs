using System.Collections.Immutable;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;

namespace Diststore.Core.Registry;

/// <summary>
/// The observations of one registry activation. Immutable: each round of pings gives the next instance. Times count
/// from the activation's start, on its monotonic clock. Nothing is stored: a new activation starts empty, and must miss
/// several pings itself before it counts a node as lost.
/// </summary>
internal sealed record FailureDetector
{
    /// <summary>The number of pings in a row after which a silent node counts as lost.</summary>
    public const int MissedPingsLimit = 3;

    // A learner that was dropped is not chosen again for this time.
    private static readonly TimeSpan BackOff = TimeSpan.FromSeconds(2);

    // A learner without progress for this time is dropped if another node is eligible.
    private static readonly TimeSpan StallLimit = TimeSpan.FromSeconds(10);

    /// <summary>A node that does not reply in this time has missed the ping.</summary>
    public static readonly TimeSpan PingTimeout = TimeSpan.FromMilliseconds(500);

    /// <summary>The observations before the first round.</summary>
    public static FailureDetector None { get; } = new();

    /// <summary>The time of the latest replies.</summary>
    public TimeSpan Now { get; private init; }

    /// <summary>The names of the live nodes, as membership lists them.</summary>
    public IReadOnlyCollection<string> Members { get; private init; } = [];

    /// <summary>The replies to the latest pings, by node name. Nodes that did not reply are missing.</summary>
    public IReadOnlyDictionary<string, PingReply> Replies { get; private init; } =
        ImmutableSortedDictionary<string, PingReply>.Empty;

    /// <summary>How long no member of the in-sync set has been alive.</summary>
    public TimeSpan OutageDuration => Outage is { } outage ? Now - outage.Since : TimeSpan.Zero;

    /// <summary>How long every round has lacked the reply of some member.</summary>
    public TimeSpan SilenceDuration => SilentSince is { } since ? Now - since : TimeSpan.Zero;

    /// <summary>
    /// The newest committed position that this activation knows, from the storage and from all pings.
    /// </summary>
    public CommittedLog? Committed { get; private init; }

    /// <summary>The learner that was chosen because it needed only changes.</summary>
    public MasterId? ReturnedMaster { get; init; }

    // The newest committed position that was known before the latest pings. The nodes have replied later, so the log of
    // an intact store in sync reaches it.
    private CommittedLog? Floor { get; init; }

    // By node name. Lost nodes are removed.
    private ImmutableSortedDictionary<string, Heartbeat> Heartbeats { get; init; } =
        ImmutableSortedDictionary.Create<string, Heartbeat>(StringComparer.Ordinal);

    // Completed rounds, counted up to MissedPingsLimit.
    private int Rounds { get; init; }

    private (string Name, TimeSpan Since)? Unreachable { get; init; }

    private (long Epoch, TimeSpan Since)? Outage { get; init; }

    private TimeSpan? SilentSince { get; init; }

    private LearnerProgress? Progress { get; init; }

    // When this activation first saw the reservation or maintenance. A new activation counts from zero.
    private (RestartReservation Reservation, TimeSpan Since)? Reservation { get; init; }

    private ImmutableDictionary<Guid, (TimeSpan Duration, TimeSpan Since)> Maintenances { get; init; } =
        ImmutableDictionary<Guid, (TimeSpan, TimeSpan)>.Empty;

    private ImmutableDictionary<MasterId, TimeSpan> BackOffs { get; init; } =
        ImmutableDictionary<MasterId, TimeSpan>.Empty;

    /// <summary>Returns the observations after a round of pings.</summary>
    /// <param name="stored">The content of the storage, which was read before the pings.</param>
    /// <param name="replies">The replies, by node name.</param>
    /// <param name="members">The names of the live nodes.</param>
    /// <param name="now">The time since the activation's start.</param>
    /// <param name="clock">The wall clock.</param>
    public FailureDetector After(
        StoredView stored,
        IReadOnlyDictionary<string, PingReply> replies,
        IReadOnlyCollection<string> members,
        TimeSpan now,
        DateTimeOffset clock
    )
    {
        MasterView? view = stored.View;
        CommittedLog? floor = view is null ? Committed : CommittedLog.Newest(view.History, stored.Committed, Committed);
        FailureDetector next = WithReplies(replies, members, now) with
        {
            Floor = floor,
            Committed = view is null ? floor : CommittedLog.After(floor, view.History, replies.Values, clock),
            Heartbeats = HeartbeatsAfter(replies, members, now),
            Rounds = Math.Min(Rounds + 1, MissedPingsLimit),
            SilentSince = members.All(replies.ContainsKey) ? null : SilentSince ?? now,
        };
        return view is null or { IsContested: true } ? next : next.Under(view);
    }

    /// <summary>Returns the observations with the replies of an extra round, which counts no missed pings.</summary>
    public FailureDetector WithReplies(
        IReadOnlyDictionary<string, PingReply> replies,
        IReadOnlyCollection<string> members,
        TimeSpan now
    ) => this with { Now = now, Members = members, Replies = replies, Floor = Committed };

    /// <summary>Marks a node as unreachable for the length of one ping. It counts as lost in the next round.</summary>
    public FailureDetector WithUnreachable(string name, TimeSpan now) => this with { Unreachable = (name, now) };

    /// <summary>Excludes a master from the choice of learners for a while.</summary>
    public FailureDetector WithBackOff(MasterId master, TimeSpan now) =>
        this with
        {
            BackOffs = BackOffs.Where(one => now - one.Value < BackOff).ToImmutableDictionary().SetItem(master, now),
            Progress = null,
            ReturnedMaster = ReturnedMaster == master ? null : ReturnedMaster,
        };

    /// <summary>Restarts the time of a store's maintenance, because an operator has set it again.</summary>
    public FailureDetector WithMaintenanceReset(Guid store) => this with { Maintenances = Maintenances.Remove(store) };

    /// <summary>Returns whether the node was marked as unreachable a moment ago. Pings skip it then.</summary>
    public bool IsUnreachable(string name, TimeSpan now) =>
        Unreachable is { } unreachable && unreachable.Name == name && now - unreachable.Since < PingTimeout;

    /// <summary>Returns whether that incarnation of a master is alive. It may have missed a ping or two.</summary>
    public bool IsAlive(MasterId master) =>
        Heartbeats.TryGetValue(master.Name, out Heartbeat? heartbeat)
            ? heartbeat.Reply.Id == master
            : IsUndecided(master.Name);

    /// <summary>Returns whether a node of that name replies. It may have missed a ping or two.</summary>
    public bool IsResponsive(string name) => Heartbeats.ContainsKey(name);

    /// <summary>Returns whether acknowledged writes are missing in the store of a node that has replied.</summary>
    public bool IsOlder(PingReply store, MasterView view) => Floor?.IsMissingIn(store, view) == true;

    /// <summary>Returns the reply of the node with the master's store, even after a restart with a new name.</summary>
    public PingReply? FindByStore(MasterId master) =>
        Replies.Values.FirstOrDefault(reply => reply.Id.StoreId == master.StoreId);

    /// <summary>Returns whether a node may be chosen as the learner. A node that was dropped has to wait.</summary>
    public bool CanLearn(PingReply node) =>
        node.CanTakeRole && (!BackOffs.TryGetValue(node.Id, out TimeSpan since) || Now - since >= BackOff);

    /// <summary>
    /// Returns whether a learner has taken no page for too long, or is fully synced but was not added to the in-sync
    /// set. Key count and log position cannot show this: changes of existing keys move neither.
    /// </summary>
    public bool HasStalled(MasterId learner) =>
        Progress is { } progress
        && progress.Learner == learner
        && (progress.WasFullySynced ? progress.SyncedFor : progress.StalledFor) >= StallLimit;

    /// <summary>Returns whether the <see cref="ReturnedMaster"/> has to do a full sync nevertheless.</summary>
    public bool NeedsFullSyncAfterAll(MasterId learner) =>
        learner == ReturnedMaster && Replies.GetValueOrDefault(learner.Name)?.Learner is { IsFullSync: true };

    /// <summary>Returns how long this activation has known the reservation.</summary>
    public TimeSpan ReservationAge(RestartReservation reservation) =>
        Reservation is { } known && known.Reservation == reservation ? Now - known.Since : TimeSpan.Zero;

    /// <summary>Returns the remaining time of a maintenance.</summary>
    public TimeSpan RemainingTime(Maintenance maintenance) =>
        Maintenances.TryGetValue(maintenance.StoreId, out var known) && known.Duration == maintenance.Duration
            ? maintenance.Duration - (Now - known.Since)
            : maintenance.Duration;

    // A new activation has not pinged often enough to count a listed node as lost.
    private bool IsUndecided(string name) =>
        Rounds < MissedPingsLimit && !IsUnreachable(name, Now) && Members.Contains(name);

    private ImmutableSortedDictionary<string, Heartbeat> HeartbeatsAfter(
        IReadOnlyDictionary<string, PingReply> replies,
        IReadOnlyCollection<string> members,
        TimeSpan now
    )
    {
        ImmutableSortedDictionary<string, Heartbeat>.Builder next = Heartbeats.ToBuilder();
        foreach ((string name, Heartbeat heartbeat) in Heartbeats)
        {
            if (!members.Contains(name) || heartbeat.Missed + 1 >= MissedPingsLimit || IsUnreachable(name, now))
            {
                next.Remove(name);
            }
            else
            {
                next[name] = heartbeat with { Missed = heartbeat.Missed + 1 };
            }
        }

        foreach (PingReply reply in replies.Values)
        {
            next[reply.Id.Name] = new Heartbeat(reply, 0);
        }

        return next.ToImmutable();
    }

    // Keeps a start time for as long as the view has the same reservation, maintenance or outage.
    private FailureDetector Under(MasterView view) =>
        this with
        {
            Outage =
                view.InSyncSet.Any(IsAlive) ? null
                : Outage is { } outage && outage.Epoch == view.Epoch ? outage
                : (view.Epoch, Now),
            Reservation =
                view.Reservation is not { } reservation ? null
                : Reservation is { } known && known.Reservation == reservation ? known
                : (reservation, Now),
            Maintenances = Maintenance
                .All(view.Maintenance)
                .ToImmutableDictionary(
                    static one => one.StoreId,
                    one =>
                        Maintenances.TryGetValue(one.StoreId, out var known) && known.Duration == one.Duration
                            ? known
                            : (one.Duration, Now)
                ),
            Progress = ProgressUnder(view),
        };

    // A learner can progress only while the primary replies.
    private LearnerProgress? ProgressUnder(MasterView view)
    {
        if (
            view.OtherInSync
            || view.Other is not { } learner
            || !Replies.ContainsKey(view.Primary.Name)
            || !Replies.TryGetValue(learner.Name, out PingReply? reply)
        )
        {
            return Progress;
        }

        LearnerProgress before =
            Progress is { } known && known.Learner == learner ? known : LearnerProgress.Start(learner, Now);
        return before.After(reply.Learner ?? LearnerProgress.NoReport, Now);
    }

    // The latest reply of a node, and how many pings it has missed since.
    private sealed record Heartbeat(PingReply Reply, int Missed);
}

/// <summary>The progress of a learner.</summary>
/// <param name="Learner">The learner.</param>
/// <param name="PagesTaken">The pages that it has taken.</param>
/// <param name="StalledFor">The time since it last took a page.</param>
/// <param name="WasFullySynced">Whether it has been fully synced at some time.</param>
/// <param name="SyncedFor">The time since then, without being added to the in-sync set.</param>
/// <param name="UpdatedAt">The time of the latest report.</param>
internal sealed record LearnerProgress(
    MasterId Learner,
    long PagesTaken,
    TimeSpan StalledFor,
    bool WasFullySynced,
    TimeSpan SyncedFor,
    TimeSpan UpdatedAt
)
{
    /// <summary>Stands for the report of a learner that has not started under the view yet.</summary>
    public static readonly LearnerReport NoReport = new(0, false, false, false);

    public static LearnerProgress Start(MasterId learner, TimeSpan now) =>
        new(learner, -1, default, false, default, now);

    public LearnerProgress After(LearnerReport report, TimeSpan now)
    {
        // After a longer pause the registry itself was away, so no learner could be added to the in-sync set.
        TimeSpan elapsed = now - UpdatedAt;
        elapsed = elapsed < 2 * MasterRegistry.TickPeriod ? elapsed : 2 * MasterRegistry.TickPeriod;
        return new LearnerProgress(
            Learner,
            report.PagesTaken,
            report.PagesTaken == PagesTaken ? StalledFor + elapsed : TimeSpan.Zero,
            report.WasFullySynced,
            report.WasFullySynced ? SyncedFor + elapsed : TimeSpan.Zero,
            now
        );
    }
}
