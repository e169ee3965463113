using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Server.Http.Responses;
using Microsoft.AspNetCore.Http;

namespace Diststore.Server.Http.Requests;

/// <summary>Sends the write of a request, with the position that its idempotency token needs. Thread-safe.</summary>
internal sealed class IdempotentWriter(IDiststore diststore, TimeProvider time)
{
    // The second attempt uses the position from the primary's refusal. It is outdated only if a new history has just
    // begun.
    private const int MaxAttempts = 3;

    private readonly RecentPosition _position = new(time);

    /// <summary>Sends the write. Passes the client's position on, or uses one of this process.</summary>
    public ValueTask<WriteResult> WriteAsync(HttpContext context, Transaction transaction)
    {
        if (transaction.IdempotencyToken is null)
        {
            return diststore.WriteAsync(transaction, context.RequestAborted);
        }

        IHeaderDictionary headers = context.Request.Headers;
        transaction = transaction with { IsRepeat = headers[KnownHeaders.IdempotencyRepeat] == KnownHeaders.True };
        if (!headers.ContainsKey(KnownHeaders.IdempotencyPosition))
        {
            return WriteWithOwnPositionAsync(transaction, context.RequestAborted);
        }

        CommittedPosition? clientPosition = IdempotencyKeys.ReadPosition(headers);
        return diststore.WriteAsync(transaction.WithPosition(clientPosition), context.RequestAborted);
    }

    private async ValueTask<WriteResult> WriteWithOwnPositionAsync(
        Transaction transaction,
        CancellationToken cancellationToken
    )
    {
        CommittedPosition? position = _position.Value;
        WriteResult result = default;
        for (int attempt = 0; attempt < MaxAttempts; attempt++)
        {
            result = await diststore.WriteAsync(transaction.WithPosition(position), cancellationToken);
            _position.Update(result);
            if (result.Outcome != WriteOutcome.Outdated)
            {
                return result;
            }

            position = result.Committed;
        }

        return result with
        {
            Outcome = WriteOutcome.Unavailable,
        };
    }
}
