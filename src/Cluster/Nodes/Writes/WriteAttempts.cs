using Diststore.Core.Model.Writes;

namespace Diststore.Cluster.Nodes.Writes;

/// <summary>The rule by which nodes and gateways repeat a write after an unknown outcome. Not thread-safe.</summary>
internal sealed class WriteAttempts(WriteRequest request)
{
    /// <summary>The request for the next attempt.</summary>
    public WriteRequest Next { get; private set; } = request;

    /// <summary>True if an earlier attempt may have been done.</summary>
    public bool IsInDoubt { get; private set; }

    /// <summary>True if the primary would recognize a repetition by its idempotency record.</summary>
    public bool MayRepeat => Next.IdempotencyToken is not null;

    /// <summary>Prepares the attempt that follows an unknown outcome.</summary>
    public void OnUnknownOutcome()
    {
        // Every primary answers an idempotency token without a Position with PositionExpired. So an attempt with such
        // a token was certainly not done, even though its reply is missing.
        if (Next.IdempotencyToken?.Position is not null)
        {
            IsInDoubt = true;
            Next = Next.AfterUnknownOutcome();
        }
    }

    /// <summary>
    /// Returns the outcome of the write from that of its last attempt. A refusal says only that this attempt was not
    /// done. If an earlier attempt may have been done, the outcome stays unknown.
    /// </summary>
    public WriteOutcome OutcomeAfter(WriteOutcome last)
    {
        bool isRefusal =
            last
            is WriteOutcome.Unavailable
                or WriteOutcome.Busy
                or WriteOutcome.PositionExpired
                or WriteOutcome.OverQuota
                or WriteOutcome.TooLarge;
        return IsInDoubt && isRefusal ? WriteOutcome.Unknown : last;
    }
}
