using Diststore.Cluster.Replication.Primary.Evaluation;
using Diststore.Core.Concurrency;
using Diststore.Core.Model.Writes;

namespace Diststore.Cluster.Replication.Primary.Writes;

/// <summary>
/// Slows down deletes that could fill a master's disk. Each adds its key several times, and only a compaction returns
/// that space. The less room is left, the longer the pauses get, so the compaction catches up.
/// </summary>
internal static class DeletePace
{
    // The bytes of a tombstone's row besides its key.
    private const int RowBytes = 24;

    // Deletes may use the free space at the rate that would fill it in this time.
    private static readonly TimeSpan TimeToFill = TimeSpan.FromSeconds(10);

    // All writes wait meanwhile.
    private static readonly TimeSpan MaxPause = TimeSpan.FromSeconds(1);

    /// <summary>Returns the pause after a batch. It is zero for a few deletes, and nearly so with enough room.</summary>
    public static TimeSpan PauseAfter(EvaluatedBatch evaluated)
    {
        long bytes = evaluated.Batch?.Entries.Sum(static entry => entry.IsTombstone ? RowBytes + entry.Key.Length : 0L)
            ?? 0;
        double share = Math.Min(1, (double)bytes / Math.Max(1, evaluated.Keys.DiskRoomBytes));
        return bytes > Write.LargeWriteBytes ? (share * TimeToFill).AtMost(MaxPause) : TimeSpan.Zero;
    }
}
