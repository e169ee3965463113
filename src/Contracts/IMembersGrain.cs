using Diststore.Core.Model.Configuration;
using Diststore.Core.Model.Protocol;

namespace Diststore.Contracts;

/// <summary>The silo to which a gateway is connected. The grain key is always 0.</summary>
[Alias("diststore.IMembersGrain")]
public interface IMembersGrain : IGrainWithIntegerKey
{
    /// <summary>
    /// Returns the cluster's nodes and the state of this node. Replies as soon as the node knows an epoch above
    /// <paramref name="knownEpoch"/>, or else after <see cref="MemberList.PollWait"/>. Leaves out the nodes if the
    /// membership has the version <paramref name="knownVersion"/>. Adds the configuration if it is newer than
    /// <paramref name="configuration"/>.
    /// </summary>
    [Alias("Poll")]
    Task<MemberList> PollAsync(
        long knownEpoch,
        long? knownVersion = null,
        ConfigurationVersion configuration = default
    );
}
