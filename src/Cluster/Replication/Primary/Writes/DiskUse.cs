using System.Text;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Writes;

namespace Diststore.Cluster.Replication.Primary.Writes;

/// <summary>Measures the disk space that a batch takes until a compaction, for the <see cref="WritePacing"/>.</summary>
internal static class DiskUse
{
    // The bytes of an entry's row besides its key and its value.
    private const int RowBytes = 24;

    // The indexes repeat each key. The reserve has room for those rows of tombstones, so they do not count.
    private const int RowsPerKey = 3;

    /// <summary>
    /// Returns the share of the room that a batch uses. Below the reserve, each entry counts with its whole value, even
    /// if the log has only a patch, because a fold stores the value again. Above it, only many tombstones count. They
    /// add their keys several times, and a flush could pass through the whole reserve before a compaction begins.
    /// </summary>
    public static double ShareOf(Batch? batch, DiskRoom room)
    {
        if (batch is null)
        {
            return 0;
        }

        bool countsAll = room.Space != DiskSpace.Enough;
        long bytes = 0;
        foreach (LoggedEntry entry in batch.Entries)
        {
            if (countsAll || entry.IsTombstone)
            {
                int rows = entry.IsTombstone ? 1 : RowsPerKey;
                bytes += (rows * (RowBytes + Encoding.UTF8.GetByteCount(entry.Key))) + entry.ValueBytes;
            }
        }

        return countsAll || bytes > Write.LargeWriteBytes ? (double)bytes / Math.Max(1, room.Bytes) : 0;
    }
}
