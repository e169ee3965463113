using System.Diagnostics.CodeAnalysis;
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

/// <summary>The routes outside <c>/v1</c> that read and write values.</summary>
internal sealed class PlainRoutes(
    IDiststore diststore,
    IdempotentWriter writer,
    INodeAccess nodes,
    ServerOptions options,
    MemoryLimiter memory
)
{
    private static readonly byte[] Stored = "stored\n"u8.ToArray();

    private readonly ReadResponseWriter _responses = new(options);

    /// <summary>Handles <c>GET /get/{key}</c>.</summary>
    public Task GetAsync(HttpContext context, RequestTarget target) =>
        target.TryGetKey(out string key, out string? problem)
        && ConsistencyHeaders.TryRead(
            context.Request.Headers,
            target,
            ReadScope.IncludingLocalOnly,
            out ReadOptions read,
            out problem
        )
            ? _responses.WriteAsync(context, diststore.GetAsync(key, read))
            : Problems.WriteAsync(context, ApiProblem.BadRequest(problem));

    /// <summary>Handles <c>GET /getlocal/{key}</c>.</summary>
    public Task GetLocalAsync(HttpContext context, RequestTarget target) =>
        TryGetKeyAndNode(target, out string key, out string? node, out string? problem)
            ? _responses.WriteAsync(context, nodes.GetLocalAsync(node, key))
            : Problems.WriteAsync(context, ApiProblem.BadRequest(problem));

    /// <summary>Handles <c>POST /{key}</c> with the value as the body.</summary>
    public Task PostAsync(HttpContext context, RequestTarget target) =>
        target.TryGetKey(out string key, out string? problem)
        && target.TryGetNoParameters(out problem)
        && IdempotencyKeys.TryRead(context.Request.Headers, out string? idempotencyKey, out problem)
            ? PostAsync(context, key, isLocal: false, node: null, idempotencyKey)
            : Problems.WriteAsync(context, ApiProblem.BadRequest(problem));

    /// <summary>Handles <c>POST /local/{key}</c> with the value as the body.</summary>
    public Task PostLocalAsync(HttpContext context, RequestTarget target) =>
        TryGetKeyAndNode(target, out string key, out string? node, out string? problem)
            ? PostAsync(context, key, isLocal: true, node, idempotencyKey: null)
            : Problems.WriteAsync(context, ApiProblem.BadRequest(problem));

    /// <summary>Handles <c>POST /</c> with a form.</summary>
    public Task PostFormAsync(HttpContext context, RequestTarget target) =>
        target.TryGetNoParameters(out string? problem)
        && IdempotencyKeys.TryRead(context.Request.Headers, out string? idempotencyKey, out problem)
            ? PostFormAsync(context, isLocal: false, node: null, idempotencyKey)
            : Problems.WriteAsync(context, ApiProblem.BadRequest(problem));

    /// <summary>Handles <c>POST /local</c> with a form.</summary>
    public Task PostLocalFormAsync(HttpContext context, RequestTarget target)
    {
        Span<string?> node = [null];
        return target.TryGetParameters(["node"], node, out string? problem)
            ? PostFormAsync(context, isLocal: true, node[0], idempotencyKey: null)
            : Problems.WriteAsync(context, ApiProblem.BadRequest(problem));
    }

    /// <summary>Handles <c>DELETE /local/{key}</c>.</summary>
    public Task DeleteLocalAsync(HttpContext context, RequestTarget target)
    {
        if (!TryGetKeyAndNode(target, out string key, out string? node, out string? problem))
        {
            return Problems.WriteAsync(context, ApiProblem.BadRequest(problem));
        }

        return RequestBody.ProblemWithCondition(context.Request.Headers) is { } error
            ? Problems.WriteAsync(context, error)
            : DeleteLocalAsync(context, key, node);
    }

    private static bool TryGetKeyAndNode(
        RequestTarget target,
        out string key,
        out string? node,
        [NotNullWhen(false)] out string? problem
    )
    {
        Span<string?> values = [null];
        bool isValid = target.TryGetKey(out key, out problem) && target.TryGetParameters(["node"], values, out problem);
        node = values[0];
        return isValid;
    }

    private async Task DeleteLocalAsync(HttpContext context, string key, string? node)
    {
        WriteResult result = await nodes.DeleteLocalAsync(node, key);
        await ResponseWriter.WriteAsync(context, result, node, static (context, _) =>
        {
            context.Response.StatusCode = StatusCodes.Status204NoContent;
            return Task.CompletedTask;
        });
    }

    private async Task PostAsync(HttpContext context, string key, bool isLocal, string? node, string? idempotencyKey)
    {
        HttpRequest request = context.Request;
        using MemoryLease lease = memory.OpenForBody(request.ContentLength);
        ApiProblem? error = RequestBody.ProblemWithCondition(request.Headers)
            ?? RequestBody.ProblemWithHeaders(request);
        (byte[]? value, error) = error is null
            ? await RequestBody.ReadAsync(request, options.MaxValueBytes, lease)
            : (null, error);
        if (value is null)
        {
            await Problems.WriteAsync(context, error!);
            return;
        }

        var write = new Write(key, value, request.ContentType);
        await StoreAsync(context, write, idempotencyKey, isLocal, node);
    }

    private async Task PostFormAsync(HttpContext context, bool isLocal, string? node, string? idempotencyKey)
    {
        using MemoryLease lease = memory.OpenForBody(context.Request.ContentLength);
        ApiProblem? error = RequestBody.ProblemWithCondition(context.Request.Headers);
        (PostedForm? form, error) = error is null
            ? await PostedForm.ReadAsync(context.Request, options, lease)
            : (null, error);
        if (form is not null && isLocal && form.TimeToLive is not null)
        {
            error = ApiProblem.BadRequest("the field ttl is not allowed here: local-only entries do not expire");
        }

        error ??= form is null ? null : RequestAccess.ProblemWithWrites(context, [form.Key]);

        if (form is null || error is not null)
        {
            await Problems.WriteAsync(context, error!);
            return;
        }

        await StoreAsync(
            context,
            new Write(form.Key, form.Value, form.ContentType, form.TimeToLive),
            idempotencyKey,
            isLocal,
            node
        );
    }

    private async Task StoreAsync(HttpContext context, Write write, string? idempotencyKey, bool isLocal, string? node)
    {
        WriteResult result = isLocal
            ? await nodes.PutLocalAsync(node, write.Key, write.Value!, write.ContentType)
            : await writer.WriteAsync(
                context,
                Transaction.Of(write, IdempotencyKeys.CreateToken(context.Request, idempotencyKey, write))
            );
        await ResponseWriter.WriteAsync(context, result, node, static (context, _) =>
            ResponseWriter.WriteBodyAsync(context, KnownHeaders.PlainText, Stored)
        );
    }
}
