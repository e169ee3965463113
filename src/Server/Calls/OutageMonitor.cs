using Diststore.Core.Concurrency;

namespace Diststore.Server.Calls;

/// <summary>
/// Knows whether the primary serves the reads, or the writes, of this process. If a request fails or is delayed, the
/// monitor sends <em>probes</em>, which are empty requests, until the primary serves one. Meanwhile requests wait here.
/// Otherwise thousands of clients would send theirs again and again. Thread-safe.
/// </summary>
/// <param name="cluster">The cluster.</param>
/// <param name="probe">Sends a probe. Returns null if the primary has served it.</param>
public sealed class OutageMonitor(ClusterCalls cluster, Func<Task<ProbeFailure?>> probe)
{
    private readonly Lock _lock = new();
    private Task? _probing; // guarded by _lock
    private volatile Outage? _outage; // null until a probe has failed
    private volatile string? _reason; // of the last probe that has got an answer
    private int _waiting; // interlocked

    internal ClusterCalls Cluster => cluster;

    /// <summary>Completes when the present outage ends. It is complete if there is none.</summary>
    public Task Recovery => _outage?.Probing ?? Task.CompletedTask;

    /// <summary>The number of requests that wait for their next attempt.</summary>
    public int Waiting => Volatile.Read(ref _waiting);

    /// <summary>The reason why a probe was refused; null if there is no outage, or no answer yet.</summary>
    public string? Reason => _outage is null ? null : _reason;

    /// <summary>The timestamp of the last probe that has failed, unless the primary was only busy.</summary>
    public long LackedPrimaryAt { get; private set; } = long.MinValue;

    /// <summary>
    /// True if no primary has answered for the failover timeout, or none answers after <see cref="WaitTimes.Drain"/> of
    /// a stop. Requests then fail at once.
    /// </summary>
    public bool HasTimedOut
    {
        get
        {
            TimeSpan timeout = cluster.Times.FailoverTimeout;
            return _outage is { } outage
                && (
                    cluster.Time.GetElapsedTime(outage.Since) >= timeout
                    || cluster.Store.TimeWithoutPrimary >= timeout
                    || cluster.StoppingTime >= WaitTimes.Drain
                );
        }
    }

    /// <summary>Begins to probe, unless that is under way. The task completes when a probe has succeeded.</summary>
    public Task ProbeAsync()
    {
        lock (_lock)
        {
            if (_probing is null)
            {
                var ended = new TaskCompletionSource();
                _probing = ended.Task;
                ClusterCalls.RunInBackground(() => ProbeUntilServedAsync(ended));
            }

            return _probing;
        }
    }

    internal void CountWaiting(int change) => Interlocked.Add(ref _waiting, change);

    private async Task ProbeUntilServedAsync(TaskCompletionSource ended)
    {
        long since = cluster.Time.GetTimestamp();
        while (!cluster.HasStopped && await ProbeOnceAsync() is { } failure)
        {
            since = failure.IsBusy ? cluster.Time.GetTimestamp() : since;
            _outage = new Outage(ended.Task, since);
            LackedPrimaryAt = failure.IsBusy ? LackedPrimaryAt : cluster.Time.GetTimestamp();
            await Task.Delay(WaitTimes.RetryPause, cluster.Time);
        }

        lock (_lock)
        {
            _outage = null;
            _probing = null;
        }

        ended.SetResult();
    }

    private async Task<ProbeFailure?> ProbeOnceAsync()
    {
        Task<ProbeFailure?> probing = ProbeAndKeepReasonAsync();
        await probing.WaitAsync(WaitTimes.Probe, cluster.Time).IgnoreFailure();
        return probing.IsCompletedSuccessfully ? await probing : new ProbeFailure(Reason: null);
    }

    // A late answer counts too, because a node searches for a primary about as long as a probe may take.
    private async Task<ProbeFailure?> ProbeAndKeepReasonAsync()
    {
        Task<ProbeFailure?> probing = probe();
        await probing.IgnoreFailure();
        _reason = probing.Exception?.Message ?? (await probing)?.Reason;
        return await probing;
    }

    // Since is the timestamp from which no primary has answered.
    private sealed record Outage(Task Probing, long Since);
}

/// <summary>The failure of a probe.</summary>
/// <param name="Reason">The reason, for clients; null if no answer came.</param>
/// <param name="IsBusy">True if the primary has answered that it is busy, as during a large write.</param>
public sealed record ProbeFailure(string? Reason, bool IsBusy = false);
