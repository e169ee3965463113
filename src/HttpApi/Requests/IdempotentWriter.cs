using Diststore.Core.Model.Writes;
using Diststore.HttpApi.Responses;
using Diststore.Server.Access;
using Diststore.Server.Calls;
using Microsoft.AspNetCore.Http;

namespace Diststore.HttpApi.Requests;

/// <summary>Sends the write of an HTTP request, as its <c>Idempotency-</c> headers say. Thread-safe.</summary>
internal sealed class IdempotentWriter(TransactionSender sender)
{
    /// <summary>
    /// Sends the write until it has an outcome. A client that sends <c>Idempotency-Position</c> repeats the write
    /// itself, so it gets one attempt.
    /// </summary>
    public Task<WriteResult> WriteAsync(HttpContext context, Transaction write)
    {
        IHeaderDictionary headers = context.Request.Headers;
        bool hasKey = write.IdempotencyToken is not null;
        if (hasKey)
        {
            write = (Transaction)write.WithPosition(IdempotencyKeys.ReadPosition(headers));
            if (headers[KnownHeaders.IdempotencyRepeat] == KnownHeaders.True)
            {
                write = (Transaction)write.As(Attempt.Repeat);
            }
        }

        if (TokenPrincipal.NameOf(context) is { } writer)
        {
            write = write with { Writer = writer };
        }

        bool isRepeatedByClient = hasKey && headers.ContainsKey(KnownHeaders.IdempotencyPosition);
        return sender.SendAsync(write, context.GetClientGroup(), context.RequestAborted, isRepeatedByClient);
    }
}
