using Diststore.Core.Model.Protocol;
using Orleans.GrainDirectory;
using Orleans.Placement;
using Orleans.Runtime.Placement;

namespace Diststore.Grains;

/// <summary>Places a grain in the silo of the node that the grain's key names.</summary>
[AttributeUsage(AttributeTargets.Class)]
internal sealed class NodePlacementAttribute() : PlacementAttribute(new NodePlacement());

/// <summary>
/// Placement by node name. The grain's key and the membership determine the silo, so no grain directory is needed. With
/// a directory, a grain would depend on the silo that holds its directory entry.
/// </summary>
[GenerateSerializer, Immutable, Alias("diststore.nodeplacement")]
internal sealed class NodePlacement : PlacementStrategy
{
    public override bool IsUsingGrainDirectory => false;
}

/// <summary>
/// Finds a grain's silo by the node name in the grain's key. An unknown name fails at once with
/// <see cref="NodeNotFoundException"/>, whereas Orleans would retry after one of its own exceptions.
/// <see cref="MembersGrain"/> names no node, and runs in the silo that has received the call.
/// </summary>
internal sealed class NodePlacementDirector(ClusterMembers members) : IPlacementDirector
{
    public Task<SiloAddress> OnAddActivation(
        PlacementStrategy strategy,
        PlacementTarget target,
        IPlacementContext context
    )
    {
        if (target.GrainIdentity.Type == MembersGrain.Type)
        {
            return Task.FromResult(context.LocalSilo);
        }

        string key = target.GrainIdentity.Key.ToString()!;
        string name = target.GrainIdentity.Type == RelayGrain.Type ? RelayGrain.RelayOf(key) : key;
        return members.Current.FindSilo(name) is { } silo
            ? Task.FromResult(silo)
            : Task.FromException<SiloAddress>(new NodeNotFoundException($"There is no live node '{name}'."));
    }
}

/// <summary>
/// A grain directory that stores nothing. Orleans queries a directory even for grains whose placement needs none, and
/// the default directory may call a silo that has just failed.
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
