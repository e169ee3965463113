using Diststore.Cluster.Nodes;
using Diststore.Cluster.Registry;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Tests.Common;

/// <summary>A cluster of one node. The registry runs in this process and keeps its view in memory.</summary>
public class SingleNodeTransport : ITransport, IViewStorage
{
    private StoredView _stored = new(null, null);

    public SingleNodeTransport(string name, TimeProvider time, Random random)
    {
        Members = [name];
        Registry = new MasterRegistry(this, this, time, random, NullLogger<MasterRegistry>.Instance);
    }

    /// <summary>The node. <see cref="NodeBuilder"/> sets it.</summary>
    public Node? Node { get; set; }

    public IReadOnlyList<string> Members { get; }

    public IRegistry Registry { get; }

    PeerCalls ITransport.Node(string node) => Node!.Calls;

    public Task<TReply> CallInChunksAsync<TReply>(PeerCalls node, object request) => throw new NotSupportedException();

    public PeerCalls NodeThrough(string relay, string node) =>
        throw new NodeNotFoundException("There is only one node.");

    public void Multicast(ReadOnlySpan<byte> datagram) { }

    public virtual void Send(string node, ReadOnlySpan<byte> datagram) { }

    public Task<StoredView> ReadAsync() => Task.FromResult(_stored);

    public Task<bool> TryReplaceAsync(StoredView read, MasterView next, CommittedLog? committed) =>
        Task.FromResult(
            ReferenceEquals(Interlocked.CompareExchange(ref _stored, new StoredView(next, null, committed), read), read)
        );
}
