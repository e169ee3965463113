using Diststore.Core.Concurrency;
using Diststore.RedisApi.Sessions;
using Microsoft.Extensions.Hosting;

namespace Diststore.RedisApi;

/// <summary>
/// Keeps the ports of a stopping host open until its pending acks are decided. A worker may need a new connection to
/// record its job. If that were refused, the worker would exit, and its job would count as delivered.
/// </summary>
internal sealed class PopDrain(RedisServices services, IHostApplicationLifetime lifetime) : IHostedLifecycleService
{
    public async Task StoppingAsync(CancellationToken cancellationToken)
    {
        // Cancels ApplicationStopping, which begins the drain. Unless a signal has caused the stop, the host would do
        // that only after this method has returned.
        lifetime.StopApplication();
        await Task.Delay(Timeout.Infinite, services.Cluster.Stopping).WaitAsync(cancellationToken).IgnoreFailure();
    }

    public Task StartingAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StartedAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StoppedAsync(CancellationToken cancellationToken) => Task.CompletedTask;
}
