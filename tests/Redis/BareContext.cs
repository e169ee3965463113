using Diststore.Cluster.Context;
using Diststore.Core.Model;
using Diststore.Core.Model.Monitoring;
using Microsoft.Extensions.Logging;

namespace Diststore.Redis.Tests;

/// <summary>The context of a node without a store and a network, for parts that need only the time and the log.</summary>
internal static class BareContext
{
    public static NodeContext Create(TimeProvider time, ILogger log, HostServices services) =>
        new()
        {
            Settings = new NodeSettings { Name = "test" },
            Services = services,
            Time = time,
            Clock = new ClusterClock(time),
            Log = log,
            Store = null!,
            Disk = null!,
            Transport = null!,
            Scheduler = null!,
            Random = null!,
            Events = new EventRecorder("test", static _ => { }),
            Instruments = null!,
            Self = null!,
            Fail = null!,
        };
}
