using System.Diagnostics.CodeAnalysis;
using Diststore.Core.Concurrency;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Microsoft.Extensions.Logging;

namespace Diststore.Core.Replication;

/// <summary>Services that all parts of one node share.</summary>
[SuppressMessage(
    "Reliability",
    "CA1001",
    Justification = "A source without a timer and without a wait handle has nothing to dispose of."
)]
internal sealed class NodeContext
{
    // Cancelled with Cancel and not CancelAsync, so that its callbacks run on the node's scheduler.
    private readonly CancellationTokenSource _stopping = new();

    // The maximum number of remembered member names. Beyond it, the node forgets the members that have left.
    private const int MaxSeenMembers = 4096;

    private readonly HashSet<string> _seenMembers = new(StringComparer.Ordinal);

    // The current primary, and former ones that are still in sync, by name.
    private readonly Dictionary<string, PrimaryCalls> _primaries = [];
    private IReadOnlyList<string>? _lastMembers;
    private volatile Relay? _relay;

    /// <summary>The pause between two attempts to reach another node or the registry.</summary>
    public static TimeSpan RetryPause { get; } = TimeSpan.FromMilliseconds(50);

    public required NodeSettings Settings { get; init; }

    /// <summary>The node's store. It reports failures to the node.</summary>
    public required IStore Store { get; init; }

    /// <summary>The node's quarantined stores.</summary>
    public IQuarantine Quarantine => Store.Quarantine;

    public required ITransport Transport { get; init; }

    public required TaskScheduler Scheduler { private get; init; }

    public required TimeProvider Time { get; init; }

    public required Random Random { get; init; }

    public required ILogger Log { get; init; }

    public required EventRecorder Events { get; init; }

    public required NodeInstruments Instruments { get; init; }

    /// <summary>The node's name, store id and incarnation id.</summary>
    public required MasterId Self { get; init; }

    /// <summary>Ends the node because of an error, for instance a failed store.</summary>
    public required Action<Exception> Fail { get; init; }

    public CancellationToken Stopping => _stopping.Token;

    /// <summary>The relay; <see langword="null"/> while the node calls the primary directly. Thread-safe.</summary>
    public Relay? Relay
    {
        get => _relay;
        set => _relay = value;
    }

    /// <summary>
    /// Returns the node of that name, see <see cref="ITransport.Peer"/>. Calls to the primary pass the
    /// <see cref="Relay"/>, if there is one. Calls between the masters use <see cref="Transport"/> instead.
    /// Thread-safe.
    /// </summary>
    public IPeer Peer(string node) =>
        Relay is { } relay && relay.Primary == node ? Transport.PeerThrough(relay.Name, node) : Transport.Peer(node);

    /// <summary>Runs work on the node's scheduler. Thread-safe.</summary>
    public Task<T> OnSchedulerAsync<T>(Func<Task<T>> work) => NodeScheduler.RunAsync(Scheduler, work);

    /// <summary>
    /// Records the newest view. If a former primary is no longer in sync, it may hang, so calls to it are cancelled. A
    /// short delay lets replies arrive that are already on their way.
    /// </summary>
    public void OnView(MasterView view)
    {
        PrimaryCalls[] outOfSync = [.. _primaries.Values.Where(primary => !view.InSyncSet.Contains(primary.Id))];
        foreach (PrimaryCalls former in outOfSync)
        {
            _primaries.Remove(former.Id.Name);
            RunInBackground(EndCallsAsync(former.Cancellation));
        }

        _primaries.TryAdd(view.Primary.Name, new PrimaryCalls(view.Primary, new CancellationTokenSource()));
    }

    /// <summary>Cancels the running calls to the primary after a short delay, because they use a cut link.</summary>
    public void EndEarlierCallsTo(string primary)
    {
        if (_primaries.TryGetValue(primary, out PrimaryCalls earlier))
        {
            _primaries[primary] = new PrimaryCalls(earlier.Id, new CancellationTokenSource());
            RunInBackground(EndCallsAsync(earlier.Cancellation));
        }
    }

    /// <summary>
    /// Returns the token for a call to a node. It is cancelled if this node stops, or if the called node was the
    /// primary and is lost.
    /// </summary>
    public CancellationToken CancellationForCallsTo(string node)
    {
        if (!Stopping.IsCancellationRequested && _primaries.TryGetValue(node, out PrimaryCalls primary))
        {
            return primary.Cancellation.Token;
        }

        return Stopping;
    }

    /// <summary>Remembers the current members, for <see cref="HasLeft"/>.</summary>
    public void RecordMembers()
    {
        IReadOnlyList<string> members = Transport.Members;
        if (!ReferenceEquals(members, _lastMembers))
        {
            _lastMembers = members;
            if (_seenMembers.Count > MaxSeenMembers)
            {
                _seenMembers.Clear();
            }

            _seenMembers.UnionWith(members);
        }
    }

    /// <summary>
    /// True if <paramref name="node"/> was a member when this node looked earlier, and is not one now.
    /// </summary>
    public bool HasLeft(string node) => _seenMembers.Contains(node) && !Transport.Members.Contains(node);

    public void Stop()
    {
        _stopping.Cancel();
        foreach (PrimaryCalls primary in _primaries.Values)
        {
            primary.Cancellation.Cancel();
        }
    }

    /// <summary>Ends the node, so that its next start quarantines the store.</summary>
    /// <param name="reason">The reason, for programs.</param>
    /// <param name="text">The reason as a sentence without a full stop.</param>
    public void QuarantineStore(QuarantineReason reason, string text)
    {
        Quarantine.MarkForQuarantine(reason, text);
        Fail(new StoreQuarantinedException(text));
    }

    /// <summary>
    /// Waits on the node's clock. Throws <see cref="OperationCanceledException"/> if the node stops. Do not pass it to
    /// <see cref="Task.WhenAny(Task[])"/>: a cancelled delay would complete that task on the thread pool.
    /// </summary>
    public Task Delay(TimeSpan delay) => Task.Delay(delay, Time, Stopping);

    /// <summary>
    /// Waits for the next multiple of <paramref name="period"/>, but at least half a period. Background work then runs
    /// together, and an idle process wakes up less often.
    /// </summary>
    public Task DelayToNextPeriod(TimeSpan period) => Delay(TimeToNextPeriod(Time.GetElapsedTime(0), period));

    /// <summary>Returns the time from <paramref name="now"/> to the next multiple of a period.</summary>
    internal static TimeSpan TimeToNextPeriod(TimeSpan now, TimeSpan period)
    {
        TimeSpan left = period - TimeSpan.FromTicks(now.Ticks % period.Ticks);
        return left < period / 2 ? left + period : left;
    }

    /// <summary>
    /// Calls another node. Returns <see langword="null"/> if no answer came in time. The outcome of the call is then
    /// unknown, whatever the cause.
    /// </summary>
    public Task<T?> CallAsync<T>(string node, Func<IPeer, Task<T>> call, TimeSpan timeout)
        where T : class? => CallAsync(node, (ITransport _) => call(Peer(node)), timeout);

    /// <inheritdoc cref="CallAsync{T}(string, Func{IPeer, Task{T}}, TimeSpan)"/>
    public async Task<T?> CallAsync<T>(string node, Func<ITransport, Task<T>> call, TimeSpan timeout)
        where T : class?
    {
        try
        {
            return await call(Transport).WaitAsync(timeout, Time, CancellationForCallsTo(node));
        }
        catch (Exception e) when (e is not OperationCanceledException || !Stopping.IsCancellationRequested)
        {
            Log.CallFailed(node, e.Message);
            return null;
        }
    }

    /// <summary>Calls the registry. Returns <see langword="null"/> without a view or a timely reply.</summary>
    public async Task<MasterView?> CallRegistryAsync(Func<IRegistry, Task<MasterView?>> call)
    {
        try
        {
            return await call(Transport.Registry).WaitAsync(Settings.ReplyTimeout, Time, Stopping);
        }
        catch (Exception e) when (e is not OperationCanceledException || !Stopping.IsCancellationRequested)
        {
            Log.RegistryCallFailed(e.Message);
            return null;
        }
    }

    /// <summary>Pings all other members. The result has <see langword="null"/> for those that did not answer.</summary>
    public Task<PingReply?[]> PingOthersAsync()
    {
        IEnumerable<string> others = Transport.Members.Where(name => name != Self.Name);
        return Task.WhenAll(others.Select(PingAsync));

        Task<PingReply?> PingAsync(string name) =>
            CallAsync(name, static peer => peer.PingAsync(write: false), Settings.ReplyTimeout);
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

    /// <summary>Observes a background task. If the task fails while the node is running, the node ends.</summary>
    public void RunInBackground(Task task)
    {
        if (!task.IsCompletedSuccessfully)
        {
            _ = ObserveAsync(task);
        }
    }

    private async Task EndCallsAsync(CancellationTokenSource calls)
    {
        await Delay(Settings.ReplyTimeout / 4)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);
        Cancel(calls);

        // CancelAsync would run the callbacks on the thread pool.
        static void Cancel(CancellationTokenSource source) => source.Cancel();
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

    // A primary, with the source that cancels the calls to it.
    private readonly record struct PrimaryCalls(MasterId Id, CancellationTokenSource Cancellation);
}
