using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Views;

namespace Diststore.Client.Tests.Cli;

/// <summary>States of a cluster for <c>FakeStore.Status</c>.</summary>
internal static class FakeCluster
{
    public static readonly DateTimeOffset Since = new(2026, 1, 2, 3, 4, 5, TimeSpan.Zero);

    /// <summary>Two masters in sync and a cache node.</summary>
    public static ClusterStatus Healthy() =>
        Of(
            "a",
            "b",
            isInSync: true,
            missing: [],
            Live("a", NodeRole.Primary, 2, 2),
            Live("b", NodeRole.Secondary, 2, 2),
            Live("c", NodeRole.Cache, 0, 2)
        );

    public static ClusterStatus Of(
        string primary,
        string? other,
        bool isInSync,
        string[] missing,
        params NodeStatus[] nodes
    )
    {
        var view = new MasterView(4, Guid.Empty, Master(primary), other is null ? null : Master(other), isInSync);
        var masters = new MastersStatus(view, [.. missing.Select(static name => new MissingMaster(name, Since))]);
        return new ClusterStatus(masters, nodes, primary, Seen(view, missing));
    }

    /// <summary>The healthy cluster with another observation.</summary>
    public static ClusterStatus With(this ClusterStatus status, Func<ClusterObservation, ClusterObservation> seen) =>
        status with
        {
            Availability = Availability.Of(seen(Observed(status.Masters!.View, []))),
        };

    /// <summary>The cluster after an operator has announced a maintenance of each missing master.</summary>
    public static ClusterStatus WithMaintenance(this ClusterStatus status) =>
        status with
        {
            Masters = status.Masters! with
            {
                Missing = [.. status.Masters.Missing.Select(static missing => missing with { IsInMaintenance = true })],
            },
        };

    /// <summary>The cluster with a witness in its view.</summary>
    public static ClusterStatus WithWitness(
        this ClusterStatus status,
        string node,
        string former,
        bool isRecovering = false
    )
    {
        MastersStatus masters = status.Masters!;
        MasterView view = masters.View with
        {
            Witness = new Witness(Master(node), Master(former), LogId: 3, isRecovering),
        };
        string[] missing = [.. masters.Missing.Select(static master => master.Name)];
        return status with { Masters = masters with { View = view }, Availability = Seen(view, missing) };
    }

    public static NodeStatus Live(string name, NodeRole role, long keys, long sequence) =>
        new(
            name,
            role,
            true,
            keys,
            new LogPosition(4, sequence),
            new LogPosition(4, sequence),
            4,
            $"http://{name}",
            "0.3.0"
        );

    /// <summary>A new cluster without masters.</summary>
    public static NodeStatus New(string name) =>
        new(name, NodeRole.Cache, true, 0, default, default, 0, $"http://{name}", "0.3.0");

    public static NodeStatus Silent(string name) => new(name, NodeRole.Cache, false, 0, default, default, 0);

    private static Availability Seen(MasterView view, string[] missing) => Availability.Of(Observed(view, missing));

    private static ClusterObservation Observed(MasterView view, string[] missing) =>
        new()
        {
            View = view,
            InSync = [.. view.InSyncSet.Where(master => !missing.Contains(master.Name))],
            HasLiveMasterStore = true,
            Primary = PrimaryProblems.None,
        };

    private static MasterId Master(string name) => new(name, Guid.Empty, Guid.Empty);
}
