using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;

namespace Diststore.Core.Tests.Cluster.Registry;

/// <content>The fake nodes.</content>
public sealed partial class RegistryTests
{
    private sealed class FakeNode
    {
        public required MasterId Id { get; init; }

        public required long Keys { get; init; }

        public MasterView? Remembers { get; set; }

        public bool IsSilent { get; set; }

        public bool CannotWrite { get; set; }

        public long PagesTaken { get; set; }

        public bool HasBeenIntact { get; set; }

        public bool SyncsFully { get; set; }

        public bool IsStreaming { get; set; }

        public bool IsLeaving { get; set; }

        public bool IsEligible { get; set; } = true;

        public VoterReport? Voters { get; set; }

        public DiskSpace Space { get; set; }

        public bool HasSteppedDown { get; set; }

        public Guid Timeline { get; set; }

        public Guid Cluster { get; set; }

        public NodeRole Role { get; set; }

        public LogPosition SyncsFrom { get; set; }

        public MasterId[]? Reached { get; set; }

        public QuarantinedStore[]? Quarantined { get; set; }

        public long Floor { get; set; }

        public LogPosition Committed { get; set; }

        /// <summary>The number of pings that the node will miss.</summary>
        public int Misses { get; set; }

        /// <summary>The number of pings with a write.</summary>
        public int WritesAsked { get; private set; }

        public Task<PingReply> PingAsync(bool write)
        {
            WritesAsked += write ? 1 : 0;
            if (IsSilent || (write && CannotWrite) || Misses > 0)
            {
                Misses = Math.Max(0, Misses - 1);
                return Task.FromException<PingReply>(new IOException("refused"));
            }

            LogPosition last = Keys > 0 ? new LogPosition(1, Keys) : LogPosition.Zero;
            return Task.FromResult(
                new PingReply(
                    Id,
                    Remembers,
                    Remembers?.Epoch ?? 0,
                    last,
                    last,
                    Keys,
                    Keys > 0,
                    null,
                    Role,
                    IsLeaving,
                    new LearnerReport(PagesTaken, HasBeenIntact, SyncsFully, IsStreaming),
                    Timeline,
                    SyncsFrom,
                    Floor,
                    StepDownEpoch: HasSteppedDown ? 4 : 0,
                    ClusterIdentity: Cluster,
                    Voters: Voters,
                    QuarantinedStores: Quarantined,
                    Committed: Committed,
                    IsEligible: IsEligible,
                    Reached: Reached
                )
                {
                    Disk = new DiskReport(HasWritten: write, Space: Space),
                }
            );
        }
    }

    private sealed class Nodes : ITransport, IViewStorage
    {
        private readonly Dictionary<string, FakeNode> _nodes = new(StringComparer.Ordinal);

        private int _tag;

        public MasterView? View
        {
            get;
            set => (field, _tag) = (value, _tag + 1);
        }

        /// <summary>The cluster identity of the stored view.</summary>
        public Guid Cluster { get; } = Guid.NewGuid();

        /// <summary>The reason why the storage refuses views, if it does.</summary>
        public string? RefusalReason { get; set; }

        public IReadOnlyList<string> Members => [.. _nodes.Keys];

        public IRegistry Registry => throw new NotSupportedException();

        public FakeNode this[string name] => _nodes[name];

        public IEnumerable<FakeNode> All => _nodes.Values;

        public FakeNode Add(string name, long keys = 0, Guid? store = null) =>
            _nodes[name] = new FakeNode
            {
                Id = new MasterId(name, store ?? Guid.NewGuid(), Guid.NewGuid()),
                Keys = keys,
            };

        public void Remove(string name) => _nodes.Remove(name);

        public MasterView Store(FakeNode primary, FakeNode? other, bool inSync)
        {
            View = new MasterView(5, Guid.NewGuid(), primary.Id, other?.Id, inSync, ClusterIdentity: Cluster)
            {
                NeedsTwoDisks = primary.Voters?.Voters.Length >= VoterReport.MinToSpareOne,
            };
            foreach (FakeNode node in _nodes.Values)
            {
                node.Remembers = View;
            }

            return View;
        }

        public Task<TReply> CallInChunksAsync<TReply>(PeerCalls node, object request) =>
            throw new NotSupportedException();

        public PeerCalls NodeThrough(string relay, string node) => throw new NotSupportedException();

        public PeerCalls Node(string node)
        {
            IPeer peer = DispatchProxy.Create<IPeer, PeerProxy>();
            ((PeerProxy)(object)peer).Node = _nodes[node];
            return new PeerCalls(peer, Primary: null!, Replica: null!, SyncSource: null!, Admin: null!, Entries: null!);
        }

        public void Multicast(ReadOnlySpan<byte> datagram) => throw new NotSupportedException();

        public void Send(string node, ReadOnlySpan<byte> datagram) => throw new NotSupportedException();

        public CommittedLog? Committed { get; set; }

        /// <summary>The number of writes of another content.</summary>
        public int Changes { get; private set; }

        public int Reads { get; private set; }

        public Task<StoredView> ReadAsync()
        {
            Reads++;
            return Task.FromResult(new StoredView(View, _tag, Committed));
        }

        /// <summary>Called when a write begins. The write waits for the task.</summary>
        public Func<Task> BeforeWrite { get; set; } = static () => Task.CompletedTask;

        public async Task<bool> TryReplaceAsync(StoredView read, MasterView next, CommittedLog? committed)
        {
            await BeforeWrite();
            if (RefusalReason is not null)
            {
                throw new IOException(RefusalReason);
            }

            bool fits = (int)read.Tag! == _tag;
            Changes += fits && (View, Committed) != (next, committed) ? 1 : 0;
            (View, Committed) = fits ? (next, committed) : (View, Committed);
            return fits;
        }
    }

    // The runtime derives from it.
    [SuppressMessage("Performance", "CA1852", Justification = "DispatchProxy makes a subtype")]
    private class PeerProxy : DispatchProxy
    {
        public FakeNode? Node { get; set; }

        protected override object? Invoke(MethodInfo? targetMethod, object?[]? args) =>
            targetMethod!.Name switch
            {
                nameof(IPeer.PingAsync) => Node!.PingAsync((bool)args![0]!),
                nameof(IPeer.AnnounceAsync) => Task.CompletedTask,
                _ => throw new NotSupportedException(targetMethod.Name),
            };
    }
}
