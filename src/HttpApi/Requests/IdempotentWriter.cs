using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Writes;
using Diststore.HttpApi.Responses;
using Microsoft.AspNetCore.Http;

namespace Diststore.HttpApi.Requests;

/// <summary>
/// Sends the write of an HTTP request. A write with an idempotency key must carry a committed position from before its
/// first attempt. From this position the primary can tell whether the request's idempotency record may have expired. If
/// so, the primary refuses the write with "position expired". This class supplies the position. Thread-safe.
/// </summary>
internal sealed class IdempotentWriter(IDiststore diststore, TimeProvider time)
{
    // A write whose position has expired is sent again with the current position, which the refusal contains. The
    // position from a refusal can have expired too, but only if a new timeline has just begun, so three attempts are
    // enough.
    private const int MaxAttempts = 3;

    private readonly RecentPosition _recentPosition = new(time);

    /// <summary>
    /// Sends the write. If the request has the header <c>Idempotency-Position</c>, uses the client's position, and
    /// returns the refusal "position expired" to the client. Otherwise uses a recent position that this process knows,
    /// and after such a refusal sends the write again with a newer position.
    /// </summary>
    public ValueTask<WriteResult> WriteAsync(HttpContext context, WriteRequest transaction)
    {
        if (transaction.IdempotencyToken is null)
        {
            return diststore.WriteAsync(transaction, context.RequestAborted);
        }

        IHeaderDictionary headers = context.Request.Headers;
        if (headers[KnownHeaders.IdempotencyRepeat] == KnownHeaders.True)
        {
            transaction = transaction.As(Attempt.Repeat);
        }

        if (!headers.ContainsKey(KnownHeaders.IdempotencyPosition))
        {
            return WriteWithOwnPositionAsync(transaction, context.RequestAborted);
        }

        CommittedPosition? clientPosition = IdempotencyKeys.ReadPosition(headers);
        return diststore.WriteAsync(transaction.WithPosition(clientPosition), context.RequestAborted);
    }

    private async ValueTask<WriteResult> WriteWithOwnPositionAsync(
        WriteRequest transaction,
        CancellationToken cancellationToken
    )
    {
        CommittedPosition? position = _recentPosition.Value;
        WriteResult result = default;
        for (int attempt = 0; attempt < MaxAttempts; attempt++)
        {
            result = await diststore.WriteAsync(transaction.WithPosition(position), cancellationToken);
            _recentPosition.Update(result);
            if (result.Outcome != WriteOutcome.PositionExpired)
            {
                return result;
            }

            position = result.Committed;
        }

        // Every attempt was refused, so nothing was done. A client that sends no Idempotency-Position cannot handle the
        // outcome PositionExpired. So report Unavailable, which tells the client to try again.
        return result with
        {
            Outcome = WriteOutcome.Unavailable,
        };
    }
}
