using System.Text.Json;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Server.Connections;
using Diststore.Server.Formats;
using Diststore.Server.Http.Authorization;
using Diststore.Server.Http.Requests;
using Diststore.Server.Http.Responses;
using Diststore.Server.Http.Routing;
using Diststore.Server.Limits;
using Diststore.Server.Settings;
using Microsoft.AspNetCore.Http;

namespace Diststore.Server.Http.Endpoints;

/// <summary><c>POST /v1/read</c>: reads many keys.</summary>
internal sealed class MultiGetRoutes(
    IDiststore diststore,
    RequestStats activity,
    ServerOptions options,
    MemoryLimiter memory
)
{
    // JSON of an entry without its key, media type and value.
    private const int EntryOverheadBytes = 160;

    // Longest JSON escape of a character, like \u0001.
    private const int MaxEscapeBytes = 6;

    private readonly ReadResponseWriter _responses = new(options);

    public Task InvokeAsync(HttpContext context, RequestTarget target) =>
        ConsistencyHeaders.TryRead(
            context.Request.Headers,
            target,
            ReadScope.Replicated,
            out ReadOptions read,
            out string? problem
        )
            ? ReadAsync(context, read)
            : Problems.WriteAsync(context, ApiProblem.BadRequest(problem));

    private async Task ReadAsync(HttpContext context, ReadOptions read)
    {
        string[]? keys = null;
        using (MemoryLease lease = memory.OpenForBody(context.Request.ContentLength))
        {
            (byte[]? body, ApiProblem? error) = await JsonBody.ReadAsync(context.Request, lease);
            if (body is null || !MultiGetBody.TryRead(body, out keys, out error))
            {
                await Problems.WriteAsync(context, error!);
                return;
            }

            if (RequestAccess.ProblemWithReads(context, keys) is { } denied)
            {
                await Problems.WriteAsync(context, denied);
                return;
            }
        }

        await ReadAsync(context, new MultiGetRequest(keys, read));
    }

    private async Task ReadAsync(HttpContext context, MultiGetRequest query)
    {
        if (context.Features.Get<TrackedConnection>() is { } connection)
        {
            activity.OnKeys(connection.Activity, query.Keys);
        }

        MultiGetResult result = await diststore.ReadManyAsync(query, context.RequestAborted);
        await (
            result.Read.Outcome == ReadOutcome.Found
                ? RespondAsync(context, query, result)
                : _responses.Write(context, result.Read)
        );
    }

    private Task RespondAsync(HttpContext context, MultiGetRequest query, MultiGetResult result)
    {
        _responses.CountForwarded(context, result.Read, query.Keys.Length);
        string[] keys = query.Keys;
        IHeaderDictionary headers = context.Response.Headers;
        headers.ContentType = KnownHeaders.Json;
        headers.CacheControl = KnownHeaders.NoStore;
        ResponseWriter.SetValueHeaders(headers);
        NodeHeaders.Set(headers, result.Read);
        int bytes = 64 + result.Entries.Select((entry, i) => MaxBytes(keys[i], entry)).Sum();
        return bytes > ResponseWriter.PieceBytes
            ? SendLargeAsync(context, query, result, bytes)
            : ResponseWriter.SendAsync(
                context,
                JsonText.LargeObject(json => Write(json, keys, result), bytes),
                isFree: false
            );
    }

    // Reserves the memory before it creates the response.
    private async Task SendLargeAsync(HttpContext context, MultiGetRequest query, MultiGetResult result, int bytes)
    {
        using MemoryLease lease = MemoryWait.Open(context, memory);
        if (!lease.TryHold(bytes + ResponseWriter.BufferedBytes))
        {
            await MemoryWait.RetryOrReject(context, bytes + ResponseWriter.BufferedBytes, () =>
                ReadAsync(context, query)
            );
            return;
        }

        ReadOnlyMemory<byte> body = JsonText.LargeObject(json => Write(json, query.Keys, result), bytes);
        lease.Release(bytes - body.Length);
        await ResponseWriter.SendAsync(context, body, lease);
    }

    private static void Write(Utf8JsonWriter json, string[] keys, MultiGetResult result)
    {
        json.WriteStartArray("entries");
        for (int i = 0; i < result.Entries.Count; i++)
        {
            if (result.Entries[i] is not { } entry)
            {
                json.WriteNullValue();
                continue;
            }

            json.WriteStartObject();
            json.WriteString("key", keys[i]);
            json.WriteString("version", entry.Version.ToString());
            json.WriteString("contentType", KnownHeaders.MediaTypeOf(entry.ContentType));
            json.WriteNumber("size", entry.Value!.Length);
            json.WriteBase64String("value", entry.Value);
            json.WriteString("expiresAt", entry.ExpiresAt is { } at ? Rfc3339.Format(at) : null);
            json.WriteEndObject();
        }

        json.WriteEndArray();
        if (result.Next is { } next)
        {
            json.WriteNumber("next", next);
        }
        else
        {
            json.WriteNull("next");
        }
    }

    // The response has at most about 20 MiB, or one value of the maximum size.
    private static int MaxBytes(string key, Entry? entry) =>
        entry is null
            ? 8
            : EntryOverheadBytes
                + (MaxEscapeBytes * (key.Length + KnownHeaders.MediaTypeOf(entry.ContentType).Length))
                + (int)(4L * (entry.Value!.Length + 2L) / 3);
}
