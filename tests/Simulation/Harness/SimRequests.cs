using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;

namespace Diststore.Simulation.Harness;

/// <summary>Sends a client's request to a host that is a node or the gateway.</summary>
internal static class SimRequests
{
    public static Task<ReadResult> GetAsync(this SimHost host, string key, ReadOptions options = default) =>
        host is SimGateway gateway
            ? gateway.GetAsync(key, options)
            : ((SimNode)host).Node!.GetAsync(key, options).AsTask();

    public static Task<WriteResult> WriteAsync(this SimHost host, Write write) =>
        host is SimGateway gateway
            ? gateway.WriteAsync(write, hasKey: false)
            : ((SimNode)host).Node!.WriteAsync(write).AsTask();
}
