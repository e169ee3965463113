using Diststore.Core.Model.Monitoring;
using Diststore.Silo.Configuration;
using Diststore.Silo.Settings;
using Diststore.Silo.Voters;

namespace Diststore.Silo.Membership;

/// <summary>A cluster whose nodes all run in this process. It has one voter, in memory.</summary>
internal sealed class StandaloneCluster(SiloSettings settings, ILoggerFactory loggers, EventRecorder events)
    : Clustering(new StandaloneVoter(loggers).Metadata)
{
    public override ConfigurationStore Configuration { get; } = new StandaloneConfiguration(settings, events);

    public override ValueTask DisposeAsync() => ValueTask.CompletedTask;
}
