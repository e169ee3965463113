using Diststore.Core.Model.Protocol;

namespace Diststore.Contracts;

/// <summary>The registry grain. It is a singleton, whose grain key is always 0.</summary>
[Alias("diststore.IMasterRegistryGrain")]
public interface IMasterRegistryGrain : IGrainWithIntegerKey, IRegistry;
