using Diststore.Core.Model.Writes;
using Diststore.HttpApi.Responses;
using Diststore.Server.Access;
using Diststore.Server.Calls;
using Diststore.Server.Settings;
using Microsoft.AspNetCore.Http;

namespace Diststore.HttpApi.Requests;

/// <summary>Sends the write of an HTTP request, as its <c>Idempotency-</c> headers say. Thread-safe.</summary>
internal sealed class IdempotentWriter(TransactionSender sender, ServerOptions options)
{
    /// <summary>
    /// Sends the write until it has an outcome. A client that sends <c>Idempotency-Position</c> repeats the write
    /// itself, so it gets one attempt.
    /// </summary>
    public Task<WriteResult> WriteAsync(HttpContext context, Transaction write, IdempotencyToken? token)
    {
        IHeaderDictionary headers = context.Request.Headers;
        if (token is not null)
        {
            bool isRepeat = headers[KnownHeaders.IdempotencyRepeat] == KnownHeaders.True;
            token = token with
            {
                Position = IdempotencyKeys.ReadPosition(headers),
                Attempt = isRepeat ? Attempt.Repeat : Attempt.First,
            };
        }

        write = write with { Writer = TokenPrincipal.NameOf(context), Origin = context.GetOrigin(options.Name) };
        bool isRepeatedByClient = token is not null && headers.ContainsKey(KnownHeaders.IdempotencyPosition);
        return sender.SendAsync(write, context.GetClientGroup(), context.RequestAborted, token, isRepeatedByClient);
    }
}
