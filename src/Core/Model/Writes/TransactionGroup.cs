using Diststore.Core.Model.Entries;

namespace Diststore.Core.Model.Writes;

/// <summary>
/// The transactions of several clients, which share one call and one idempotency record. The primary evaluates them in
/// order, in one batch, and each has its own outcome.
/// </summary>
/// <param name="Transactions">The transactions. They have no idempotency tokens of their own.</param>
/// <param name="IdempotencyToken">
/// A short-lived token with a random key; null after <see cref="WriteOutcome.RecordsScarce"/>.
/// </param>
/// <param name="MaxBytes">Lowers <see cref="Transaction.MaxBytes"/> of each transaction.</param>
[GenerateSerializer, Immutable, Alias("diststore.transactiongroup")]
public sealed record TransactionGroup(
    [property: Id(0)] Transaction[] Transactions,
    [property: Id(1)] IdempotencyToken? IdempotencyToken = null,
    [property: Id(2)] long MaxBytes = long.MaxValue
) : WriteRequest
{
    /// <inheritdoc/>
    public override int SizeBytes => Transactions.Sum(static transaction => transaction.SizeBytes);

    /// <summary>
    /// Returns the bytes with which a transaction counts. A group of several has at most
    /// <see cref="Write.LargeWriteBytes"/>. A touch fills a group, because it writes a stored value of any size again.
    /// </summary>
    public static int ShareOf(Transaction transaction) =>
        transaction.HasTouch() ? Write.LargeWriteBytes : Entry.SizeOfKey("") + transaction.SizeBytes;

    /// <inheritdoc/>
    public override List<string> ListKeys() => [.. Transactions.SelectMany(static one => one.ListKeys())];

    /// <inheritdoc/>
    public override Transaction[] ListTransactions() => Transactions;

    /// <summary>Empties the values, which may be large. The keys stay, so that local caches drop their copies.</summary>
    public override WriteRequest AsFence()
    {
        Transaction[] emptied = Array.ConvertAll(Transactions, static one =>
            one with
            {
                Operations = Array.ConvertAll(one.Operations, WithEmptyValue),
            }
        );
        return (this with { Transactions = emptied }).As(Attempt.Fence);
    }

    private static Write WithEmptyValue(Write write) => write.Value is null ? write : write with { Value = [] };
}

/// <summary>The outcome of one transaction of a group. <see cref="WriteResult"/> describes the members.</summary>
[GenerateSerializer, Immutable, Alias("diststore.transactionoutcome")]
public sealed record TransactionOutcome(
    [property: Id(0)] WriteOutcome Outcome,
    [property: Id(1)] LogPosition Version,
    [property: Id(2)] string? Detail,
    [property: Id(3)] OperationResult[]? Results,
    [property: Id(4)] int[]? Failed
);
