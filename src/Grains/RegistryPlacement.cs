using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes;
using Diststore.Core.Model.Views;
using Orleans.Placement;
using Orleans.Runtime.Placement;

namespace Diststore.Grains;

/// <summary>Places the registry away from the primary if possible, so that one failure does not stop both.</summary>
[AttributeUsage(AttributeTargets.Class)]
internal sealed class RegistryPlacementAttribute() : PlacementAttribute(new RegistryPlacement());

[GenerateSerializer, Immutable, Alias("diststore.registryplacement")]
internal sealed class RegistryPlacement : PlacementStrategy;

/// <summary>
/// Chooses the registry's silo. When the registry moves, <see cref="MasterRegistryGrain"/> passes the chosen silo as a
/// placement hint. A new registry starts on the other master (the secondary or learner), because any other node may be
/// cut off from the primary. If there is no other master, the registry starts on a random node, if possible neither on
/// the primary nor on a cache-only node.
/// </summary>
internal sealed class RegistryPlacementDirector(Node node, ClusterMembers members, HostServices services)
    : IPlacementDirector
{
    public Task<SiloAddress> OnAddActivation(
        PlacementStrategy strategy,
        PlacementTarget target,
        IPlacementContext context
    )
    {
        MemberSet current = members.Current;
        SiloAddress[] silos = context.GetCompatibleSilos(target);
        if (IPlacementDirector.GetPlacementHint(target.RequestContextData, silos) is { } chosen)
        {
            return Task.FromResult(chosen);
        }

        MasterView? view = node.KnownView;
        SiloAddress? otherMaster = view?.Other is null ? null : current.FindSilo(view.Other.Name);
        if (otherMaster is not null && silos.Contains(otherMaster))
        {
            return Task.FromResult(otherMaster);
        }

        IEnumerable<string> names = current.Names.Where(name =>
            name != view?.Primary.Name && !services.IsCacheOnly(name)
        );
        SiloAddress[] others = [.. silos.Intersect(names.Select(current.FindSilo).OfType<SiloAddress>())];
        SiloAddress[] candidates = others.Length > 0 ? others : silos;
        return Task.FromResult(candidates[Random.Shared.Next(candidates.Length)]);
    }
}
