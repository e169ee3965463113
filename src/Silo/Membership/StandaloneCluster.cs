using Diststore.Silo.Voters;

namespace Diststore.Silo.Membership;

/// <summary>A cluster whose nodes all run in this process. It has one voter, in memory.</summary>
internal sealed class StandaloneCluster(ILoggerFactory loggers) : Clustering(new StandaloneVoter(loggers).Metadata)
{
    public override ValueTask DisposeAsync() => ValueTask.CompletedTask;
}
