using System.Collections.Immutable;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Client.Tests;

/// <content>The README's background services.</content>
public sealed partial class ReadmeTests
{
    [Fact]
    public async Task Changes()
    {
        await _client.PutAsync("config/a", "1");
        using var settings = new SharedSettings(_client, NullLogger.Instance);
        await settings.StartAsync(default).WaitAsync(Deadline);
        Assert.Equal("1", settings.Current["config/a"]);
        await settings.StopAsync(default);

        using DiststoreClient refused = new Script().Refuses(401, "unauthorized").Client();
        using var failing = new SharedSettings(refused, NullLogger.Instance);
        await Assert.ThrowsAsync<DiststoreRequestException>(() => failing.StartAsync(default).WaitAsync(Deadline));
    }

#pragma warning disable CA1848 // The README shows the usual way to log.
    private sealed class SharedSettings(DiststoreClient client, ILogger logger) : BackgroundService
    {
        #region follow
        private readonly TaskCompletionSource _ready = new();

        public ImmutableDictionary<string, string> Current { get; private set; } =
            ImmutableDictionary<string, string>.Empty;

        protected override async Task ExecuteAsync(CancellationToken stoppingToken)
        {
            while (true)
            {
                try
                {
                    await FollowAsync(stoppingToken);
                }
                catch (DiststoreUnavailableException e)
                {
                    // The cluster did not respond for WatchTimeout. Readers keep the last settings, and the loop goes
                    // on.
                    logger.LogWarning(e, "The settings may be old");
                }
            }
        }

        private async Task FollowAsync(CancellationToken stoppingToken)
        {
            var next = ImmutableDictionary<string, string>.Empty;
            bool isComplete = false;
            await foreach (Change change in client.FollowAsync(new WatchOptions { Prefix = "config/" }, stoppingToken))
            {
                switch (change.Kind)
                {
                    case ChangeKind.Reset:
                        (next, isComplete) = (next.Clear(), false);
                        break;
                    case ChangeKind.Put:
                        next = next.SetItem(change.Key, change.Entry!.GetText());
                        break;
                    case ChangeKind.Delete:
                        next = next.Remove(change.Key);
                        break;
                    case ChangeKind.Ready:
                        isComplete = true;
                        break;
                }

                if (isComplete)
                {
                    Current = next;
                    _ready.TrySetResult();
                }
            }
        }

        // Optional: the application starts when it has the settings. It fails to start if, for example, the token is
        // refused.
        public override async Task StartAsync(CancellationToken cancellationToken)
        {
            await base.StartAsync(cancellationToken);
            await await Task.WhenAny(_ready.Task, ExecuteTask!).WaitAsync(cancellationToken);
        }
        #endregion
    }
#pragma warning restore CA1848

    [Fact]
    public async Task Jobs()
    {
        using var job = new ReportJob(_client);
        await job.StartAsync(default);
        await job.Reported.Task.WaitAsync(Deadline);
        await job.StopAsync(default);

        Assert.True(job.ExecuteTask!.IsCompletedSuccessfully);
        Assert.Equal(2, job.Tokens.Distinct().Count()); // the cluster was away during the first report
        Assert.Null(await _client.GetAsync("locks/report"));
    }

    private sealed class ReportJob(DiststoreClient client) : BackgroundService
    {
        public List<FencingToken> Tokens { get; } = [];

        public TaskCompletionSource Reported { get; } = new();

        private Task<bool> CreateReportAsync(FencingToken token, CancellationToken end)
        {
            end.ThrowIfCancellationRequested();
            Tokens.Add(token);
            return Tokens.Count == 1
                ? throw new DiststoreUnavailableException("away")
                : Task.FromResult(Reported.TrySetResult());
        }

        #region job
        protected override async Task ExecuteAsync(CancellationToken stoppingToken)
        {
            while (!stoppingToken.IsCancellationRequested)
            {
                await using DiststoreLease lease = await client.AcquireLeaseAsync(
                    "locks/report",
                    TimeSpan.FromSeconds(10),
                    stoppingToken
                );
                using var end = CancellationTokenSource.CreateLinkedTokenSource(lease.Lost, stoppingToken);
                using var timer = new PeriodicTimer(TimeSpan.FromMinutes(1));
                try
                {
                    do
                    {
                        await CreateReportAsync(lease.FencingToken, end.Token);
                    } while (await timer.WaitForNextTickAsync(end.Token));
                }
                catch (Exception e)
                    when (e
                            is OperationCanceledException
                                or DiststoreUnavailableException
                                or DiststoreOutcomeUnknownException
                    )
                {
                    // The lease is lost, the cluster is away, or the host stops. If it does not stop, wait for the
                    // lease again.
                }
            }
        }
        #endregion
    }
}
