using System.Globalization;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Server.Http.Authorization;
using Diststore.Server.Http.Requests;
using Diststore.Server.Http.Responses;
using Diststore.Server.Http.Routing;
using Diststore.Server.Limits;
using Diststore.Server.Settings;
using Microsoft.AspNetCore.Http;

namespace Diststore.Server.Http.Endpoints;

/// <summary><c>POST /v1/transaction</c>: applies several operations atomically if all conditions hold.</summary>
internal sealed class TransactionRoutes(IdempotentWriter writer, ServerOptions options, MemoryLimiter memory)
{
    public Task InvokeAsync(HttpContext context, RequestTarget target) =>
        target.TryGetNoParameters(out string? problem)
        && IdempotencyKeys.TryRead(context.Request.Headers, out string? idempotencyKey, out problem)
            ? InvokeAsync(context, idempotencyKey)
            : Problems.WriteAsync(context, ApiProblem.BadRequest(problem));

    private async Task InvokeAsync(HttpContext context, string? idempotencyKey)
    {
        using MemoryLease lease = memory.OpenForBody(context.Request.ContentLength);
        (byte[]? body, ApiProblem? error) = await JsonBody.ReadAsync(context.Request, lease);
        Transaction? transaction = null;
        if (body is not null)
        {
            error = TransactionBody.Read(body, options.MaxValueBytes, lease, out transaction);
        }

        if (transaction is not null)
        {
            error ??= RequestAccess.ProblemWithReads(
                context,
                transaction.Conditions.Select(static condition => condition.Key)
            )
                ?? RequestAccess.ProblemWithWrites(
                    context,
                    transaction.Operations.Select(static operation => operation.Key)
                );
        }

        if (error is not null || transaction is null)
        {
            await Problems.WriteAsync(context, error!);
            return;
        }

        transaction = transaction with
        {
            IdempotencyToken = IdempotencyKeys.CreateToken(context.Request, idempotencyKey, body!),
            MaxBytes = options.MaxValueBytes,
        };
        WriteResult result = await writer.WriteAsync(context, transaction);
        Write[] operations = transaction.Operations;
        await (
            result.Outcome == WriteOutcome.ConditionFailed
                ? Problems.WriteAsync(context, ApiProblem.ConditionsFailed(result.Node, result.Failed ?? []))
                : ResponseWriter.WriteAsync(
                    context,
                    result,
                    null,
                    // Needs no room in the memory limiter: a committed transaction must not return "busy".
                    (context, result) =>
                        ResponseWriter.WriteBodyAsync(
                            context,
                            KnownHeaders.Json,
                            Describe(operations, result),
                            isFree: true
                        )
                )
        );
    }

    private static byte[] Describe(Write[] operations, WriteResult result) =>
        JsonText.Of(new TransactionResponse(operations.Zip(result.Results ?? [], ToBody)));

    private static ResultBody ToBody(Write operation, OperationResult done) =>
        new(
            operation.Key,
            done.Version == LogPosition.Zero ? null : done.Version.ToString(),
            done.Number?.ToString(CultureInfo.InvariantCulture)
        );
}
