using Diststore.Core.Model.Health;
using Diststore.Core.Model.Stores;

namespace Diststore.Core.Model.Commands;

/// <summary>
/// The room that the disks of the masters leave for one batch. A changed value is stored whole, and its former copy
/// stays until a compaction. So a command can fill a disk although the data does not grow.
/// </summary>
/// <param name="Space">The free space of the fullest disk, compared with its needs.</param>
/// <param name="Bytes">The written bytes that this disk can take.</param>
/// <param name="HasDebt">True if the pauses after earlier batches were too short for what those have stored.</param>
/// <param name="GrowthWhileFull">The bytes by which the data has grown since a disk became full.</param>
public sealed record DiskRoom(DiskSpace Space, long Bytes, bool HasDebt = false, long GrowthWhileFull = 0)
{
    /// <summary>The bytes of values that a batch may store, however little room is left.</summary>
    public const int MinBatchBytes = 64 << 10;

    // A worker needs a little growth to take a job, before it can delete that job. Scripts can store anything, so they
    // get less, and other commands still work when scripts have used up their part.
    private const int MaxGrowthWhileFull = 2 << 20;
    private const int MaxGrowthOfScriptsWhileFull = MaxGrowthWhileFull / 2;

    /// <summary>The room of disks whose free space is unknown.</summary>
    public static DiskRoom Unlimited { get; } = new(DiskSpace.Enough, long.MaxValue);

    /// <summary>
    /// The bytes of values after which no further command joins a batch. The free space is measured late, so the
    /// batches under way must be a small part of it. Otherwise they would take the room that a compaction needs.
    /// </summary>
    public long BatchBytes => Math.Clamp(Bytes / 10, MinBatchBytes, MaxBatchBytes);

    private long MaxBatchBytes => HasDebt || Space == DiskSpace.Full ? MinBatchBytes : MaxCommandBytes;

    private long MaxCommandBytes => Math.Max(Bytes, MinBatchBytes);

    // A third of the free space.
    private long MaxBytesOfPop => Math.Max((long)(Bytes / 3.0 * CommandLimits.DiskBytesPerWrittenByte), MinBatchBytes);

    /// <summary>Returns whether a batch may store so many bytes of values, whatever its commands do.</summary>
    public bool IsAmpleFor(long bytes) => Space != DiskSpace.Full && bytes <= MaxBatchBytes;

    /// <summary>Throws unless a client's command may store its changes.</summary>
    /// <param name="command">The command.</param>
    /// <param name="storedBefore">The bytes of values that the earlier commands of the batch store.</param>
    /// <param name="bytes">The bytes of values that this command stores.</param>
    /// <param name="growth">The bytes that it adds to the data. They are negative if it shrinks the data.</param>
    /// <param name="freed">The bytes that it removes from some keys, even if it adds them to others.</param>
    /// <exception cref="WorkLimitException">Waiting for a compaction would not help.</exception>
    /// <exception cref="MustWaitException">A later batch may have room.</exception>
    public void Require(Command command, long storedBefore, long bytes, long growth, long freed = 0)
    {
        // A pop or a move stores its element again in the reply, an unacked pop and the other list. Workers must get
        // past a long job, so they may use the margin of the room.
        bool takesElements = freed > 0 && bytes <= MinBatchBytes + (4 * freed);
        long maxBytes = takesElements ? MaxBytesOfPop : MaxCommandBytes;
        long maxGrowth = command.Cost == CostClass.Script ? MaxGrowthOfScriptsWhileFull : MaxGrowthWhileFull;
        if (bytes > maxBytes || (growth > 0 && GrowthWhileFull >= maxGrowth))
        {
            throw new WorkLimitException(RefusalText.DiskLow, LimitKind.Disk);
        }

        // Debt ends by itself, so it may delay all that do not really free space. A full disk may stay full.
        bool goesFirst = HasDebt ? takesElements && growth < -(freed / 2) : takesElements || growth < 0;
        if (!goesFirst && storedBefore + bytes > MaxBatchBytes)
        {
            throw new MustWaitException(RefusalText.DiskLow);
        }
    }
}
