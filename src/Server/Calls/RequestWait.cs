using Diststore.Core.Concurrency;

namespace Diststore.Server.Calls;

/// <summary>The client of a waiting request.</summary>
public interface IWaitingClient
{
    /// <summary>
    /// Called each <see cref="WaitTimes.CheckPeriod"/> of the wait. Returns true if the client has given up, which it
    /// may only if the request <paramref name="isDelayed"/>.
    /// </summary>
    bool HasGivenUp(bool isDelayed);
}

/// <summary>
/// The wait of one request for the cluster, over all its attempts. Every request waits by these rules. The wait ends
/// if the outage has timed out, if <see cref="WaitTimes.MaxWait"/> has passed, if the client has given up, or if the
/// process has stopped. Not thread-safe.
/// </summary>
/// <param name="outages">The monitor of the reads, or that of the writes.</param>
/// <param name="client">The client; null for the work of the process itself.</param>
/// <param name="began">The timestamp at which the request began to wait.</param>
public sealed class RequestWait(OutageMonitor outages, IWaitingClient? client, long began)
{
    private bool _hasWaited; // for an attempt, or for anything before the first one
    private Task? _probing; // after a failed attempt
    private TimeSpan _pause; // after it
    private string? _reason; // of the last failed attempt

    /// <summary>The timestamp at which the request began to wait.</summary>
    public long Began => began;

    /// <summary>The reason why the request has no result.</summary>
    public string Reason => outages.Reason ?? _reason ?? ClusterCalls.NoAnswer;

    /// <summary>True if only the client or an outage ends the wait, as for a large write that has begun.</summary>
    public bool IsUnlimited { get; set; }

    private ClusterCalls Cluster => outages.Cluster;

    private TimeSpan Elapsed => Cluster.Time.GetElapsedTime(began);

    private bool IsTimeUp =>
        outages.HasTimedOut || Cluster.HasStopped || (!IsUnlimited && Elapsed >= Cluster.Times.MaxWait);

    /// <summary>Waits until an attempt may begin. Returns false if the wait has ended instead.</summary>
    public ValueTask<bool> BeginAttemptAsync()
    {
        bool isFirst = !_hasWaited;
        _hasWaited = true;
        return isFirst && outages.Recovery.IsCompleted ? new(true) : BeginCountedAttemptAsync();
    }

    /// <summary>Notes that an attempt has failed. The next one waits for a pause, and for a successful probe.</summary>
    public void OnFailed(string? reason, bool isLarge = false)
    {
        _pause = isLarge ? WaitTimes.LargeRetryPause : WaitTimes.RetryPause;
        _hasWaited = true;
        _reason = reason;
        _probing = outages.ProbeAsync();
    }

    /// <summary>Returns the result of a call, or <paramref name="ifEnded"/> if the wait ends first.</summary>
    public async ValueTask<T> ResultOfAsync<T>(ValueTask<T> call, T ifEnded)
    {
        if (call.IsCompleted)
        {
            return await call;
        }

        Task<T> result = call.AsTask();
        while (true)
        {
            await result.WaitAsync(WaitTimes.CheckPeriod, Cluster.Time).IgnoreFailure();
            if (result.IsCompleted)
            {
                return await result;
            }

            if (HasClientGivenUp() || IsTimeUp)
            {
                return ifEnded;
            }

            // The call may wait for a node that hangs. Only a failed probe starts the failover timeout.
            if (Elapsed >= WaitTimes.DisconnectCheckDelay)
            {
                _ = outages.ProbeAsync();
            }
        }
    }

    /// <summary>Waits for a task. Returns false if the wait ends first.</summary>
    public async ValueTask<bool> UntilAsync(Task task)
    {
        while (!task.IsCompleted)
        {
            if (IsTimeUp)
            {
                return false;
            }

            _hasWaited = true;
            await task.WaitAsync(WaitTimes.CheckPeriod, Cluster.Time).IgnoreFailure();
            if (!task.IsCompleted && HasClientGivenUp())
            {
                return false;
            }
        }

        return true;
    }

    /// <summary>Returns true if the client has given up.</summary>
    public bool HasClientGivenUp() => client?.HasGivenUp(isDelayed: Elapsed >= WaitTimes.DisconnectCheckDelay) == true;

    private async ValueTask<bool> BeginCountedAttemptAsync()
    {
        outages.CountWaiting(1);
        try
        {
            return await BeginLateAttemptAsync();
        }
        finally
        {
            outages.CountWaiting(-1);
        }
    }

    private async ValueTask<bool> BeginLateAttemptAsync()
    {
        Task recovery = _probing ?? outages.Recovery;
        if (_probing is not null && !IsTimeUp)
        {
            await Task.Delay(_pause, Cluster.Time);
        }

        _probing = null;
        if (!await UntilAsync(recovery) || IsTimeUp)
        {
            return false;
        }

        // The client may have gone since the last check, and may already write on another connection.
        return Elapsed < WaitTimes.DisconnectCheckDelay || !HasClientGivenUp();
    }
}
