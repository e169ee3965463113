using Diststore.Core.Model.Entries;
using Diststore.Storage.Redo;

namespace Diststore.Storage.Files;

/// <summary>The content of a <see cref="WatermarkFile"/>. A number that is missing or damaged is 0.</summary>
internal readonly record struct DurableWatermark
{
    /// <summary>True if the file has the sequence, the manifest's length and the number of records.</summary>
    public bool IsWhole { get; init; }

    /// <summary>RocksDB's own sequence number of the last fsynced write.</summary>
    public long Sequence { get; init; }

    /// <summary>
    /// True if RocksDB's manifest, the list of table files, is shorter than the recorded length. The manifest then
    /// lacks the newest table files, and RocksDB would delete those files.
    /// </summary>
    public bool IsManifestCut { get; init; }

    /// <summary>The number of records of the redo log that were synced.</summary>
    public long Records { get; init; }

    /// <summary>The end of the replicated log after those records; null before format 12.</summary>
    public LogPosition? LogEnd { get; init; }

    /// <summary>The last apply, if the machine has run since. No record may have it yet.</summary>
    public AppliedMark Applied { get; init; }

    /// <summary>The id of the store's last opening, see <see cref="RedoLog.DrawOpening"/>.</summary>
    public long Opening { get; init; }

    /// <summary>The id that RocksDB had at that opening. It keeps this id until the first fold.</summary>
    public long FormerOpening { get; init; }
}
