using Diststore.Core.Model.Protocol;
using Orleans.GrainDirectory;
using Orleans.Placement;
using Orleans.Runtime.Placement;

namespace Diststore.Grains;

/// <summary>Places a grain in the silo that has the name in its key.</summary>
[AttributeUsage(AttributeTargets.Class)]
internal sealed class NodePlacementAttribute() : PlacementAttribute(new NodePlacement());

/// <summary>
/// Placement by name. The key and the membership determine the silo, so no grain directory is needed. With a directory,
/// a grain would depend on the silo that holds its directory entry.
/// </summary>
[GenerateSerializer, Immutable, Alias("diststore.nodeplacement")]
internal sealed class NodePlacement : PlacementStrategy
{
    public override bool IsUsingGrainDirectory => false;
}

/// <summary>
/// Finds the silo by name. Throws <see cref="NodeNotFoundException"/> for an unknown name. Orleans would retry its own
/// exceptions for a while, but this one reaches the caller at once.
/// </summary>
internal sealed class NodePlacementDirector(ClusterMembers members) : IPlacementDirector
{
    public Task<SiloAddress> OnAddActivation(
        PlacementStrategy strategy,
        PlacementTarget target,
        IPlacementContext context
    )
    {
        string key = target.GrainIdentity.Key.ToString()!;
        string name = target.GrainIdentity.Type == RelayGrain.Type ? RelayGrain.RelayOf(key) : key;
        return members.Current.FindSilo(name) is { } silo
            ? Task.FromResult(silo)
            : Task.FromException<SiloAddress>(new NodeNotFoundException($"There is no live node '{name}'."));
    }
}

/// <summary>
/// An empty directory. Orleans queries a directory even for grains that do not use one, and the default directory may
/// call a silo that has just failed.
/// </summary>
internal sealed class NoDirectory : IGrainDirectory
{
    public const string Name = "diststore.none";

    public Task<GrainAddress?> Register(GrainAddress address) => Task.FromResult<GrainAddress?>(address);

    public Task<GrainAddress?> Register(GrainAddress address, GrainAddress? previousAddress) => Register(address);

    public Task Unregister(GrainAddress address) => Task.CompletedTask;

    public Task<GrainAddress?> Lookup(GrainId grainId) => Task.FromResult<GrainAddress?>(null);

    public Task UnregisterSilos(List<SiloAddress> siloAddresses) => Task.CompletedTask;
}
