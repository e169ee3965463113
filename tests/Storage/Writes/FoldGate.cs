using Diststore.Tests.Common;

namespace Diststore.Storage.Tests.Writes;

/// <summary>Makes the folds of a store hang or fail. Pass <see cref="Enter"/> in its options. Thread-safe.</summary>
internal sealed class FoldGate
{
    private const int NoSpaceLeft = 28; // ENOSPC

    private volatile TaskCompletionSource? _closed;
    private int _folds;

    /// <summary>The number of folds that have begun, with that of the opening.</summary>
    public int Folds => Volatile.Read(ref _folds);

    public void Close() => _closed = new TaskCompletionSource();

    public void Open() => _closed?.TrySetResult();

    /// <summary>Fails the fold that waits at the closed gate, and all later ones.</summary>
    public void FillDisk() => _closed!.SetException(new IOException("No space left on device", NoSpaceLeft));

    public void Enter()
    {
        Task? opened = _closed?.Task;
        Interlocked.Increment(ref _folds);
        opened?.WaitAsync(Eventually.Timeout).GetAwaiter().GetResult();
    }

    /// <summary>Closes the gate, and returns when a fold of all changes so far waits at it.</summary>
    public async Task HoldFoldAsync(RocksStore store)
    {
        int before = Folds;
        Close();
        _ = store.FoldAsync();
        await Eventually.TrueAsync(() => Folds > before);
    }
}
