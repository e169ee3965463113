using System.Text.Json;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;
using Diststore.HttpApi.Authorization;
using Diststore.HttpApi.Requests;
using Diststore.HttpApi.Responses;
using Diststore.HttpApi.Routing;
using Diststore.Server.Calls;
using Diststore.Server.Connections;
using Diststore.Server.Formats;
using Diststore.Server.Limits;
using Diststore.Server.Settings;
using Microsoft.AspNetCore.Http;

namespace Diststore.HttpApi.Endpoints;

/// <summary><c>POST /v1/read</c>: reads many keys.</summary>
internal sealed class MultiGetRoutes(ClusterCalls cluster, RequestStats stats, ServerOptions options)
{
    // The size of the JSON around the entries.
    private const int ResponseOverheadBytes = 64;

    // The size of the JSON for a key that was not found.
    private const int MissingEntryBytes = 8;

    // The size of the JSON of an entry without its key, media type and value.
    private const int EntryOverheadBytes = 160;

    // Longest JSON escape of a character, like \u0001.
    private const int MaxEscapeBytes = 6;

    private readonly ReadResponseWriter _responses = new(options);

    public async Task InvokeAsync(HttpContext context, RequestTarget target)
    {
        IHeaderDictionary headers = context.Request.Headers;
        if (
            !ConsistencyHeaders.TryRead(
                headers,
                target,
                ReadScope.Replicated,
                out ReadOptions readOptions,
                out string? problem
            )
        )
        {
            await Problems.WriteBadRequestAsync(context, problem);
            return;
        }

        ClientAccount account = context.GetAccount();
        (byte[]? body, ApiProblem? error) = await JsonBody.ReadAsync(context.Request, account);
        if (body is null || !MultiGetBody.TryRead(body, out string[]? keys, out error))
        {
            await Problems.WriteAsync(context, error!);
            return;
        }

        if (RequestAccess.ProblemWithReads(context, keys) is { } denied)
        {
            await Problems.WriteAsync(context, denied);
            return;
        }

        account.Release(body.Length);
        await ReadAsync(context, new MultiGetRequest(keys, readOptions));
    }

    private async Task ReadAsync(HttpContext context, MultiGetRequest query)
    {
        if (context.Features.Get<TrackedConnection>() is { } connection)
        {
            stats.OnManyKeysRead(connection.Stats, query.Keys);
        }

        MultiGetResult result = await cluster.ReadManyAsync(query, context.GetClient());

        // "Found" means here that the whole read has succeeded, even if some keys do not exist.
        if (result.Read.Outcome != ReadOutcome.Found)
        {
            await _responses.WriteResultAsync(context, result.Read);
            return;
        }

        for (int i = 0; i < result.Entries.Count; i++)
        {
            if (ApiProblem.IfPaged(query.Keys[i], result.Entries[i]?.Format) is { } paged)
            {
                await Problems.WriteAsync(context, paged with { Read = result.Read });
                return;
            }
        }

        await RespondAsync(context, query, result);
    }

    private Task RespondAsync(HttpContext context, MultiGetRequest query, MultiGetResult result)
    {
        _responses.CountForwarded(context, result.Read, query.Keys.Length);
        string[] keys = query.Keys;
        IHeaderDictionary headers = context.Response.Headers;
        headers.ContentType = KnownHeaders.Json;
        headers.CacheControl = KnownHeaders.NoStore;
        ResponseWriter.SetSandboxHeaders(headers);
        NodeHeaders.Set(headers, result.Read);
        int maxBodyBytes =
            ResponseOverheadBytes + result.Entries.Select((entry, i) => MaxJsonBytes(keys[i], entry)).Sum();

        // A long body is reserved before it is created, so that a refusal costs little.
        bool isLong = maxBodyBytes > ResponseWriter.PieceBytes;
        if (isLong && !context.GetAccount().TryReserve(maxBodyBytes + ResponseWriter.BufferedBytes))
        {
            return Problems.WriteAsync(context, ApiProblem.Busy);
        }

        ReadOnlyMemory<byte> body = JsonText.WriteObject(json => WriteEntries(json, keys, result), maxBodyBytes);
        return ResponseWriter.SendAsync(context, body, ignoresMemoryLimit: isLong);
    }

    private static void WriteEntries(Utf8JsonWriter json, string[] keys, MultiGetResult result)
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
            json.WriteString("contentType", KnownHeaders.MediaTypeOf(entry.Format));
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

    // Returns an upper bound for the size of an entry's JSON. The sum of these bounds fits into an int, because a
    // response has either at most about 20 MiB, or only a single value.
    private static int MaxJsonBytes(string key, Entry? entry)
    {
        if (entry is null)
        {
            return MissingEntryBytes;
        }

        int textLength = key.Length + KnownHeaders.MediaTypeOf(entry.Format).Length;
        int base64Bytes = (int)(4L * (entry.Value!.Length + 2L) / 3);
        return EntryOverheadBytes + (MaxEscapeBytes * textLength) + base64Bytes;
    }
}
