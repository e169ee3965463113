namespace Diststore.Core.Nodes;

/// <content>Strong reads at the primary. They share its verifications, and read from memory without the node's scheduler.</content>
public sealed partial class Node
{
    private TaskCompletionSource<bool>? _nextVerification; // of the primary; has not begun. Interlocked
    private Task _verifying = Task.CompletedTask; // node scheduler only

    // What is not in memory, has expired or may not exist takes the general way.
    private async ValueTask<ReadResult> GetStrongAsync(string key, ReadOptions options, CancellationToken cancellation)
    {
        Interlocked.Increment(ref _activeRequests);
        try
        {
            // The view must be the same before and after the look-up. Otherwise the value could be a copy or a secondary's.
            MasterView? view = _partition.Views.Active;
            return !options.OnlyIfCached && IsReadyPrimaryIn(view) && await VerifyPrimaryAsync().WaitAsync(cancellation)
                && _localLookup.Find(key) is { RemainingTimeToLive: null } found && IsReadyPrimaryIn(view) && Hit(found, options) is { } hit
                ? hit with { Forwarding = Forwarding.Request }
                : await ForwardReadAsync(key, options, Forwarding.Request, cancellation);
        }
        finally
        {
            Interlocked.Decrement(ref _activeRequests);
        }
    }

    private bool IsReadyPrimaryIn(MasterView? view) =>
        _partition.ReadSource.Kind == ReadSourceKind.StoreAsPrimary && ReferenceEquals(_partition.Views.Active, view);

    // Returns whether this node was still the primary at some moment after this call. Never fails, so that a read of a node that ends
    // takes the general way, which says so. Any thread.
    private Task<bool> VerifyPrimaryAsync()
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

        _ = OnSchedulerAsync(async () =>
        {
            await _verifying.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);
            Volatile.Write(ref _nextVerification, null); // later callers need a later one
            Task<bool> verified = _partition.Primary is { IsReady: true } primary ? primary.Verifier.VerifyAsync() : Task.FromResult(false);
            _verifying = verified;
            await ((Task)verified).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);
            created.SetResult(verified is { IsCompletedSuccessfully: true, Result: true });
            return true;
        });
        return created.Task;
    }
}
