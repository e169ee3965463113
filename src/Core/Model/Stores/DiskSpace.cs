namespace Diststore.Core.Model.Stores;

/// <summary>The free space of a disk, compared with the needs of its store.</summary>
public enum DiskSpace
{
    /// <summary>The store may grow. Also used if the free space is unknown.</summary>
    Enough = 0,

    /// <summary>
    /// The free space is below the reserve for the log, flushes and compactions. The store must not grow, so that
    /// deletes still find room.
    /// </summary>
    Low = 1,

    /// <summary>So little of the reserve is left that any write can fail.</summary>
    Full = 2,
}
