using Diststore.Core.Model.Entries;

namespace Diststore.Core.Model.Views;

/// <summary>
/// Identifies one incarnation of a master. A master that restarts is a different master, because it may have lost
/// writes that were not on its disk yet.
/// </summary>
/// <param name="Name">The node's name.</param>
/// <param name="StoreId">A random id that was created with the store.</param>
/// <param name="IncarnationId">A random id of this start of the node.</param>
[GenerateSerializer, Immutable, Alias("diststore.master")]
public sealed record MasterId(
    [property: Id(0)] string Name,
    [property: Id(1)] Guid StoreId,
    [property: Id(2)] Guid IncarnationId
)
{
    /// <inheritdoc/>
    public override string ToString() => $"{Name}/{StoreId.ToString()[..4]}/{IncarnationId.ToString()[..4]}";
}

/// <summary>
/// The masters of one epoch; like a configuration in PacificA. Only the registry creates views. The in-sync set is the
/// primary and, if <paramref name="OtherInSync"/>, the other master.
/// </summary>
/// <param name="Epoch">The number of the view. Each new view has a higher one.</param>
/// <param name="Timeline">The random id of the timeline, as in PostgreSQL. A forced election starts a new one.</param>
/// <param name="Primary">The master that orders all writes.</param>
/// <param name="Other">The secondary or the learner; <see langword="null"/> if no node is eligible.</param>
/// <param name="OtherInSync">True if <paramref name="Other"/> is in the in-sync set.</param>
/// <param name="IsForced">
/// True if an operator forced this timeline. Stores of other timelines are then discarded, and do not count as a split
/// brain.
/// </param>
/// <param name="IsSplitBrain">
/// True if the registry has found a store that is of another timeline and may hold acknowledged writes. Until an
/// operator decides, no node joins and no write is acknowledged.
/// </param>
/// <param name="RestartGrace">The restart grace of a stopped master, if any.</param>
/// <param name="Maintenance">The masters for which an operator announced a short stop.</param>
/// <param name="ClusterIdentity">The <see cref="Views.ClusterIdentity"/>.</param>
/// <param name="Witness">The witness, if any. Only a view without a secondary has one.</param>
/// <param name="NeedsTwoDisks">
/// True if writes wait while there is no second disk, unless <c>Masters:AllowOneDisk</c> is set. It is false with fewer
/// than three voters. A timeline that begins with data on one disk gets it with its first secondary.
/// </param>
[GenerateSerializer, Immutable, Alias("diststore.view")]
public sealed record MasterView(
    [property: Id(0)] long Epoch,
    [property: Id(1)] Guid Timeline,
    [property: Id(2)] MasterId Primary,
    [property: Id(3)] MasterId? Other,
    [property: Id(4)] bool OtherInSync,
    [property: Id(5)] bool IsForced = false,
    [property: Id(6)] bool IsSplitBrain = false,
    [property: Id(7)] RestartGrace? RestartGrace = null,
    [property: Id(8)] Maintenance? Maintenance = null,
    [property: Id(9)] Guid ClusterIdentity = default,
    [property: Id(10)] Witness? Witness = null,
    [property: Id(11)] bool NeedsTwoDisks = false
)
{
    /// <inheritdoc cref="Witness.IsRecovering"/>
    internal bool IsRecovering => Witness is { IsRecovering: true };

    /// <summary>
    /// The secondary or the witness: the node whose disk has each acknowledged write besides the primary's. It is null
    /// if writes are on one disk, and during a recovery.
    /// </summary>
    internal MasterId? Partner
    {
        get
        {
            if (OtherInSync)
            {
                return Other;
            }

            return IsRecovering ? null : Witness?.Node;
        }
    }

    /// <summary>The number of disks that have each write before it is acknowledged.</summary>
    internal int WriteDisks => Partner is null ? 1 : 2;

    /// <summary>The masters that hold every acknowledged write, the primary first.</summary>
    public IEnumerable<MasterId> InSyncSet
    {
        get
        {
            yield return Primary;
            if (OtherInSync && Other is not null)
            {
                yield return Other;
            }
        }
    }

    /// <summary>Returns whether two masters are in sync, and that incarnation is one of them.</summary>
    internal bool IsOneOfTwoMasters(MasterId node) => OtherInSync && (Primary == node || Other == node);

    /// <summary>
    /// Returns whether that node is the primary or its <see cref="Partner"/>, and the other one exists.
    /// </summary>
    internal bool IsOneOfTwoDisks(MasterId node) =>
        Partner is { } partner && (Primary == node || partner == node || IsWitness(node));

    /// <summary>Returns whether the store of that node is the witness's.</summary>
    public bool IsWitness(MasterId node) => Witness?.Node.StoreId == node.StoreId;

    /// <summary>
    /// Returns the role of the node with this name, even if the node has restarted since the view was made.
    /// </summary>
    public NodeRole RoleOf(string node)
    {
        if (node == Primary.Name)
        {
            return NodeRole.Primary;
        }

        return node == Other?.Name ? RoleOf(Other) : NodeRole.Cache;
    }

    /// <summary>Returns the role of that master in this view.</summary>
    public NodeRole RoleOf(MasterId id)
    {
        if (id == Primary && !IsRecovering)
        {
            return NodeRole.Primary;
        }

        if (id == Other)
        {
            return OtherInSync ? NodeRole.Secondary : NodeRole.Learner;
        }

        return NodeRole.Cache;
    }

    /// <summary>
    /// Returns whether <paramref name="master"/>, whose store remembers this view, may hold acknowledged writes that
    /// the timeline of <paramref name="otherView"/> lacks. There is no conflict if <paramref name="otherView"/> is of
    /// another cluster, or if an operator has forced the timeline of <paramref name="otherView"/> and so accepted the
    /// loss.
    /// </summary>
    public bool ConflictsWith(MasterView otherView, MasterId master)
    {
        return Timeline != otherView.Timeline
            && !otherView.IsForced
            && ClusterIdentity == otherView.ClusterIdentity
            && InSyncSet.Any(member => member.StoreId == master.StoreId);
    }

    /// <inheritdoc/>
    public override string ToString()
    {
        string text = $"view {Epoch}: {Primary}";
        if (Other is not null)
        {
            text += OtherInSync ? $" + {Other}" : $", learner {Other}";
        }

        if (Witness is not null)
        {
            text += $", {(IsRecovering ? "recovering from the " : "")}witness {Witness.Node}";
        }

        if (IsSplitBrain)
        {
            text += ", split brain";
        }

        if (RestartGrace is not null)
        {
            text += $", restart grace for {RestartGrace.Name}";
        }

        return text;
    }
}

/// <summary>
/// Reserves the role of a stopped master. The registry chooses no learner until that master is back or the restart
/// grace ends.
/// </summary>
/// <param name="Name">The master's name, for messages.</param>
/// <param name="StoreId">The master's store.</param>
/// <param name="AppliedThrough">The position up to which the master had applied the log.</param>
/// <param name="Duration">The longest wait, on the registry's clock.</param>
[GenerateSerializer, Immutable, Alias("diststore.restartgrace")]
public sealed record RestartGrace(
    [property: Id(0)] string Name,
    [property: Id(1)] Guid StoreId,
    [property: Id(2)] LogPosition AppliedThrough,
    [property: Id(3)] TimeSpan Duration
);

/// <summary>
/// A maintenance that an operator announced: the master will soon be back. Both masters can be in maintenance at once,
/// so these records form a linked list through <paramref name="Next"/>.
/// </summary>
/// <param name="StoreId">The master's store.</param>
/// <param name="Duration">The length of the maintenance, on the registry's clock.</param>
/// <param name="Next">The maintenance of the other master, if any.</param>
[GenerateSerializer, Immutable, Alias("diststore.maintenance")]
public sealed record Maintenance(
    [property: Id(0)] Guid StoreId,
    [property: Id(1)] TimeSpan Duration,
    [property: Id(2)] Maintenance? Next = null
)
{
    /// <summary>The longest time for which an operator can announce that a master may be away.</summary>
    public static TimeSpan MaxDuration { get; } = TimeSpan.FromDays(1);

    /// <summary>Returns the items of a list. <see langword="null"/> stands for the empty list.</summary>
    public static IEnumerable<Maintenance> All(Maintenance? list)
    {
        for (Maintenance? item = list; item is not null; item = item.Next)
        {
            yield return item;
        }
    }

    /// <summary>Returns the list with only the items that match.</summary>
    public static Maintenance? Where(Maintenance? list, Func<Maintenance, bool> matches)
    {
        Maintenance? filtered = null;
        foreach (Maintenance item in All(list).Where(matches).Reverse())
        {
            filtered = item with { Next = filtered };
        }

        return filtered;
    }
}
