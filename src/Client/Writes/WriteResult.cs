namespace Diststore.Client;

/// <summary>The outcome of a write.</summary>
public enum WriteStatus
{
    /// <summary>The key was created.</summary>
    Created = 0,

    /// <summary>The value was replaced.</summary>
    Replaced = 1,

    /// <summary>The key was deleted.</summary>
    Deleted = 2,

    /// <summary>The expiry was changed.</summary>
    Touched = 3,

    /// <summary>The key does not exist. Nothing was applied.</summary>
    NotFound = 4,

    /// <summary>The condition does not hold. Nothing was applied.</summary>
    ConditionFailed = 5,
}

/// <summary>The result of a write.</summary>
public sealed record WriteResult
{
    /// <summary>The outcome.</summary>
    public required WriteStatus Status { get; init; }

    /// <summary>Indicates whether the write was applied.</summary>
    public bool IsApplied => Status is not (WriteStatus.NotFound or WriteStatus.ConditionFailed);

    /// <summary>The entry's new version, or null if nothing was written or the key was deleted.</summary>
    public EntryVersion? Version { get; init; }

    /// <summary>
    /// The sequence of the write in the log, or null if nothing was written. A read shows the write if it has this
    /// sequence as <see cref="ReadOptions.MinSequence"/>.
    /// </summary>
    public long? Sequence { get; init; }

    /// <summary>Indicates whether the server repeated the stored result of an earlier attempt of this write.</summary>
    public bool IsReplayed { get; init; }

    /// <summary>The name of the node that responded.</summary>
    public string? Node { get; init; }
}

/// <summary>The outcome of an increment.</summary>
public enum IncrementStatus
{
    /// <summary>The number was incremented.</summary>
    Incremented = 0,

    /// <summary>The condition does not hold. Nothing was applied.</summary>
    ConditionFailed = 1,

    /// <summary>The value is not an integer, or the sum exceeds 64 bits. Nothing was applied.</summary>
    NotANumber = 2,
}

/// <summary>The result of an increment.</summary>
public sealed record IncrementResult
{
    /// <summary>The outcome.</summary>
    public required IncrementStatus Status { get; init; }

    /// <summary>The new number.</summary>
    /// <exception cref="InvalidOperationException">The increment was not applied.</exception>
    public long Number
    {
        get
        {
            if (Status != IncrementStatus.Incremented)
            {
                throw new InvalidOperationException($"The increment was not applied: {Status}.");
            }

            return field;
        }
        init;
    }

    /// <summary>The written version, or null if none was written.</summary>
    public EntryVersion? Version { get; init; }

    /// <summary>The sequence of the write, or null if nothing was written.</summary>
    public long? Sequence { get; init; }

    /// <summary>Indicates whether the server repeated the stored result of an earlier attempt of this write.</summary>
    public bool IsReplayed { get; init; }

    /// <summary>The name of the node that responded.</summary>
    public string? Node { get; init; }

    /// <summary>Returns the outcome and, if there is one, the number.</summary>
    public override string ToString() => Status == IncrementStatus.Incremented ? $"{Status}: {Number}" : $"{Status}";
}
