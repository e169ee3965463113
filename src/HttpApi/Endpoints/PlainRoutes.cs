using System.Diagnostics.CodeAnalysis;
using Diststore.Core.Model;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;
using Diststore.HttpApi.Authorization;
using Diststore.HttpApi.Requests;
using Diststore.HttpApi.Responses;
using Diststore.HttpApi.Routing;
using Diststore.Server.Calls;
using Diststore.Server.Limits;
using Diststore.Server.Settings;
using Microsoft.AspNetCore.Http;

namespace Diststore.HttpApi.Endpoints;

/// <summary>
/// The routes outside <c>/v1</c> that read and write values. The routes with "local" in their path use a single node:
/// the node that the parameter <c>node</c> names, or else the node that handles the request. Writes to <c>/local</c>
/// change local-only entries, which are not replicated.
/// </summary>
internal sealed class PlainRoutes(
    ClusterCalls cluster,
    IdempotentWriter writer,
    INamedNodeEntries namedNodeEntries,
    ServerOptions options
)
{
    private static readonly byte[] StoredBody = "stored\n"u8.ToArray();

    private readonly ReadResponseWriter _responses = new(options);

    /// <summary>Handles <c>GET /get/{key}</c>.</summary>
    public Task GetAsync(HttpContext context, RequestTarget target)
    {
        if (
            !target.TryGetKey(out string key, out string? problem)
            || !ConsistencyHeaders.TryRead(
                context.Request.Headers,
                target,
                ReadScope.IncludingLocalOnly,
                out ReadOptions readOptions,
                out problem
            )
        )
        {
            return Problems.WriteBadRequestAsync(context, problem);
        }

        return _responses.WriteAsync(context, cluster.GetAsync(key, readOptions, context.GetClient()));
    }

    /// <summary>Handles <c>GET /getlocal/{key}</c>.</summary>
    public Task GetLocalAsync(HttpContext context, RequestTarget target)
    {
        if (!TryGetKeyAndNode(target, out string key, out string? node, out string? problem))
        {
            return Problems.WriteBadRequestAsync(context, problem);
        }

        return _responses.WriteAsync(context, namedNodeEntries.GetLocalAsync(node, key));
    }

    /// <summary>Handles <c>POST /{key}</c> with the value as the body.</summary>
    public Task PostAsync(HttpContext context, RequestTarget target)
    {
        if (
            !target.TryGetKey(out string key, out string? problem)
            || !target.HasNoParameters(out problem)
            || !IdempotencyKeys.TryRead(context.Request.Headers, out string? idempotencyKey, out problem)
        )
        {
            return Problems.WriteBadRequestAsync(context, problem);
        }

        return StoreBodyAsync(context, key, isLocalOnly: false, node: null, idempotencyKey);
    }

    /// <summary>Handles <c>POST /local/{key}</c> with the value as the body.</summary>
    public Task PostLocalAsync(HttpContext context, RequestTarget target)
    {
        if (!TryGetKeyAndNode(target, out string key, out string? node, out string? problem))
        {
            return Problems.WriteBadRequestAsync(context, problem);
        }

        return StoreBodyAsync(context, key, isLocalOnly: true, node, idempotencyKey: null);
    }

    /// <summary>Handles <c>POST /</c> with a form.</summary>
    public Task PostFormAsync(HttpContext context, RequestTarget target)
    {
        if (
            !target.HasNoParameters(out string? problem)
            || !IdempotencyKeys.TryRead(context.Request.Headers, out string? idempotencyKey, out problem)
        )
        {
            return Problems.WriteBadRequestAsync(context, problem);
        }

        return StoreFormAsync(context, isLocalOnly: false, node: null, idempotencyKey);
    }

    /// <summary>Handles <c>POST /local</c> with a form.</summary>
    public Task PostLocalFormAsync(HttpContext context, RequestTarget target)
    {
        if (!target.TryGetParameter("node", out string? node, out string? problem))
        {
            return Problems.WriteBadRequestAsync(context, problem);
        }

        return StoreFormAsync(context, isLocalOnly: true, node, idempotencyKey: null);
    }

    /// <summary>Handles <c>DELETE /local/{key}</c>.</summary>
    public async Task DeleteLocalAsync(HttpContext context, RequestTarget target)
    {
        if (!TryGetKeyAndNode(target, out string key, out string? node, out string? problem))
        {
            await Problems.WriteBadRequestAsync(context, problem);
            return;
        }

        if (RequestBody.ProblemWithCondition(context.Request.Headers) is { } error)
        {
            await Problems.WriteAsync(context, error);
            return;
        }

        WriteResult result = await namedNodeEntries.DeleteLocalAsync(node, key);
        await ResponseWriter.WriteAsync(context, result, node, WriteNoContentAsync);
    }

    private static bool TryGetKeyAndNode(
        RequestTarget target,
        out string key,
        out string? node,
        [NotNullWhen(false)] out string? problem
    )
    {
        node = null;
        return target.TryGetKey(out key, out problem) && target.TryGetParameter("node", out node, out problem);
    }

    private async Task StoreBodyAsync(
        HttpContext context,
        string key,
        bool isLocalOnly,
        string? node,
        string? idempotencyKey
    )
    {
        HttpRequest request = context.Request;
        ClientAccount account = context.GetAccount();
        if (RequestBody.ProblemWithCondition(request.Headers) is { } badHeaders)
        {
            await Problems.WriteAsync(context, badHeaders);
            return;
        }

        (byte[]? value, ApiProblem? error) = await RequestBody.ReadValueAsync(request, options.MaxValueBytes, account);
        if (value is null)
        {
            await Problems.WriteAsync(context, error!);
            return;
        }

        var write = new Write(key, value, request.ContentType);
        await StoreAsync(context, write, idempotencyKey, isLocalOnly, node);
    }

    private async Task StoreFormAsync(HttpContext context, bool isLocalOnly, string? node, string? idempotencyKey)
    {
        ClientAccount account = context.GetAccount();
        if (RequestBody.ProblemWithCondition(context.Request.Headers) is { } badHeaders)
        {
            await Problems.WriteAsync(context, badHeaders);
            return;
        }

        (PostedForm? form, ApiProblem? error) = await PostedForm.ReadAsync(
            context.Request,
            options.MaxValueBytes,
            account
        );
        if (form is null)
        {
            await Problems.WriteAsync(context, error!);
            return;
        }

        if (ProblemWithForm(context, form, isLocalOnly) is { } refused)
        {
            await Problems.WriteAsync(context, refused);
            return;
        }

        var write = new Write(form.Key, form.Value, form.ContentType, form.TimeToLive);
        await StoreAsync(context, write, idempotencyKey, isLocalOnly, node);
    }

    private static ApiProblem? ProblemWithForm(HttpContext context, PostedForm form, bool isLocalOnly)
    {
        if (isLocalOnly && form.TimeToLive is not null)
        {
            return ApiProblem.BadRequest("the field ttl is not allowed here: local-only entries do not expire");
        }

        return RequestAccess.ProblemWithWrites(context, [form.Key]);
    }

    private async Task StoreAsync(
        HttpContext context,
        Write write,
        string? idempotencyKey,
        bool isLocalOnly,
        string? node
    )
    {
        WriteResult result;
        if (isLocalOnly)
        {
            result = await namedNodeEntries.PutLocalAsync(node, write.Key, write.Value!, write.ContentType);
        }
        else
        {
            IdempotencyToken? idempotencyToken = IdempotencyKeys.CreateToken(context.Request, idempotencyKey, write);
            result = await writer.WriteAsync(context, Transaction.Of(write), idempotencyToken);
        }

        await ResponseWriter.WriteAsync(context, result, node, WriteStoredAsync);
    }

    private static Task WriteStoredAsync(HttpContext context, WriteResult result) =>
        ResponseWriter.WriteBodyAsync(context, KnownHeaders.PlainText, StoredBody);

    private static Task WriteNoContentAsync(HttpContext context, WriteResult result)
    {
        context.Response.StatusCode = StatusCodes.Status204NoContent;
        return Task.CompletedTask;
    }
}
