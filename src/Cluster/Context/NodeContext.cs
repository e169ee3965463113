using System.Diagnostics.CodeAnalysis;
using Diststore.Core.Concurrency;
using Diststore.Core.Evaluation;
using Diststore.Core.Model;
using Diststore.Core.Model.Configuration;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Core.Storage;
using Microsoft.Extensions.Logging;

namespace Diststore.Cluster.Context;

/// <summary>Services that all parts of one node share.</summary>
[SuppressMessage(
    "Reliability",
    "CA1001",
    Justification = "A source without a timer and without a wait handle has nothing to dispose of."
)]
internal sealed class NodeContext
{
    // Stop calls Cancel and not CancelAsync on this source, so that the callbacks run on the node's scheduler.
    private readonly CancellationTokenSource _stopping = new();

    public NodeContext() => PrimaryCalls = new PrimaryCalls(this);

    /// <summary>The pause between two attempts to reach another node or the registry.</summary>
    public static TimeSpan RetryPause { get; } = TimeSpan.FromMilliseconds(50);

    public required NodeSettings Settings { get; init; }

    public required HostServices Services { get; init; }

    /// <summary>Runs the commands of batches and queries. Thread-safe.</summary>
    public CommandRunner Runner => field ??= new CommandRunner(Services.Commands, Log);

    /// <summary>The current cluster-wide settings. Another thread can replace them between two reads.</summary>
    public IClusterSettings ClusterSettings => Services.Configuration?.Settings ?? Settings;

    public string Name => Settings.Name;

    /// <summary>The node's store, wrapped so that the node learns of each failed operation.</summary>
    public required IStore Store { get; init; }

    /// <summary>The entries of <see cref="Store"/> as clients see them.</summary>
    public VisibleEntries Visible => field ??= new(Store);

    public required DiskMonitor Disk { get; init; }

    /// <summary>True if the free space of this node's disk is below its reserve. Thread-safe.</summary>
    public bool IsDiskLow => Store.RecentSpace != DiskSpace.Enough;

    public StoreState State => Store.State;

    public IQuarantine Quarantine => Store.Quarantine;

    public required ITransport Transport { get; init; }

    public required TaskScheduler Scheduler { private get; init; }

    public bool IsOnScheduler => TaskScheduler.Current == Scheduler;

    /// <summary>The clocks of this machine.</summary>
    public required TimeProvider Time { get; init; }

    public required ClusterClock Clock { get; init; }

    /// <summary>The current timestamp, for <see cref="TimeSince"/>.</summary>
    public long Timestamp => Time.GetTimestamp();

    /// <summary>The cluster's time, which need not be that of this machine. Thread-safe.</summary>
    public DateTimeOffset UtcNow => Clock.Now;

    public required Random Random
    {
        get => SchedulerOnly(field);
        init;
    }

    /// <summary>The text log, for operators.</summary>
    public required ILogger Log { get; init; }

    public required EventRecorder Events { get; init; }

    public required NodeInstruments Instruments { get; init; }

    /// <summary>The node's name, store id and incarnation id.</summary>
    public required MasterId Self { get; init; }

    /// <summary>Stops the node because of an error, for instance a failed store.</summary>
    public required Action<Exception> Fail { get; init; }

    /// <summary>Cancelled when the node stops.</summary>
    public CancellationToken Stopping => _stopping.Token;

    public LargeBatchGracePeriod LargeBatchGracePeriod => SchedulerOnly(field ??= new(Settings, Time));

    public PrimaryCalls PrimaryCalls { get; }

    /// <summary>
    /// Returns the node of that name, see <see cref="ITransport.Node"/>. Calls to the primary go through the
    /// <see cref="Relay"/>, if there is one. Calls between the masters use <see cref="Transport"/> instead.
    /// Thread-safe.
    /// </summary>
    public PeerCalls Node(string node) =>
        PrimaryCalls.Relay is { } relay && relay.Primary == node
            ? Transport.NodeThrough(relay.Name, node)
            : Transport.Node(node);

    /// <summary>
    /// Throws unless the caller runs on the node's scheduler. It costs one read of a thread's variable.
    /// </summary>
    public void AssertOnScheduler()
    {
        if (!IsOnScheduler)
        {
            throw new InvalidOperationException("This part of the node may be used only on the node's scheduler.");
        }
    }

    /// <summary>Returns a part that is not thread-safe. Throws like <see cref="AssertOnScheduler"/>.</summary>
    public T SchedulerOnly<T>(T part)
    {
        AssertOnScheduler();
        return part;
    }

    /// <summary>Returns the time that has passed since a <see cref="Timestamp"/>. Thread-safe.</summary>
    public TimeSpan TimeSince(long timestamp) => Time.GetElapsedTime(timestamp);

    /// <summary>Runs work on the node's scheduler. Thread-safe.</summary>
    public Task<T> InvokeAsync<T>(Func<Task<T>> work) => NodeScheduler.RunAsync(Scheduler, work);

    // Without this overload, an async lambda would become an async void Action.
    public Task InvokeAsync(Func<Task> work) => NodeScheduler.StartAsync(Scheduler, work).Unwrap();

    public Task InvokeAsync(Action action) =>
        InvokeAsync(() =>
        {
            action();
            return Task.CompletedTask;
        });

    /// <summary>Cancels <see cref="Stopping"/> and all calls to primaries.</summary>
    public void Stop()
    {
        AssertOnScheduler();
        _stopping.Cancel();
        PrimaryCalls.CancelAll();
    }

    /// <summary>Stops the node, and makes its next start quarantine the store.</summary>
    /// <param name="reason">The kind of reason.</param>
    /// <param name="text">The reason as a sentence without a full stop.</param>
    public void QuarantineStore(QuarantineReason reason, string text)
    {
        Quarantine.MarkForQuarantine(reason, text);
        Fail(new StoreQuarantinedException(text));
    }

    /// <summary>
    /// Waits on the node's clock. Throws <see cref="OperationCanceledException"/> if the node stops. Do not pass the
    /// result to <see cref="Task.WhenAny(Task[])"/>: if the delay were cancelled, the combined task would complete on
    /// the thread pool, outside the node's scheduler.
    /// </summary>
    public Task Delay(TimeSpan delay)
    {
        AssertOnScheduler();
        return Task.Delay(delay, Time, Stopping);
    }

    /// <summary>
    /// Waits until the clock reaches the next multiple of <paramref name="period"/>, but at least half a period.
    /// Different background loops then wake at the same moments, so an idle process wakes up less often.
    /// </summary>
    public Task DelayToNextPeriod(TimeSpan period) =>
        Delay(TimeToNextPeriod(Time.GetElapsedTime(startingTimestamp: 0), period));

    /// <summary>
    /// Returns the time from <paramref name="now"/> to the next multiple of <paramref name="period"/>. If that time is
    /// less than half a period, adds one period.
    /// </summary>
    internal static TimeSpan TimeToNextPeriod(TimeSpan now, TimeSpan period)
    {
        TimeSpan left = period - TimeSpan.FromTicks(now.Ticks % period.Ticks);
        return left < period / 2 ? left + period : left;
    }

    /// <summary>
    /// Calls another node. Returns <see langword="null"/> if no answer came in time. The outcome of the call is then
    /// unknown, whatever the cause. The default timeout is <see cref="NodeSettings.ReplyTimeout"/>.
    /// </summary>
    public Task<T?> CallAsync<T>(string node, Func<PeerCalls, Task<T>> call, TimeSpan? timeout = null)
        where T : class? => CallAsync(node, () => call(Node(node)), timeout);

    /// <summary>The same, for a caller that chooses the way to the node itself.</summary>
    public async Task<T?> CallAsync<T>(string node, Func<Task<T>> call, TimeSpan? timeout = null)
        where T : class?
    {
        AssertOnScheduler();
        try
        {
            timeout ??= Settings.ReplyTimeout;
            return await call().WaitAsync(timeout.Value, Time, PrimaryCalls.CancellationFor(node));
        }
        catch (Exception e) when (e is not OperationCanceledException || !Stopping.IsCancellationRequested)
        {
            Log.CallFailed(node, ExceptionText.ReasonOf(e));
            return null;
        }
    }

    /// <summary>Waits for this node's own answer. Returns <see langword="null"/> if it does not come in time.</summary>
    public async Task<T?> WithTimeoutAsync<T>(Task<T> answer, TimeSpan timeout)
        where T : class?
    {
        try
        {
            return await answer.WaitAsync(timeout, Time, Stopping);
        }
        catch (TimeoutException)
        {
            return null;
        }
    }

    /// <summary>Calls the registry. Returns <see langword="null"/> if no reply came in time.</summary>
    public async Task<T?> CallRegistryAsync<T>(Func<IRegistry, Task<T>> call, TimeSpan? timeout = null)
        where T : class?
    {
        AssertOnScheduler();
        try
        {
            return await call(Transport.Registry).WaitAsync(timeout ?? Settings.ReplyTimeout, Time, Stopping);
        }
        catch (Exception e) when (e is not OperationCanceledException || !Stopping.IsCancellationRequested)
        {
            Log.RegistryCallFailed(ExceptionText.ReasonOf(e));
            return null;
        }
    }

    /// <summary>Pings all other members. The result has <see langword="null"/> for those that did not answer.</summary>
    public Task<PingReply?[]> PingOthersAsync()
    {
        IEnumerable<string> others = Transport.Members.Where(name => name != Self.Name);
        return Task.WhenAll(others.Select(PingAsync));

        Task<PingReply?> PingAsync(string name) => CallAsync(name, static node => node.Peer.PingAsync(write: false));
    }

    /// <summary>Reads the stored view. <c>IsAnswered</c> is false if the registry did not answer.</summary>
    public async Task<(bool IsAnswered, MasterView? View)> ReadViewAsync()
    {
        bool isAnswered = false;
        MasterView? view = await CallRegistryAsync(async registry =>
        {
            MasterView? stored = await registry.ReadAsync();
            isAnswered = true;
            return stored;
        });
        return (isAnswered, view);
    }

    /// <summary>Observes a background task. If the task fails while the node is running, the node stops.</summary>
    public void Supervise(Task task)
    {
        if (!task.IsCompletedSuccessfully)
        {
            _ = ObserveAsync(task);
        }
    }

    private async Task ObserveAsync(Task task)
    {
        try
        {
            await task;
        }
        catch (OperationCanceledException) when (Stopping.IsCancellationRequested) { }
        catch (Exception e)
        {
            Fail(e);
        }
    }
}
