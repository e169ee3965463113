using Diststore.Core.Model.Protocol;

namespace Diststore.Contracts;

/// <summary>The registry grain, as nodes call it. It is a singleton, whose grain key is always 0.</summary>
[Alias("diststore.IMasterRegistryGrain")]
public interface IMasterRegistryGrain : IGrainWithIntegerKey, IRegistry;

/// <summary>The registry grain, as gateways call it.</summary>
[Alias("diststore.IMembersGrain")]
public interface IMembersGrain : IGrainWithIntegerKey
{
    /// <summary>Returns the cluster's nodes. A gateway that knows no node yet calls this first.</summary>
    [Alias("GetMembers")]
    Task<MemberList> GetMembersAsync();
}
