using Diststore.Core.Replication;

namespace Diststore.Core.Nodes.Reads;

/// <summary>
/// Verifies for strong reads that this node is still the primary. Concurrent reads share one verification, so the
/// node's scheduler runs one task for all of them and not one for each. Thread-safe.
/// </summary>
internal sealed class SharedVerification(NodeContext context, RoleManager roleManager)
{
    private const ConfigureAwaitOptions IgnoreFailure =
        ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext;

    // The verification that has not begun yet, so that callers can still join it. Any thread may access this field,
    // with atomic operations.
    private TaskCompletionSource<bool>? _nextVerification;
    private Task _runningVerification = Task.CompletedTask; // node scheduler only

    /// <summary>
    /// Returns whether this node was still the primary at some moment after this call. If the verification throws, for
    /// instance because the node stops, the result is false. <see cref="ReadDispatcher"/> then passes the read to
    /// <see cref="ReadPath"/>.
    /// </summary>
    public Task<bool> VerifyPrimaryAsync()
    {
        if (Volatile.Read(ref _nextVerification) is { } next)
        {
            return next.Task;
        }

        var created = new TaskCompletionSource<bool>(TaskCreationOptions.RunContinuationsAsynchronously);
        TaskCompletionSource<bool>? other = Interlocked.CompareExchange(ref _nextVerification, created, null);
        if (other is not null)
        {
            return other.Task;
        }

        _ = context.OnSchedulerAsync(() => RunVerificationAsync(created));
        return created.Task;
    }

    private async Task<bool> RunVerificationAsync(TaskCompletionSource<bool> result)
    {
        // Waits for the previous verification. Meanwhile further callers share result, through _nextVerification.
        await _runningVerification.ConfigureAwait(IgnoreFailure);

        // This verification begins now, so it proves nothing for a caller that arrives later. Such a caller must create
        // the next one.
        Volatile.Write(ref _nextVerification, null);
        Task<bool> verification = Task.FromResult(false);
        if (roleManager.Primary is { IsReady: true } primary)
        {
            verification = primary.Verifier.VerifyAsync();
        }

        _runningVerification = verification;
        await _runningVerification.ConfigureAwait(IgnoreFailure);
        bool isPrimary = verification is { IsCompletedSuccessfully: true, Result: true };
        result.SetResult(isPrimary);
        return isPrimary;
    }
}
