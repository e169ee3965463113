using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using Diststore.Cluster.Nodes;
using Diststore.Core.Model;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;
using Diststore.Tests.Common;

namespace Diststore.Simulation.Harness;

/// <summary>Connects one host to the others through the simulated network.</summary>
internal sealed class SimTransport(SimNetwork network, SimHost self, IReadOnlyList<string> registries) : ITransport
{
    public IReadOnlyList<string> Members => network.Membership.KnownTo(self.Name).Names;

    public IRegistry Registry => new SimRegistryProxy(network, self, self.Pump.Pick(registries));

    public PeerCalls Node(string node) =>
        Members.Contains(node)
            ? new SimPeer(network, self, node).Calls
            : throw new NodeNotFoundException($"no live node is named {node}");

    public PeerCalls NodeThrough(string relay, string node) =>
        Members.Contains(relay)
            ? new SimPeer(network, self, node, relay).Calls
            : throw new NodeNotFoundException($"no live node is named {relay}");

    public Task<TReply> CallInChunksAsync<TReply>(PeerCalls node, object request) =>
        ((SimPeer.Proxy)node.Peer).Peer.CallInChunksAsync<TReply>(request);

    public void Multicast(ReadOnlySpan<byte> datagram)
    {
        if (network.DropsMulticast || network.DropsMulticastFrom == self.Name)
        {
            return;
        }

        byte[] bytes = datagram.ToArray();
        foreach (string member in Members.Where(member => member != self.Name))
        {
            network.Send(self.Name, member, bytes);
        }
    }

    public void Send(string node, ReadOnlySpan<byte> datagram) => network.Send(self.Name, node, datagram.ToArray());
}

internal sealed class SimRegistryProxy(SimNetwork network, SimHost self, string registry) : IRegistry
{
    public Task<MasterView?> ReadAsync() => CallAsync(r => r.ReadAsync());

    public Task<StorageReport> CheckStorageAsync() => CallAsync(r => r.CheckStorageAsync());

    public Task<MasterView?> ElectAsync(string? writer) => CallAsync(r => r.ElectAsync(writer));

    public Task<MasterView?> RemoveFromInSyncAsync(long epoch, MasterId primary) =>
        CallAsync(r => r.RemoveFromInSyncAsync(epoch, primary));

    public Task<MasterView?> DropWitnessAsync(long epoch, string reason) =>
        CallAsync(r => r.DropWitnessAsync(epoch, reason));

    public Task<MasterView?> AddToInSyncAsync(long epoch, MasterId primary, MasterId learner, long sequence) =>
        CallAsync(r => r.AddToInSyncAsync(epoch, primary, learner, sequence));

    public Task<MasterView?> HandOverAsync(long epoch, MasterId primary, long sequence) =>
        CallAsync(r => r.HandOverAsync(epoch, primary, sequence));

    public Task<MasterView?> LeaveAsync(long epoch, MasterId master, bool stops) =>
        CallAsync(r => r.LeaveAsync(epoch, master, stops));

    public Task<ReportReply> ReportAsync(long epoch, string? reporter)
    {
        network.Reporters.Add(self.Name);
        return CallAsync(r => r.ReportAsync(epoch, reporter));
    }

    public Task<RoleResult> StartMaintenanceAsync(string node, TimeSpan time) =>
        CallAsync(r => r.StartMaintenanceAsync(node, time));

    public Task<RoleResult> ForceElectionAsync(string node, bool acceptsDataLoss) =>
        CallAsync(r => r.ForceElectionAsync(node, acceptsDataLoss));

    private Task<T> CallAsync<T>(Func<IRegistry, Task<T>> call) => network.CallAsync(self, registry, call);
}

/// <summary>Another node, as one host reaches it.</summary>
internal sealed class SimPeer(SimNetwork network, SimHost self, string node, string? relay = null)
{
    internal interface IAllCalls : IPeer, IPrimary, IReplica, ISyncSource, INodeAdmin, INodeEntries;

    public PeerCalls Calls
    {
        get
        {
            IAllCalls calls = DispatchProxy.Create<IAllCalls, Proxy>();
            ((Proxy)(object)calls).Peer = this;
            return PeerCalls.Of(calls);
        }
    }

    /// <summary>Starts a call and polls for its reply. A lost message or a restart of the node ends the call.</summary>
    public async Task<TReply> CallInChunksAsync<TReply>(object request)
    {
        var clock = new SimClock(self.Pump, self.Scheduler, 1, TimeSpan.Zero);
        TimeSpan timeout = CallTimeouts.LimitTime;
        (Node callee, Task<object> reply) = await CallAsync(p => Task.FromResult((p, p.Calls.CallAsync(request))))
            .WaitAsync(timeout, clock);
        try
        {
            while (
                !await CallAsync(p =>
                        Task.FromResult(p == callee ? reply.IsCompleted : throw new KeyNotFoundException())
                    )
                    .WaitAsync(timeout, clock)
            )
            {
                await Task.Delay(TimeSpan.FromMilliseconds(100), clock);
            }
        }
        catch (NodeNotFoundException exception)
        {
            throw new IOException("the node has left after it had the whole request", exception);
        }

        return (TReply)await reply;
    }

    private static Task Invoke(Node callee, MethodInfo method, object?[]? arguments)
    {
        PeerCalls calls = callee.Calls;
        object[] parts = [calls.Peer, calls.Primary, calls.Replica, calls.SyncSource, calls.Admin, calls.Entries];
        object part = Array.Find(parts, method.DeclaringType!.IsInstanceOfType)!;
        return (Task)method.Invoke(part, BindingFlags.DoNotWrapExceptions, binder: null, arguments, culture: null)!;
    }

    private Task<T> SendAsync<T>(MethodInfo method, object?[]? arguments)
    {
        if (arguments is [ReplicateRequest { Batch: { } batch } request])
        {
            arguments = [request with { Batch = batch.WithPatchesOnly() }];
            network.SentPatches += batch.Entries.Count(static entry => entry.Patch is not null);
        }

        return CallAsync(callee => (Task<T>)Invoke(callee, method, arguments));
    }

    private Task<bool> SendWithoutResultAsync(MethodInfo method, object?[]? arguments) =>
        CallAsync(async callee =>
        {
            await Invoke(callee, method, arguments);
            return true;
        });

    private Task<T> CallAsync<T>(Func<Node, Task<T>> call) =>
        relay is null
            ? network.CallAsync(self, node, call)
            : network.CallAsync(self, relay, (Node _) => PassOnAsync(network.HostAt(relay), call));

    // Runs in the process of the relay.
    private async Task<T> PassOnAsync<T>(SimHost host, Func<Node, Task<T>> call)
    {
        if (!network.Membership.KnownTo(host.Name).Names.Contains(node))
        {
            throw new NodeNotFoundException($"no live node is named {node}");
        }

        T reply = await network.CallAsync(host, node, call);
        network.RelayedWrites += reply is WriteReply ? 1 : 0;
        return reply;
    }

    /// <summary>Sends each call of the interfaces through the network.</summary>
    [SuppressMessage("Performance", "CA1852", Justification = "DispatchProxy makes a subtype")]
    internal class Proxy : DispatchProxy
    {
        private static readonly MethodInfo Send = typeof(SimPeer).GetMethod(
            nameof(SendAsync),
            BindingFlags.Instance | BindingFlags.NonPublic
        )!;

        public SimPeer Peer { get; set; } = null!;

        protected override object? Invoke(MethodInfo? targetMethod, object?[]? args) =>
            targetMethod!.ReturnType.GenericTypeArguments is [var result]
                ? Send.MakeGenericMethod(result).Invoke(Peer, [targetMethod, args])
                : Peer.SendWithoutResultAsync(targetMethod, args);
    }
}
