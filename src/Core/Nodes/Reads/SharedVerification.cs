using Diststore.Core.Replication;

namespace Diststore.Core.Nodes.Reads;

/// <summary>Lets concurrent strong reads share one verification and one task of the scheduler. Thread-safe.</summary>
internal sealed class SharedVerification(NodeContext context, RoleManager roleManager)
{
    private TaskCompletionSource<bool>? _nextVerification; // of the primary; has not begun. Interlocked
    private Task _verifying = Task.CompletedTask; // node scheduler only

    /// <summary>
    /// Returns whether this node was still the primary at some moment after this call. Never fails, so that a read of a
    /// node that ends takes the general way, which says so.
    /// </summary>
    public Task<bool> VerifyPrimaryAsync()
    {
        if (Volatile.Read(ref _nextVerification) is { } next)
        {
            return next.Task;
        }

        var created = new TaskCompletionSource<bool>(TaskCreationOptions.RunContinuationsAsynchronously);
        if (Interlocked.CompareExchange(ref _nextVerification, created, null) is { } other)
        {
            return other.Task;
        }

        _ = context.OnSchedulerAsync(async () =>
        {
            await _verifying.ConfigureAwait(
                ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext
            );
            Volatile.Write(ref _nextVerification, null); // later callers need a later one
            Task<bool> verified = roleManager.Primary is { IsReady: true } primary
                ? primary.Verifier.VerifyAsync()
                : Task.FromResult(false);
            _verifying = verified;
            await ((Task)verified).ConfigureAwait(
                ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext
            );
            created.SetResult(verified is { IsCompletedSuccessfully: true, Result: true });
            return true;
        });
        return created.Task;
    }
}
