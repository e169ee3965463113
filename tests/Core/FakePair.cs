using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using Diststore.Cluster.Nodes;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;

namespace Diststore.Core.Tests;

/// <summary>The node under test and a primary "p" with scripted answers. The registry has the given view.</summary>
internal sealed class FakePair : ITransport
{
    private interface IAllCalls : IPeer, IPrimary, IReplica, ISyncSource, INodeAdmin, INodeEntries;

    public FakePair()
    {
        Registry = DispatchProxy.Create<IRegistry, RegistryProxy>();
        ((RegistryProxy)(object)Registry).Pair = this;
    }

    public MasterView? View { get; set; }

    public MasterId Primary { get; } = new("p", Guid.NewGuid(), Guid.NewGuid());

    /// <summary>Real nodes, which answer instead of the script.</summary>
    public List<Node> Nodes { get; } = [];

    public List<SyncStartRequest> Starts { get; } = [];

    public List<FetchRequest> Fetches { get; } = [];

    public Func<SyncStartRequest, Reply<SyncKind>>? OnStart { get; set; }

    public Func<SyncChangesRequest, Reply<ChangePage>>? OnChanges { get; set; }

    public Func<InvalidationRequest, Reply<InvalidationReply>>? OnFollow { get; set; }

    public Func<FetchRequest, FetchReply>? OnFetch { get; set; }

    public Func<bool, PingReply>? OnPing { get; set; }

    public Func<MultiGetRequest, Reply<Entry?[]>>? OnSnapshot { get; set; }

    /// <summary>Snapshots are answered after this task.</summary>
    public Task SnapshotGate { get; set; } = Task.CompletedTask;

    public Func<ForwardedWrite, WriteReply>? OnWrite { get; set; }

    public Func<ConfirmRequest, Task<MasterReply>>? OnConfirm { get; set; }

    /// <summary>The number of keys of each fetch call.</summary>
    public List<int> FetchCalls { get; } = [];

    public IReadOnlyList<string> Members { get; } = [OneNode.Name, "p"];

    public IRegistry Registry { get; }

    public Task<TReply> CallInChunksAsync<TReply>(PeerCalls node, object request) => throw new NotSupportedException();

    public PeerCalls NodeThrough(string relay, string node) => throw new NotSupportedException();

    public PeerCalls Node(string node)
    {
        if (Nodes.Find(real => real.Name == node) is { } found)
        {
            return found.Calls;
        }

        IAllCalls calls = DispatchProxy.Create<IAllCalls, PrimaryProxy>();
        ((PrimaryProxy)(object)calls).Pair = this;
        return PeerCalls.Of(calls);
    }

    public void Multicast(ReadOnlySpan<byte> datagram) { }

    public void Send(string node, ReadOnlySpan<byte> datagram) { }

    private static Task<T> Answer<TRequest, T>(object?[]? args, Func<TRequest, T>? answer, List<TRequest>? asked = null)
    {
        asked?.Add((TRequest)args![0]!);
        return answer is null
            ? Task.FromException<T>(new TimeoutException())
            : Task.FromResult(answer((TRequest)args![0]!));
    }

    // The runtime derives from these.
    [SuppressMessage("Performance", "CA1852", Justification = "DispatchProxy makes a subtype")]
    private class RegistryProxy : DispatchProxy
    {
        public FakePair? Pair { get; set; }

        protected override object? Invoke(MethodInfo? targetMethod, object?[]? args) =>
            targetMethod!.Name == nameof(IRegistry.CheckStorageAsync)
                ? Task.FromResult(new StorageReport(Pair!.View, IsWritable: true))
                : Task.FromResult(Pair!.View);
    }

    [SuppressMessage("Performance", "CA1852", Justification = "DispatchProxy makes a subtype")]
    private class PrimaryProxy : DispatchProxy
    {
        public FakePair? Pair { get; set; }

        protected override object? Invoke(MethodInfo? targetMethod, object?[]? args) =>
            targetMethod!.Name switch
            {
                nameof(ISyncSource.StartSyncAsync) => Answer(args, Pair!.OnStart, Pair.Starts),
                nameof(ISyncSource.ReadSyncChangesAsync) => Answer(args, Pair!.OnChanges),
                nameof(ISyncSource.StartStreamAsync) => Task.FromException<Reply<bool>>(new TimeoutException()),
                nameof(IPrimary.GetInvalidationsAsync) => Answer(args, Pair!.OnFollow),
                nameof(IPrimary.ReadSnapshotAsync) => ReadSnapshotAsync(args),
                nameof(IPeer.FetchAsync) => Fetch((FetchRequest[])args![0]!),
                nameof(IPeer.PingAsync) => Answer(args, Pair!.OnPing),
                nameof(IPrimary.FindInLogAsync) => Task.FromResult(new Reply<LogPresence>(LogPresence.Contained)),
                nameof(IPrimary.WriteAsync) => Answer(args, Pair!.OnWrite),
                nameof(IReplica.ReconcileLogAsync) => Task.FromResult(
                    new ReplicateReply(((ReconcileLogRequest)args![0]!).End)
                ),
                nameof(IReplica.ConfirmEpochAsync) => Pair!.OnConfirm!((ConfirmRequest)args![0]!),
                _ => throw new NotSupportedException(targetMethod.Name),
            };

        private async Task<Reply<Entry?[]>> ReadSnapshotAsync(object?[]? args)
        {
            await Pair!.SnapshotGate;
            return await Answer(args, Pair.OnSnapshot);
        }

        private Task<FetchReply?[]> Fetch(FetchRequest[] requests)
        {
            Pair!.Fetches.AddRange(requests);
            Pair.FetchCalls.Add(requests.Length);
            return Pair.OnFetch is { } answer
                ? Task.FromResult<FetchReply?[]>([.. requests.Select(answer)])
                : Task.FromException<FetchReply?[]>(new TimeoutException());
        }
    }
}
