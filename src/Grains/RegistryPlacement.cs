using Diststore.Core.Model.Views;
using Diststore.Core.Nodes;
using Orleans.Placement;
using Orleans.Runtime.Placement;

namespace Diststore.Grains;

/// <summary>Places the registry away from the primary if possible, so that one failure does not take both.</summary>
[AttributeUsage(AttributeTargets.Class)]
internal sealed class RegistryPlacementAttribute() : PlacementAttribute(new RegistryPlacement());

/// <summary>Placement by <see cref="RegistryPlacementDirector"/>.</summary>
[GenerateSerializer, Immutable, Alias("diststore.registryplacement")]
internal sealed class RegistryPlacement : PlacementStrategy;

/// <summary>
/// Picks the silo that a moving registry has chosen. A new registry starts on the other master, because any other node
/// may be cut off from the primary. Without one, it starts on a random node, if possible not on the primary.
/// </summary>
internal sealed class RegistryPlacementDirector(Node node, ClusterMembers members) : IPlacementDirector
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
        if (view?.Other is { } master && current.FindSilo(master.Name) is { } other && silos.Contains(other))
        {
            return Task.FromResult(other);
        }

        SiloAddress? primary = view is null ? null : current.FindSilo(view.Primary.Name);
        SiloAddress[] others = [.. silos.Where(silo => !silo.Equals(primary))];
        SiloAddress[] choice = others.Length > 0 ? others : silos;
        return Task.FromResult(choice[Random.Shared.Next(choice.Length)]);
    }
}
