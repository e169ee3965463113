using Diststore.Core.Model.Protocol;

namespace Diststore.Grains.Tests;

public sealed class NodeGrainTests
{
    // Otherwise a node that is not the primary would pass such a call on, and a restarted primary would call itself.
    [Theory]
    [InlineData(typeof(IPrimary))]
    [InlineData(typeof(IReplica))]
    [InlineData(typeof(ISyncSource))]
    [InlineData(typeof(IPeer))]
    public void No_method_for_gateways_answers_a_call_between_nodes(Type calls) =>
        Assert.All(typeof(NodeGrain).GetInterfaceMap(calls).TargetMethods, static method =>
            Assert.Equal(typeof(PeerCallsGrain), method.DeclaringType)
        );
}
