using System.Globalization;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Writes;
using Diststore.HttpApi.Authorization;
using Diststore.HttpApi.Requests;
using Diststore.HttpApi.Responses;
using Diststore.HttpApi.Routing;
using Diststore.Server.Settings;
using Microsoft.AspNetCore.Http;

namespace Diststore.HttpApi.Endpoints;

/// <summary><c>POST /v1/transaction</c>: applies several operations atomically if all conditions hold.</summary>
internal sealed class TransactionRoutes(IdempotentWriter writer, ServerOptions options)
{
    public async Task InvokeAsync(HttpContext context, RequestTarget target)
    {
        if (
            !target.HasNoParameters(out string? problem)
            || !IdempotencyKeys.TryRead(context.Request.Headers, out string? idempotencyKey, out problem)
        )
        {
            await Problems.WriteBadRequestAsync(context, problem);
            return;
        }

        (byte[]? body, ApiProblem? error) = await JsonBody.ReadAsync(context.Request, context.GetAccount());
        if (body is null)
        {
            await Problems.WriteAsync(context, error!);
            return;
        }

        error = TransactionBody.Read(body, options.MaxValueBytes, out Transaction? transaction);
        if (transaction is null)
        {
            await Problems.WriteAsync(context, error!);
            return;
        }

        if (ProblemWithAccess(context, transaction) is { } denied)
        {
            await Problems.WriteAsync(context, denied);
            return;
        }

        IdempotencyToken? token = IdempotencyKeys.CreateToken(context.Request, idempotencyKey, body);
        WriteResult result = await writer.WriteAsync(context, transaction, token);
        await RespondAsync(context, transaction.Operations, result);
    }

    private static ApiProblem? ProblemWithAccess(HttpContext context, Transaction transaction)
    {
        IEnumerable<string> readKeys = transaction.Conditions.Select(static condition => condition.Key);
        if (RequestAccess.ProblemWithReads(context, readKeys) is { } denied)
        {
            return denied;
        }

        IEnumerable<string> writtenKeys = transaction.Operations.Select(static operation => operation.Key);
        return RequestAccess.ProblemWithWrites(context, writtenKeys)
            ?? (
                transaction.Deployment is { } part
                    ? RequestAccess.ProblemWithPrefix(context, part.Prefix, writes: true)
                    : null
            );
    }

    private static Task RespondAsync(HttpContext context, Write[] operations, WriteResult result)
    {
        if (result.Outcome == WriteOutcome.ConditionFailed)
        {
            ApiProblem problem = ApiProblem.ConditionFailed(context) with
            {
                Detail = "a condition of the transaction is not met; nothing was done",
                Node = result.Node,
                Failed = result.Failed ?? [],
            };
            return Problems.WriteAsync(context, problem);
        }

        return ResponseWriter.WriteAsync(context, result, requestedNode: null, WriteResultsAsync);

        Task WriteResultsAsync(HttpContext context, WriteResult result)
        {
            IEnumerable<ResultBody> results = operations.Zip(result.Results ?? [], ToBody);
            byte[] body = JsonText.Serialize(new TransactionResponse(results));

            // The transaction is committed, so the memory limit must not turn its response into "busy".
            context.GetAccount().Charge(body.Length);
            return ResponseWriter.WriteBodyAsync(context, KnownHeaders.Json, body, ignoresMemoryLimit: true);
        }
    }

    private static ResultBody ToBody(Write operation, OperationResult result) =>
        new(
            operation.Key,
            // The version is zero if the operation has written no entry.
            result.Version == LogPosition.Zero
                ? null
                : result.Version.ToString(),
            result.Number?.ToString(CultureInfo.InvariantCulture)
        );
}
