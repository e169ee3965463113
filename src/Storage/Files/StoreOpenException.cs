using Diststore.Core.Model.Stores;

namespace Diststore.Storage.Files;

/// <summary>The reason why a data directory was not opened.</summary>
public enum StoreOpenProblem
{
    /// <summary>The folder cannot be read or written: missing permissions, a broken device.</summary>
    Unusable = 0,

    /// <summary>Another process has the store open.</summary>
    InUse = 1,

    /// <summary>The store belongs to another cluster.</summary>
    OtherCluster = 2,

    /// <summary>The store has the format of another release.</summary>
    OtherFormat = 3,

    /// <summary>The store is inconsistent, or an earlier process found it damaged.</summary>
    Corrupt = 4,

    /// <summary>A log or RocksDB's manifest has lost its end, so writes are missing.</summary>
    Truncated = 5,

    /// <summary>The disk is full. The store can be opened when there is space again.</summary>
    DiskFull = 6,
}

/// <summary>
/// Reports that a data directory could not be opened, and was left unchanged. The message is one sentence for the
/// operator.
/// </summary>
public sealed class StoreOpenException(StoreOpenProblem problem, string message, Exception? inner = null)
    : Exception(message, inner)
{
    /// <summary>The reason.</summary>
    public StoreOpenProblem Problem => problem;

    /// <summary>Creates the exception for a failed access to the folder.</summary>
    /// <param name="failure">A description of the failure, without the reason.</param>
    /// <param name="error">The reason.</param>
    public static StoreOpenException Of(string failure, Exception error) =>
        new(
            IsDiskFull(error) ? StoreOpenProblem.DiskFull : StoreOpenProblem.Unusable,
            $"{failure}: {error.Message}",
            error
        );

    /// <summary>Returns true for the codes of a full disk and an exhausted quota on Linux, and on Windows.</summary>
    internal static bool IsDiskFull(Exception error) =>
        error
            is IOException { HResult: 28 or 122 or unchecked((int)0x80070070) }
                or StoreFailedException { IsDiskFull: true };

    /// <summary>Creates the exception for a data directory that another process has locked.</summary>
    internal static StoreOpenException InUse(string path, Exception error) =>
        new(StoreOpenProblem.InUse, $"the data directory {path} is in use by another process", error);

    /// <summary>True if some of the data is lost.</summary>
    public bool IsDamaged => problem is StoreOpenProblem.Corrupt or StoreOpenProblem.Truncated;
}
