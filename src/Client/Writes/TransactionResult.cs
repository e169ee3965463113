namespace Diststore.Client;

/// <summary>The outcome of a transaction.</summary>
public enum TransactionStatus
{
    /// <summary>All operations were applied.</summary>
    Committed = 0,

    /// <summary>A condition does not hold. Nothing was applied.</summary>
    ConditionFailed = 1,

    /// <summary>
    /// The key of a touch does not exist, or the value of an increment is not an integer. Nothing was applied.
    /// </summary>
    Conflict = 2,
}

/// <summary>The result of one operation of a transaction.</summary>
/// <param name="Key">The key.</param>
/// <param name="Version">The written version, or null if none was written.</param>
/// <param name="Number">The new number after an increment.</param>
public sealed record OperationResult(string Key, EntryVersion? Version, long? Number);

/// <summary>The result of a transaction.</summary>
public sealed record TransactionResult
{
    /// <summary>The outcome.</summary>
    public required TransactionStatus Status { get; init; }

    /// <summary>The results of the operations in their order. Empty if nothing was applied.</summary>
    public IReadOnlyList<OperationResult> Results { get; init; } = [];

    /// <summary>The zero-based indexes of the conditions that do not hold.</summary>
    public IReadOnlyList<int> FailedConditions { get; init; } = [];

    /// <summary>The server's description of a conflict.</summary>
    public string? Detail { get; init; }

    /// <summary>The sequence of the transaction's last write, or null if nothing was written.</summary>
    public long? Sequence { get; init; }

    /// <summary>Indicates whether the server repeated the stored result of an earlier attempt of this write.</summary>
    public bool IsReplayed { get; init; }

    /// <summary>The name of the node that responded.</summary>
    public string? Node { get; init; }
}
