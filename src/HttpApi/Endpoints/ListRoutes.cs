using System.Diagnostics.CodeAnalysis;
using System.IO.Hashing;
using System.Runtime.CompilerServices;
using System.Text;
using System.Text.Json;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;
using Diststore.HttpApi.Authorization;
using Diststore.HttpApi.Requests;
using Diststore.HttpApi.Responses;
using Diststore.HttpApi.Routing;
using Diststore.Redis.Commands;
using Diststore.Server.Calls;
using Diststore.Server.Formats;
using Diststore.Server.Settings;
using Microsoft.AspNetCore.Http;
using Microsoft.Net.Http.Headers;

namespace Diststore.HttpApi.Endpoints;

/// <summary><c>GET /v1/kv</c>: lists the cluster's keys page by page.</summary>
internal sealed class ListRoutes(ClusterCalls cluster, ServerOptions options)
{
    private const int DefaultLimit = 100;

    // A rough size in bytes, used both for the JSON around the list of keys and for the JSON of one listed key without
    // its value. The estimate only sets the initial capacity of a buffer.
    private const int OverheadBytes = 128;

    // The position of a cached page moves with each write to any key. Its response follows after this time.
    private static readonly TimeSpan MaxPositionAge = TimeSpan.FromMilliseconds(250);

    private readonly ReadResponseWriter _responses = new(options);

    // The responses of cached pages. Each lives as long as the keys of its page.
    private readonly ConditionalWeakTable<ListedKey[], Rendered> _rendered = [];

    public Task InvokeAsync(HttpContext context, RequestTarget target)
    {
        ReadOnlySpan<string> names =
        [
            "prefix",
            "after",
            "limit",
            ConsistencyHeaders.Consistency,
            "values",
            "count",
            "match",
        ];
        Span<string?> parameters = [null, null, null, null, null, null, null];
        if (!target.TryGetParameters(names, parameters, out string? problem))
        {
            return Problems.WriteBadRequestAsync(context, problem);
        }

        string prefix = parameters[0] ?? "";
        string? after = parameters[1] is "" ? null : parameters[1]; // an empty "after" asks for the first page
        string? limitText = parameters[2];
        string? consistency = parameters[3];
        string? values = parameters[4]?.ToLowerInvariant(); // Python and .NET write True
        string? count = parameters[5]?.ToLowerInvariant();
        byte[]? pattern = parameters[6] is { } match ? Encoding.UTF8.GetBytes(match) : null;
        if (limitText == "0")
        {
            // Only the position, which reveals no key.
            return ListAsync(context, ListQuery.OfTotals, pattern: null);
        }

        IHeaderDictionary headers = context.Request.Headers;
        if (
            !ConsistencyHeaders.TryRead(
                headers,
                consistency,
                ReadScope.Replicated,
                out ReadOptions readOptions,
                out problem
            )
            || !TryGetFields(values, count, out ListFields fields, out problem)
            || !TryGetLimit(limitText, fields, out int limit, out problem)
        )
        {
            return Problems.WriteBadRequestAsync(context, problem);
        }

        if (pattern is not null && (fields == ListFields.Count || pattern.Length > Glob.MaxBytes))
        {
            problem = $"the parameter match takes at most {Glob.MaxBytes} bytes, and does not go with count";
            return Problems.WriteBadRequestAsync(context, problem);
        }

        // Only the keys that begin like the pattern are read.
        string patternStart = Encoding.UTF8.GetString(Glob.PrefixOf(pattern));
        prefix = patternStart.StartsWith(prefix, StringComparison.Ordinal) ? patternStart : prefix;
        if (RequestAccess.NarrowToTokenPrefix(context, ref prefix) is { } denied)
        {
            return Problems.WriteAsync(context, denied);
        }

        // A listing is either normal or strong. If the request asks for any consistency but the default, such as a
        // maximum age, the listing is strong, because a strong listing meets every requirement of freshness.
        var query = new ListQuery(prefix, after, limit, !readOptions.AcceptsDefaultConsistency, fields, readOptions);
        return ListAsync(context, query, pattern);
    }

    private static bool TryGetFields(
        string? values,
        string? count,
        out ListFields fields,
        [NotNullWhen(false)] out string? problem
    )
    {
        fields = ListFields.Keys;
        problem = null;
        if (values is not (null or "true" or "false"))
        {
            problem = "the parameter values takes true or false";
        }
        else if (count is not (null or "true" or "false"))
        {
            problem = "the parameter count takes true or false";
        }
        else if (values == "true" && count == "true")
        {
            problem = "the parameters values and count do not go together";
        }
        else if (values == "true")
        {
            fields = ListFields.Values;
        }
        else if (count == "true")
        {
            fields = ListFields.Count;
        }

        return problem is null;
    }

    private static bool TryGetLimit(
        string? text,
        ListFields fields,
        out int limit,
        [NotNullWhen(false)] out string? problem
    )
    {
        if (text is not null && fields == ListFields.Count)
        {
            limit = 0;
            problem = "the parameters limit and count do not go together: a count returns where to continue";
            return false;
        }

        return LimitParameter.TryParse(text, DefaultLimit, ListQuery.MaxLimit, out limit, out problem);
    }

    private async Task ListAsync(HttpContext context, ListQuery query, byte[]? pattern)
    {
        Reply<ListResult> reply = await cluster.ListAsync(query, context.GetClient());
        if (reply.IsRefused)
        {
            await Problems.WriteAsync(context, ApiProblem.OfRead(reply.Refusal, reply.Node));
            return;
        }

        ListResult page = reply.Value;
        Rendered rendered = FindOrRender(query, page, pattern, reply.Node);
        ForwardReason reason = query.IsStrong ? ForwardReason.Request : page.ForwardReason;
        var read = new ReadResult(
            ReadOutcome.Found,
            Entry: null,
            reply.Node,
            Detail: null,
            page.Age,
            reason,
            page.IsStored
        );
        _responses.SetListingHeaders(context, read, rendered.ETag);
        bool isUnchanged =
            EntityTagHeaderValue.TryParseList(
                context.Request.Headers.IfNoneMatch,
                out IList<EntityTagHeaderValue>? known
            ) && known.Any(tag => tag.Tag == "*" || rendered.ETag.AsSpan().EndsWith(tag.Tag));
        if (isUnchanged)
        {
            context.Response.StatusCode = StatusCodes.Status304NotModified;
            return;
        }

        context.Response.Headers.ContentType = KnownHeaders.Json;
        await ResponseWriter.SendAsync(context, rendered.Body, ignoresMemoryLimit: false);
    }

    private Rendered FindOrRender(ListQuery query, ListResult page, byte[]? pattern, string node)
    {
        // All empty pages have the same array, and a master keeps only first pages for strong listings.
        bool isLater = query is { IsStrong: true, After: not null };
        if (isLater || pattern is not null || page.Keys is [] || node != options.Name)
        {
            return Render(query, page, pattern);
        }

        if (!_rendered.TryGetValue(page.Keys, out Rendered? rendered) || IsOutdated(rendered))
        {
            rendered = Render(query, page, pattern);
            _rendered.AddOrUpdate(page.Keys, rendered);
        }

        return rendered;

        bool IsOutdated(Rendered known) =>
            known.Position != page.Position
            && (query.IsStrong || cluster.Time.GetElapsedTime(known.At) > MaxPositionAge);
    }

    private Rendered Render(ListQuery query, ListResult page, byte[]? pattern)
    {
        if (pattern is not null)
        {
            ListedKey[] matches = Array.FindAll(page.Keys, listed =>
                Glob.Matches(pattern, Encoding.UTF8.GetBytes(listed.Key))
            );
            page = page with { Keys = matches };
        }

        byte[] body = query.Fields == ListFields.Count ? CountJson(page) : KeysJson(page, query.Fields);

        // The tag is weak, because it leaves out the position at the end of the body.
        int end = query.Fields == ListFields.Count ? body.Length : body.AsSpan().LastIndexOf("\"id\":"u8);
        string tag = $"W/\"{XxHash128.HashToUInt128(body.AsSpan(0, end)):x32}\"";
        return new Rendered(body, tag, page.Position, cluster.Time.GetTimestamp());
    }

    private static byte[] CountJson(ListResult page) =>
        JsonText.Serialize(new CountResponse(page.Count, page.ValueBytes, page.Next));

    private static int EstimateJsonBytes(ListedKey listed)
    {
        int base64Bytes = 4 * (listed.Value?.Length ?? 0) / 3;
        return OverheadBytes + base64Bytes;
    }

    private static void WriteValue(Utf8JsonWriter json, ListedKey listed)
    {
        if (ApiProblem.IfPaged(listed.Key, listed.Format) is { } paged)
        {
            json.WriteString("valueError", paged.Detail);
            return;
        }

        json.WriteBase64String("value", listed.Value);
    }

    private static byte[] KeysJson(ListResult page, ListFields fields)
    {
        int capacity = OverheadBytes + page.Keys.Sum(EstimateJsonBytes);
        return JsonText.WriteObject(Write, capacity).ToArray();

        void Write(Utf8JsonWriter json)
        {
            json.WriteStartArray("keys");
            foreach (ListedKey listed in page.Keys)
            {
                json.WriteStartObject();
                json.WriteString("key", listed.Key);
                json.WriteString("version", listed.Version.ToString());
                json.WriteNumber("size", listed.SizeBytes);
                json.WriteString("contentType", KnownHeaders.MediaTypeOf(listed.Format));
                json.WriteString("expiresAt", listed.ExpiresAt is { } at ? Rfc3339.Format(at) : null);
                if (fields == ListFields.Values)
                {
                    WriteValue(json, listed);
                }

                json.WriteEndObject();
            }

            json.WriteEndArray();
            json.WriteString("next", page.Next);

            // The client can pass this position to GET /v1/changes, to get the changes after this page was read.
            json.WriteString("id", page.Position.ToString());
        }
    }

    // At is a timestamp.
    private sealed record Rendered(byte[] Body, string ETag, LogPosition Position, long At);
}
