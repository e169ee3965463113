using Diststore.Core.Replication;

namespace Diststore.Core.Nodes.Reads;

/// <summary>Lets concurrent strong reads share one verification and one task of the scheduler. Thread-safe.</summary>
internal sealed class SharedVerification(NodeContext context, RoleManager roleManager)
{
    private const ConfigureAwaitOptions IgnoreFailure =
        ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext;

    // The verification that callers can still join, because it has not begun. Any thread, with atomic operations.
    private TaskCompletionSource<bool>? _nextVerification;
    private Task _runningVerification = Task.CompletedTask; // node scheduler only

    /// <summary>
    /// Returns whether this node was still the primary at some moment after this call. Returns false instead of
    /// throwing. The read then continues in <see cref="ReadPath"/>, and its caller learns there that the node has
    /// ended.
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
        await _runningVerification.ConfigureAwait(IgnoreFailure);

        // This verification begins now, so it proves nothing for a caller that arrives later.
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
