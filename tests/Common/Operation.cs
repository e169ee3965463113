namespace Diststore.Tests.Common;

/// <summary>The kind of a strong operation on one key.</summary>
internal enum OperationKind
{
    /// <summary>Stores a value.</summary>
    Put,

    /// <summary>Removes the value.</summary>
    Delete,

    /// <summary>Compare-and-set: stores a value if the key has the expected one.</summary>
    Swap,

    /// <summary>Returns the value.</summary>
    Read,

    /// <summary>Adds to the value and returns the sum in <see cref="Operation.Expected"/>.</summary>
    Add,
}

/// <summary>The outcome of an operation, as its client saw it.</summary>
internal enum OperationOutcome
{
    /// <summary>No reply. The operation took effect at some time after it began, or never.</summary>
    Unknown,

    /// <summary>The key had a value.</summary>
    Existed,

    /// <summary>The key had no value.</summary>
    Absent,

    /// <summary>The expected value of a compare-and-set did not match.</summary>
    Refused,
}

/// <summary>
/// A write or a linearizable read. Each written value is unique; 0 means that the key has no value. Times are virtual.
/// An operation without a reply ends at <see cref="long.MaxValue"/>.
/// </summary>
internal sealed record Operation(
    OperationKind Kind,
    long Value,
    long Expected,
    OperationOutcome Outcome,
    long Began,
    long Ended
);
