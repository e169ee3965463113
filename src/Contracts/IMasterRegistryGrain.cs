using Diststore.Core.Model.Protocol;

namespace Diststore.Contracts;

/// <summary>The registry, a singleton, for nodes. The key is always 0.</summary>
[Alias("diststore.IMasterRegistryGrain")]
public interface IMasterRegistryGrain : IGrainWithIntegerKey, IRegistry;

/// <summary>The same grain, for gateways.</summary>
[Alias("diststore.IMembersGrain")]
public interface IMembersGrain : IGrainWithIntegerKey
{
    /// <summary>Returns the members. A gateway without a known node calls this first.</summary>
    [Alias("GetMembers")]
    Task<MemberList> GetMembersAsync();
}
