using Diststore.Cluster.Paxos;
using Diststore.Core.Concurrency;

namespace Diststore.Silo.Voters;

/// <summary>
/// The only voter of a cluster whose nodes all run in this process. It listens on no port, and keeps its state in
/// memory: after a restart, the registry restores the last view from the nodes' stores.
/// </summary>
public sealed class StandaloneVoter : IVoterTransport, IVoterStorage
{
    private const string Address = "this process";

    private readonly LocalVoter _voter;

    /// <summary>Creates a voter that has no cluster metadata yet.</summary>
    public StandaloneVoter(ILoggerFactory loggers)
    {
        var context = new VoterContext(
            Address,
            [Address],
            this, // the transport
            this, // the storage
            TimeProvider.System,
            new Random(),
            loggers.CreateLogger<Voter>()
        );
        _voter = new LocalVoter(new Voter(context, state: null), new NodeScheduler());
        Metadata = new MetadataClient(this, static () => [Address], TimeProvider.System);
    }

    /// <summary>The client for the cluster metadata.</summary>
    public MetadataClient Metadata { get; }

    /// <inheritdoc/>
    public IVoter At(string address) => _voter;

    /// <inheritdoc/>
    public Task SaveAsync(VoterState state) => Task.CompletedTask;
}
