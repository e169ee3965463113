using Diststore.Contracts;

namespace Diststore.Gateway;

/// <summary>The grains of one node that a gateway may call.</summary>
internal sealed record NodeGrains(INodeGrain Data, IAdminGrain Admin);
