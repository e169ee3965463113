using Diststore.Core.Caching;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Core.Replication;

namespace Diststore.Core.Nodes.Health;

/// <summary>Answers pings, and describes the cluster from the replies of all nodes. Node scheduler only.</summary>
internal sealed class StatusReporter(
    NodeContext context,
    RoleManager roleManager,
    LocalCache copies,
    ClusterObserver observer,
    RoleChanges roles
)
{
    /// <summary>Whether the node has started its loops.</summary>
    public bool HasStarted { get; set; }

    private string Name => context.Settings.Name;

    /// <summary>Pings all nodes, and returns the cluster's status.</summary>
    public async Task<ClusterStatus> CollectAsync()
    {
        string[] members = [.. context.Transport.Members];
        PingReply?[] pings = await Task.WhenAll(members.Select(PingAsync));
        MasterView? newest = roleManager.Views.Newest;

        // A node that does not know the newest view yet will soon take the role that this view gives it.
        NodeRole RoleOf(PingReply ping) =>
            newest is not null && ping.HighestEpoch < newest.Epoch ? newest.RoleOf(ping.Id) : ping.Role;
        NodeStatus[] nodes =
        [
            .. members.Zip(pings, (name, ping) =>
                ping is null
                    ? new NodeStatus(name, newest?.RoleOf(name) ?? NodeRole.Copies, false, 0, default, default, 0)
                    : new NodeStatus(
                        name,
                        RoleOf(ping),
                        true,
                        ping.Keys,
                        ping.Applied,
                        ping.Last,
                        ping.HighestEpoch,
                        ping.Url,
                        ping.Version,
                        ping.RequiresToken
                    )
            ),
        ];
        PingReply[] replies = [.. pings.OfType<PingReply>()];
        MastersStatus? masters = observer.Update(replies);
        VoterStatus[] voters = VoterReport
            .Merge([.. replies.Select(static reply => reply.Voters).OfType<VoterReport>()])
            .Voters;
        DownNode[] down = [.. context.Settings.Down().ExceptBy(members, static node => node.Name)];

        // The status names these elsewhere.
        string[] missing = [.. masters?.Missing.Select(static master => master.Name) ?? []];
        string[] absent =
        [
            .. missing,
            .. down.Select(static node => node.Name),
            .. members.Except(replies.Select(static reply => reply.Id.Name)),
        ];
        string[] warnings =
        [
            .. NodeComparison.WarningsOf(replies),
            .. down.ExceptBy(missing, static node => node.Name)
                .Select(node =>
                    $"{node.Name}: this node is down since {node.Since.UtcDateTime:s}Z; start it, or "
                    + (
                        voters.Any(voter => voter.Name == node.Name)
                            ? "replace it as a voter"
                            : $"run 'diststore forget {node.Name}'"
                    )
                ),
            .. voters
                .Where(voter => !voter.Answers && !absent.Contains(voter.Name))
                .Select(static voter => $"{voter}: this voter does not answer"),
        ];
        return new ClusterStatus(masters, nodes, Name, observer.Now, warnings, voters, down);
    }

    /// <summary>Pings a node, but calls this one directly. Otherwise a busy process would seem unreachable.</summary>
    public async Task<PingReply?> PingAsync(string member) =>
        member == Name
            ? await HandlePingAsync(write: false)
            : await context.CallAsync(
                member,
                static peer => peer.PingAsync(write: false),
                context.Settings.ReplyTimeout
            );

    /// <summary>Answers a ping. With <paramref name="write"/>, writes to the store first.</summary>
    public async Task<PingReply> HandlePingAsync(bool write)
    {
        IStore store = context.Store;
        if (write && roleManager.Views.Newest is { } newest)
        {
            await store.AdoptAsync(newest, roleManager.Role == NodeRole.Primary);
        }

        StoreState state = store.State;
        IReadOnlyList<QuarantinedStore> kept = context.Quarantine.All;
        string[] warnings =
        [
            .. context.Settings.Warnings(),
            .. kept.Select(static store => store.Warning),
            .. roleManager.Scrubber.Warnings,
        ];
        if (!context.Settings.IsEligible && roleManager.Role != NodeRole.Copies)
        {
            warnings =
            [
                .. warnings,
                $"this node is a master despite Masters:Eligible=false, because it had the newest data; "
                    + $"run 'diststore step-down {Name}' until it has no role",
            ];
        }

        if (context.Relay is { } relay)
        {
            warnings =
            [
                .. warnings,
                $"this node does not reach the primary {relay.Primary}, "
                    + $"and calls it through {relay.Name}; check the network",
            ];
        }

        return new PingReply(
            context.Self,
            state.View,
            state.HighestEpoch,
            state.Last,
            state.Applied,
            (ReportsStoredKeys() ? state.Entries : copies.Count) + state.LocalEntries,
            state.Applied.Sequence > 0,
            state.Candidate,
            roleManager.Role,
            roles.IsStopping,
            roleManager.Learner?.Report,
            state.History,
            state.SyncPosition,
            state.CompactedThrough,
            roleManager.Primary?.Problems,
            context.Settings.Url,
            context.Settings.Version,
            roles.HasSteppedDown,
            IsStarting: !HasStarted,
            ClusterIdentity: state.ClusterIdentity,
            Warnings: warnings.Length > 0 ? warnings : null,
            RequiresToken: context.Settings.RequiresToken,
            Voters: context.Settings.Voters() is { Voters.Length: > 0 } voters ? voters : null,
            Kept: kept.Count > 0 ? [.. kept] : null,
            Committed: FindCommitted(state),
            VerifiedThrough: roleManager.Scrubber.VerifiedThrough,
            IsEligible: context.Settings.IsEligible,
            Clock: context.Time.GetUtcNow(),
            FreeBytes: context.Store.RecentFreeBytes,
            LiveBytes: state.LiveBytes,
            Reached: observer.Reached
        );
    }

    // The masters have applied what this node has applied, and all changes that its copies include.
    private LogPosition FindCommitted(StoreState state)
    {
        Guid? history = state.View?.History;
        LogPosition applied = state.History == history ? state.Applied : LogPosition.Zero;
        return
            copies.CurrentState is { CompleteThrough: { } through } known
            && known.History == history
            && through > applied
            ? through
            : applied;
    }

    // When an operator may have to force an election, the counts of former masters show which one to choose.
    private bool ReportsStoredKeys() =>
        roleManager.ReadSource.IsFromStore
        || roleManager.Role == NodeRole.Learner
        || (observer.Now.MayNeedForce && context.Store.State.Entries > 0);
}
