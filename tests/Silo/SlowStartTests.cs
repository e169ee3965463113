using Diststore.Cluster.Paxos;
using Diststore.Core.Model.Monitoring;
using Diststore.Server.Hosting;
using Diststore.Server.Settings;
using Diststore.Silo.Configuration;
using Diststore.Silo.Hosting;
using Diststore.Silo.Membership;
using Diststore.Silo.Settings;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;
using Microsoft.Extensions.Logging;

namespace Diststore.Silo.Tests;

/// <summary>The warning about a start that takes long.</summary>
public sealed class SlowStartTests
{
    private const int StillStarting = 3005;

    [Theory]
    [InlineData(0, 0, 10, 1)]
    [InlineData(0, 6, 6, 1)]
    [InlineData(0, 0, 9, 0)]
    [InlineData(60, 0, 0, 0)] // the log has the reason for this wait already
    [InlineData(60, 0, 60, 1)]
    public async Task A_node_warns_once_if_it_starts_silently_for_ten_seconds(
        int explainedSeconds,
        int silentSeconds,
        int buildSeconds,
        int warnings
    )
    {
        using var data = new TempDirectory();
        await using VoterGroup voters = await VoterGroup.StartAsync(hasKey: false);
        StartupOptions options = Startup.Read([$"--Diststore:Data:Path={data.Path}"]);
        SiloSettings settings = options.Nodes[0];
        var time = new TestTime();
        var log = new TestLog();
        using var console = new ConsoleLog(options.Configuration);
        using var logs = new NodeLogs(options, console);
        ILoggerFactory loggers = logs.ProcessLog.Loggers;
        loggers.AddProvider(log);
        await using var node = new NodeSupervisor(
            settings,
            new NodeStore(settings, loggers, EventRecorder.None),
            logs.ProcessLog.Events,
            new SlowClustering(voters.Register(), settings, Join, Build),
            new NodeHostFactory(settings, options.Configuration, console, loggers),
            loggers.CreateLogger<NodeSupervisor>(),
            time
        );

        var failure = await Assert.ThrowsAsync<ConfigurationException>(() => node.StartAsync(CancellationToken.None));
        time.AdvanceSeconds(60); // a start that has ended must not warn

        Assert.EndsWith("enough is built", failure.Message, StringComparison.Ordinal);
        Assert.Equal(warnings, log.AllOf(StillStarting).Length);

        void Join(Action<string> onWaiting)
        {
            for (int second = 0; second < explainedSeconds; second++)
            {
                onWaiting("the other voters have not started");
                time.AdvanceSeconds(1);
            }

            time.AdvanceSeconds(silentSeconds);
        }

        void Build()
        {
            time.AdvanceSeconds(buildSeconds);
            throw new InvalidOperationException("enough is built");
        }
    }

    /// <summary>Runs one action in the wait for the voters, and one while the host is built.</summary>
    private sealed class SlowClustering(
        MetadataClient metadata,
        SiloSettings settings,
        Action<Action<string>> join,
        Action build
    ) : Clustering(metadata)
    {
        private bool _isLoaded;

        // The supervisor loads the configuration first. The next reader builds the host.
        public override ConfigurationStore Configuration
        {
            get
            {
                if (_isLoaded)
                {
                    build();
                }

                _isLoaded = true;
                return new StandaloneConfiguration(settings, EventRecorder.None);
            }
        }

        public override Task JoinAsync(Guid storeId, Action<string> onWaiting, CancellationToken stop)
        {
            join(onWaiting);
            return Task.CompletedTask;
        }

        public override ValueTask DisposeAsync() => ValueTask.CompletedTask; // the group disposes it
    }
}
