using System.Collections.Immutable;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;

namespace Diststore.Cluster.Registry;

/// <summary>
/// The registry's observations of the nodes in one activation. An activation begins when the registry starts or moves
/// to another node. Immutable: each round of pings gives a new instance. Times count from the start of the activation,
/// on a monotonic clock. Nothing is stored, so a new activation must itself ping a node several times before it counts
/// the node as lost.
/// </summary>
internal sealed record FailureDetector
{
    /// <summary>
    /// A node counts as lost when it has missed this many pings in a row. Two masters in sync are compared instead,
    /// see <see cref="MasterComparison"/>.
    /// </summary>
    public const int MissedPingsLimit = 3;

    // A learner that was dropped is not chosen again for this time.
    private static readonly TimeSpan BackOffDuration = TimeSpan.FromSeconds(2);

    // A learner without progress for this time is dropped if another node is eligible.
    private static readonly TimeSpan StallLimit = TimeSpan.FromSeconds(10);

    /// <summary>The observations before the first round.</summary>
    public static FailureDetector None { get; } = new();

    /// <summary>The time of the latest replies.</summary>
    public TimeSpan Now { get; private init; }

    /// <summary>The names of the live nodes, without a master that has just lost a comparison.</summary>
    public IReadOnlyCollection<string> Members { get; private init; } = [];

    /// <summary>The replies to the latest pings, by node name. A node that did not reply has no item.</summary>
    public IReadOnlyDictionary<string, PingReply> Replies { get; private init; } =
        ImmutableSortedDictionary<string, PingReply>.Empty;

    /// <summary>
    /// The <see cref="Replies"/>, and the last replies of the nodes that have missed only a ping or two.
    /// </summary>
    public IEnumerable<PingReply> RecentReplies =>
        Replies.Values.UnionBy(Heartbeats.Values.Select(static beat => beat.Reply), static reply => reply.Id.Name);

    /// <summary>The time for which no member of the in-sync set has been alive.</summary>
    public TimeSpan OutageDuration => Outage is { } outage ? Now - outage.Since : TimeSpan.Zero;

    /// <summary>
    /// The time since rounds stopped getting replies from all nodes. Zero if all nodes replied in the latest round.
    /// </summary>
    public TimeSpan SilenceDuration => SomeNodeSilentSince is { } since ? Now - since : TimeSpan.Zero;

    /// <summary>
    /// The newest committed position that this activation knows, from the storage and from all pings.
    /// </summary>
    public CommittedLog? Committed { get; private init; }

    /// <summary>
    /// A former master that came back and was made the learner, because it seemed to need only changes. It replaced a
    /// learner that was doing a full sync.
    /// </summary>
    public MasterId? ReturnedMaster { get; init; }

    // The newest committed position that was known before the latest pings. The nodes replied later, so the log of an
    // intact in-sync store must reach this position.
    private CommittedLog? CommittedBeforePings { get; init; }

    // The latest reply of each node, by node name. Lost nodes are removed.
    private ImmutableSortedDictionary<string, Heartbeat> Heartbeats { get; init; } =
        ImmutableSortedDictionary.Create<string, Heartbeat>(StringComparer.Ordinal);

    // Completed rounds, counted up to MissedPingsLimit.
    private int Rounds { get; init; }

    // Set while no member of the in-sync set of that epoch is alive.
    private (long Epoch, TimeSpan Since)? Outage { get; init; }

    private TimeSpan? SomeNodeSilentSince { get; init; }

    private LearnerProgress? Progress { get; init; }

    // The view's restart grace, and the time at which this activation first saw it.
    private (RestartGrace RestartGrace, TimeSpan Since)? RestartGrace { get; init; }

    // The maintenances in the view, by store id. A maintenance is a time for which an operator has announced that a
    // master may be away. Since is the time at which this activation first saw the maintenance.
    private ImmutableDictionary<Guid, (TimeSpan Duration, TimeSpan Since)> Maintenances { get; init; } =
        ImmutableDictionary<Guid, (TimeSpan, TimeSpan)>.Empty;

    // The time at which each master was dropped. The master is not chosen as the learner for BackOffDuration from then
    // on.
    private ImmutableDictionary<MasterId, TimeSpan> BackOffs { get; init; } =
        ImmutableDictionary<MasterId, TimeSpan>.Empty;

    /// <summary>Returns the observations after a round of pings.</summary>
    /// <param name="stored">The stored view and committed position, as read before the pings.</param>
    /// <param name="replies">The replies, by node name.</param>
    /// <param name="members">The names of the live nodes.</param>
    /// <param name="now">The time since the activation's start.</param>
    /// <param name="wallClock">The wall clock.</param>
    public FailureDetector After(
        StoredView stored,
        IReadOnlyDictionary<string, PingReply> replies,
        IReadOnlyCollection<string> members,
        TimeSpan now,
        DateTimeOffset wallClock
    )
    {
        MasterView? view = stored.View;
        CommittedLog? beforePings = Committed;
        CommittedLog? afterPings = Committed;
        if (view is not null)
        {
            beforePings = CommittedLog.Newest(view.Timeline, stored.Committed, Committed);
            afterPings = CommittedLog.AfterPings(beforePings, view.Timeline, replies.Values, wallClock);
        }

        bool haveAllReplied = members.All(replies.ContainsKey);
        FailureDetector next = WithReplies(replies, members, now) with
        {
            CommittedBeforePings = beforePings,
            Committed = afterPings,
            Heartbeats = HeartbeatsAfter(replies, members),
            Rounds = Math.Min(Rounds + 1, MissedPingsLimit),
            SomeNodeSilentSince = haveAllReplied ? null : (SomeNodeSilentSince ?? now),
        };
        if (view is null || view.IsSplitBrain)
        {
            return next;
        }

        return next.WithTimersFor(view);
    }

    /// <summary>
    /// Returns the observations with the replies of an extra round of pings. Unlike <see cref="After"/>, it does not
    /// count missed pings.
    /// </summary>
    public FailureDetector WithReplies(
        IReadOnlyDictionary<string, PingReply> replies,
        IReadOnlyCollection<string> members,
        TimeSpan now
    ) => this with { Now = now, Members = members, Replies = replies, CommittedBeforePings = Committed };

    /// <summary>Excludes a master from the choice of learners for a while.</summary>
    public FailureDetector WithBackOff(MasterId master, TimeSpan now)
    {
        var unexpired = BackOffs.Where(one => now - one.Value < BackOffDuration).ToImmutableDictionary();
        FailureDetector next = this with { BackOffs = unexpired.SetItem(master, now), Progress = null };
        if (ReturnedMaster == master)
        {
            return next with { ReturnedMaster = null };
        }

        return next;
    }

    /// <summary>Restarts the timer of a store's maintenance, because an operator has announced it again.</summary>
    public FailureDetector WithMaintenanceReset(Guid store) => this with { Maintenances = Maintenances.Remove(store) };

    /// <summary>Returns whether a master has restarted, or is not among the <see cref="Members"/>.</summary>
    public bool IsGone(MasterId master) =>
        Heartbeats.TryGetValue(master.Name, out Heartbeat? heartbeat)
            ? heartbeat.Reply.Id != master
            : !Members.Contains(master.Name);

    /// <summary>Returns how many pings a node has missed since its reply in <see cref="RecentReplies"/>.</summary>
    public int MissedPingsOf(string name) => Heartbeats.GetValueOrDefault(name)?.Missed ?? 0;

    /// <summary>Returns whether a node has said in its latest reply that it is a primary which is not new.</summary>
    public bool IsWarmPrimary(string name) => Heartbeats.GetValueOrDefault(name)?.Reply.IsWarmPrimary == true;

    /// <summary>
    /// Returns whether that incarnation of a master counts as alive. A master that has missed a ping or two still does.
    /// In the first <see cref="MissedPingsLimit"/> rounds of an activation, so does a live node that has not replied
    /// yet.
    /// </summary>
    public bool IsAlive(MasterId master) =>
        Heartbeats.TryGetValue(master.Name, out Heartbeat? heartbeat)
            ? heartbeat.Reply.Id == master
            : IsTooEarlyToCountAsLost(master.Name);

    /// <summary>
    /// Returns whether any incarnation of the node has replied to one of the last few pings. Unlike
    /// <see cref="IsAlive"/>, this method returns false for a node that has never replied to this activation.
    /// </summary>
    public bool IsResponsive(string name) => Heartbeats.ContainsKey(name);

    /// <summary>Returns whether acknowledged writes are missing in the store of a node that has replied.</summary>
    public bool LacksCommittedWrites(PingReply node, MasterView view) =>
        CommittedBeforePings?.IsMissingIn(node, view) == true;

    /// <summary>
    /// Returns the reply of the node with the master's store, even if that node has restarted with a new name.
    /// </summary>
    public PingReply? FindByStore(MasterId master) =>
        Replies.Values.FirstOrDefault(reply => reply.Id.StoreId == master.StoreId);

    /// <summary>Returns whether a node may be chosen as the learner. A node that was dropped has to wait.</summary>
    public bool CanBecomeLearner(PingReply node)
    {
        bool isBackingOff = BackOffs.TryGetValue(node.Id, out TimeSpan since) && Now - since < BackOffDuration;

        // A former master may have a low disk, because only a sync brings it the deletes that free its space.
        bool hasRoom = node.Disk.Space == DiskSpace.Enough || node.Details.LiveBytes > 0;
        return node.CanTakeRole && hasRoom && !isBackingOff;
    }

    /// <summary>
    /// Returns whether a learner has received no page of its sync for too long, or has been caught up for too long
    /// without being added to the in-sync set. Progress is measured in pages, because a page that only overwrites
    /// existing keys changes neither the key count nor the log position of the learner.
    /// </summary>
    public bool HasStalled(MasterId learner)
    {
        if (Progress is null || Progress.Learner != learner)
        {
            return false;
        }

        TimeSpan waited = Progress.HasCaughtUp ? Progress.CaughtUpFor : Progress.StalledFor;
        return waited >= StallLimit;
    }

    /// <summary>
    /// Returns whether the learner is the <see cref="ReturnedMaster"/>, and is doing a full sync although it seemed to
    /// need only changes.
    /// </summary>
    public bool NeedsFullSyncAfterAll(MasterId learner) =>
        learner == ReturnedMaster && Replies.GetValueOrDefault(learner.Name)?.Learner is { IsFullSync: true };

    /// <summary>Returns how long this activation has known the restart grace.</summary>
    public TimeSpan RestartGraceAge(RestartGrace grace) =>
        RestartGrace is { } known && known.RestartGrace == grace ? Now - known.Since : TimeSpan.Zero;

    public TimeSpan RemainingTime(Maintenance maintenance) => maintenance.Duration - (Now - TimerOf(maintenance).Since);

    // True if the node is a member, and this activation has not yet run enough rounds to count it as lost.
    private bool IsTooEarlyToCountAsLost(string name) => Rounds < MissedPingsLimit && Members.Contains(name);

    private ImmutableSortedDictionary<string, Heartbeat> HeartbeatsAfter(
        IReadOnlyDictionary<string, PingReply> replies,
        IReadOnlyCollection<string> members
    )
    {
        ImmutableSortedDictionary<string, Heartbeat>.Builder next = Heartbeats.ToBuilder();
        foreach ((string name, Heartbeat heartbeat) in Heartbeats)
        {
            if (!members.Contains(name) || heartbeat.Missed + 1 >= MissedPingsLimit)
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
            next[reply.Id.Name] = new Heartbeat(reply, Missed: 0);
        }

        return next.ToImmutable();
    }

    // Each timer keeps its start time for as long as its outage, restart grace or maintenance stays the same.
    private FailureDetector WithTimersFor(MasterView view) =>
        this with
        {
            Outage = OutageUnder(view),
            RestartGrace = RestartGraceUnder(view),
            Maintenances = Maintenance.All(view.Maintenance).ToImmutableDictionary(static one => one.StoreId, TimerOf),
            Progress = ProgressUnder(view),
        };

    private (long Epoch, TimeSpan Since)? OutageUnder(MasterView view)
    {
        if (view.InSyncSet.Any(IsAlive) && !view.IsRecovering)
        {
            return null;
        }

        return Outage?.Epoch == view.Epoch ? Outage : (view.Epoch, Now);
    }

    private (RestartGrace RestartGrace, TimeSpan Since)? RestartGraceUnder(MasterView view)
    {
        if (view.RestartGrace is not { } grace)
        {
            return null;
        }

        return RestartGrace?.RestartGrace == grace ? RestartGrace : (grace, Now);
    }

    private (TimeSpan Duration, TimeSpan Since) TimerOf(Maintenance maintenance)
    {
        if (Maintenances.TryGetValue(maintenance.StoreId, out var known) && known.Duration == maintenance.Duration)
        {
            return known;
        }

        return (maintenance.Duration, Now);
    }

    private LearnerProgress? ProgressUnder(MasterView view)
    {
        if (view.OtherInSync || view.Other is not { } learner)
        {
            return Progress;
        }

        // A learner can progress only while the primary replies.
        if (!Replies.ContainsKey(view.Primary.Name) || !Replies.TryGetValue(learner.Name, out PingReply? reply))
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
/// <param name="PagesFetched">
/// The number of pages that the learner has fetched from the primary; -1 before the learner's first report.
/// </param>
/// <param name="StalledFor">The time since the learner last fetched a page.</param>
/// <param name="HasCaughtUp">Whether the learner has been caught up at some time.</param>
/// <param name="CaughtUpFor">
/// The time for which the learner has been caught up without being added to the in-sync set.
/// </param>
/// <param name="UpdatedAt">The time of the latest report.</param>
internal sealed record LearnerProgress(
    MasterId Learner,
    long PagesFetched,
    TimeSpan StalledFor,
    bool HasCaughtUp,
    TimeSpan CaughtUpFor,
    TimeSpan UpdatedAt
)
{
    /// <summary>Stands for the report of a learner that has not started under the view yet.</summary>
    public static readonly LearnerReport NoReport = new(
        PagesFetched: 0,
        HasCaughtUp: false,
        IsFullSync: false,
        IsStreaming: false
    );

    public static LearnerProgress Start(MasterId learner, TimeSpan now) =>
        new(learner, PagesFetched: -1, StalledFor: TimeSpan.Zero, HasCaughtUp: false, CaughtUpFor: TimeSpan.Zero, now);

    public LearnerProgress After(LearnerReport report, TimeSpan now)
    {
        // Reports normally come once per tick of the registry. A longer gap means that the registry was paused, or that
        // the primary or the learner did not reply. That time must not count as a stall of the learner.
        TimeSpan maxGap = 2 * MasterRegistry.TickPeriod;
        TimeSpan elapsed = now - UpdatedAt;
        if (elapsed > maxGap)
        {
            elapsed = maxGap;
        }

        return new LearnerProgress(
            Learner,
            report.PagesFetched,
            report.PagesFetched == PagesFetched ? StalledFor + elapsed : TimeSpan.Zero,
            report.HasCaughtUp,
            report.HasCaughtUp ? CaughtUpFor + elapsed : TimeSpan.Zero,
            now
        );
    }
}
