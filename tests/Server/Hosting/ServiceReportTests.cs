using System.Collections.Concurrent;
using System.Net.Sockets;
using Diststore.Server.Hosting;
using Diststore.Tests.Common;
using Systemd = Microsoft.Extensions.Hosting.Systemd;

namespace Diststore.Server.Tests.Hosting;

/// <summary>The notifications for the service manager.</summary>
public sealed class ServiceReportTests
{
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(20);

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_process_that_hangs_or_has_failed_sends_no_watchdog_signal(bool hangs)
    {
        var notifier = new FakeNotifier();
        using var stop = new CancellationTokenSource();
        var askedAgain = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        int asked = 0;
        Task<bool> IsAlive()
        {
            if (++asked == 1)
            {
                return Task.FromResult(true);
            }

            askedAgain.SetResult();
            return hangs ? new TaskCompletionSource<bool>().Task : Task.FromResult(false);
        }

        var looked = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        ServiceState Look()
        {
            looked.TrySetResult();
            return new ServiceState(true, "Ready");
        }

        Task report = new ServiceReport(notifier, Look, IsAlive, TimeProvider.System).RunAsync(
            TimeSpan.FromMilliseconds(2),
            stop.Token
        );
        await Task.WhenAll(looked.Task, askedAgain.Task).WaitAsync(Deadline);
        await stop.CancelAsync();
        await report.WaitAsync(Deadline);

        Assert.Single(notifier.Received, "WATCHDOG=1");
        Assert.Single(notifier.Received, "READY=1\nSTATUS=Ready");
        Assert.StartsWith("STOPPING=1", notifier.Received.Last(), StringComparison.Ordinal);
        Assert.Equal(2, asked);
    }

    [Fact]
    public async Task A_watchdog_signal_that_failed_is_repeated_at_once()
    {
        var notifier = new FakeNotifier();
        using var stop = new CancellationTokenSource();
        int asked = 0;
        Task<bool> IsAlive()
        {
            asked++;
            notifier.IsDown = asked == 1;
            return Task.FromResult(true);
        }

        // The next regular signal would come after an hour.
        Task report = new ServiceReport(
            notifier,
            static () => new(true, "Ready"),
            IsAlive,
            TimeProvider.System
        ).RunAsync(TimeSpan.FromHours(2), stop.Token);
        await Eventually.TrueAsync(() => notifier.Received.Contains("WATCHDOG=1"));
        await stop.CancelAsync();
        await report.WaitAsync(Deadline);
        Assert.Equal(2, asked);
    }

    private sealed class FakeNotifier : Systemd.ISystemdNotifier
    {
        public ConcurrentQueue<string> Received { get; } = new();

        public bool IsDown { get; set; }

        public bool IsEnabled => true;

        public void Notify(Systemd.ServiceState state)
        {
            if (IsDown)
            {
                throw new SocketException((int)SocketError.ConnectionRefused);
            }

            Received.Enqueue(state.ToString());
        }
    }
}
