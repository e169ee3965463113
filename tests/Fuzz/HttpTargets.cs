using System.Globalization;
using System.Text;
using System.Text.Unicode;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;
using Diststore.HttpApi.Authorization;
using Diststore.HttpApi.Changes;
using Diststore.HttpApi.Requests;
using Diststore.HttpApi.Responses;
using Diststore.HttpApi.Routing;
using Diststore.HttpApi.Settings;
using Diststore.Server.Access;
using Diststore.Server.Formats;
using Diststore.Server.Limits;
using Microsoft.AspNetCore.Http;

namespace Diststore.Fuzz;

/// <summary>Parsers of request lines, headers and forms.</summary>
internal static class HttpTargets
{
    private const int MaxValueBytes = 4096;
    private const int MaxHeaders = 64;

    private static readonly string[] Parameters =
    [
        "consistency",
        "prefix",
        "after",
        "limit",
        "since",
        "ttl",
        "expiresAt",
        "node",
    ];
    private static readonly byte[] Value = new byte[100];
    private static readonly Entry Stored = new("k", Value, null, new LogPosition(1, 2));
    private static readonly HostCheck Hosts = new([HttpApiOptions.Localhost, "a.example"]);

    /// <summary>Returns an account with more memory than any input needs.</summary>
    public static ClientAccount NewAccount() => new(new MemoryBudget(1L << 32, TimeProvider.System), static _ => { });

    /// <summary>A request target, with a key in its path and parameters. They survive being written again.</summary>
    public static bool ParseRequestTarget(byte[] input)
    {
        if (!RequestTarget.TryParse(Encoding.Latin1.GetString(input), out RequestTarget target, out string? problem))
        {
            Assert.NotEmpty(problem);
            return false;
        }

        Assert.StartsWith("/", target.Path.ToString(), StringComparison.Ordinal);
        Assert.InRange(target.Authority.Length, 0, input.Length);
        bool isKey = (target with { KeyStart = 1 }).TryGetKey(out string key, out problem);
        Assert.Equal(isKey, problem is null);
        if (isKey)
        {
            Assert.Null(KeyRules.FindError(key));
            Assert.True(
                (Parse($"/{Uri.EscapeDataString(key)}") with { KeyStart = 1 }).TryGetKey(out string same, out _)
            );
            Assert.Equal(key, same);
        }

        string?[] values = new string?[Parameters.Length];
        bool isQuery = target.TryGetParameters(Parameters, values, out problem);
        Assert.Equal(isQuery, problem is null);
        if (isQuery)
        {
            string?[] same = new string?[Parameters.Length];
            IEnumerable<string> query = Parameters
                .Zip(values)
                .Where(static parameter => parameter.Second is not null)
                .Select(static parameter => $"{parameter.First}={Uri.EscapeDataString(parameter.Second!)}");
            Assert.True(Parse($"/?{string.Join('&', query)}").TryGetParameters(Parameters, same, out _));
            Assert.Equal(values, same);
            CheckPosition(values[4]);
            CheckExpiry(values[5], values[6]);
        }

        return isKey && isQuery;
    }

    /// <summary>The headers of a request, a line each.</summary>
    public static bool ParseHeaders(byte[] input)
    {
        var context = new DefaultHttpContext();
        IHeaderDictionary headers = context.Request.Headers;
        foreach (string line in Encoding.Latin1.GetString(input).Split('\n').Take(MaxHeaders))
        {
            int colon = line.IndexOf(':', StringComparison.Ordinal);
            if (colon > 0)
            {
                headers.Append(line[..colon], line[(colon + 1)..].Trim());
            }
        }

        bool isCondition = ConditionalHeaders.TryRead(headers, out Condition? condition, out string? problem);
        Assert.Equal(isCondition, problem is null);
        foreach (VersionMatch match in new[] { condition?.IfMatch, condition?.IfNoneMatch }.OfType<VersionMatch>())
        {
            Assert.InRange(match.Versions.Length, 0, VersionMatch.MaxVersions);
            Assert.DoesNotContain(LogPosition.Zero, match.Versions);
        }

        bool isConsistency = ConsistencyHeaders.TryRead(
            headers,
            consistency: null,
            ReadScope.Replicated,
            out ReadOptions options,
            out problem
        );
        Assert.Equal(isConsistency, problem is null);
        Assert.True(
            options is { MaxAge: null or { Ticks: >= 0 }, MaxStale.Ticks: >= 0, MinSequence: >= 0 },
            $"{options}"
        );

        bool isIdempotencyKey = IdempotencyKeys.TryRead(headers, out string? key, out problem);
        Assert.Equal(isIdempotencyKey, problem is null);
        if (isIdempotencyKey && key is not null)
        {
            string quoted = key.Replace("\\", "\\\\", StringComparison.Ordinal)
                .Replace("\"", "\\\"", StringComparison.Ordinal);
            Assert.True(
                IdempotencyKeys.TryRead(
                    new HeaderDictionary { [KnownHeaders.IdempotencyKey] = $"\"{quoted}\"" },
                    out string? same,
                    out _
                )
            );
            Assert.Equal(key, same);
        }

        CheckRange(context);
        _ = new TokenAuthenticator(requiresTokens: true).Find(headers.Authorization);
        _ = Hosts.FindProblem(context.Request, default, requiresTokens: false);
        _ = RequestBody.ProblemWithHeaders(context.Request);
        _ = ChangeFormat.Of(context.Request);
        return isCondition && isConsistency && isIdempotencyKey;
    }

    /// <summary>A form. The first line is its <c>Content-Type</c>. The fields survive being written again.</summary>
    public static bool ParseForm(byte[] input)
    {
        int end = Math.Max(0, input.AsSpan().IndexOf((byte)'\n'));
        if (
            ReadForm(Encoding.Latin1.GetString(input.AsSpan(0, end)), input[Math.Min(end + 1, input.Length)..])
            is not { } form
        )
        {
            return false;
        }

        Assert.Null(KeyRules.FindError(form.Key));
        Assert.Null(KnownHeaders.ProblemWithContentType(form.ContentType));
        Assert.InRange(form.Value.Length, 0, MaxValueBytes);
        if (Utf8.IsValid(form.Value))
        {
            string timeToLive = form.TimeToLive is { } time ? $"&ttl={Seconds(time)}" : "";
            string fields =
                $"key={Uri.EscapeDataString(form.Key)}&value={Uri.EscapeDataString(Encoding.UTF8.GetString(form.Value))}{timeToLive}";
            PostedForm? same = ReadForm("application/x-www-form-urlencoded", Encoding.ASCII.GetBytes(fields));
            Assert.Equal((form.Key, form.TimeToLive), (same?.Key, same?.TimeToLive));
            Assert.Equal(form.Value, same!.Value);
        }

        return true;
    }

    private static PostedForm? ReadForm(string contentType, byte[] body)
    {
        HttpRequest request = new DefaultHttpContext().Request;
        (request.ContentType, request.ContentLength, request.Body) = (contentType, body.Length, new MemoryStream(body));
        (PostedForm? form, ApiProblem? error) = PostedForm
            .ReadAsync(request, MaxValueBytes, NewAccount())
            .AsTask()
            .GetAwaiter()
            .GetResult();
        Assert.True(form is null != error is null, "a form is either read or refused");
        Assert.InRange(error?.Status ?? StatusCodes.Status400BadRequest, 400, 499);
        return form;
    }

    private static RequestTarget Parse(string raw)
    {
        Assert.True(RequestTarget.TryParse(raw, out RequestTarget target, out _));
        return target;
    }

    private static string Seconds(TimeSpan time) =>
        ((decimal)time.Ticks / TimeSpan.TicksPerSecond).ToString(CultureInfo.InvariantCulture);

    private static void CheckPosition(string? since)
    {
        if (since is not null && ResumeToken.TryParse(since, out ResumeToken token))
        {
            Assert.Equal(since, token.ToString());
        }
    }

    private static void CheckExpiry(string? ttl, string? expiresAt)
    {
        if (!Expiry.TryParse(ttl, expiresAt, out Expiry expiry, out string? problem))
        {
            Assert.NotEmpty(problem);
        }
        else if (expiry.Duration is { } duration)
        {
            Assert.InRange(duration, TimeSpan.FromTicks(1), Write.MaxTimeToLive);
            Assert.True(TimeToLive.TryParse(Seconds(duration), out TimeSpan? same, out _));
            Assert.Equal<TimeSpan?>(duration, same);
        }
        else if (expiry.At is { } at)
        {
            Assert.Equal<DateTimeOffset?>(at, Rfc3339.Parse(at.ToString("O")));
        }
    }

    private static void CheckRange(HttpContext context)
    {
        ReadOnlyMemory<byte> body = Value;
        bool isInside = ByteRange.TryApply(context.Request.Headers, Stored, context.Response, ref body);
        bool isPartial = context.Response.StatusCode == StatusCodes.Status206PartialContent;
        Assert.True(isInside || !isPartial, "a range outside of the value is refused");
        Assert.InRange(body.Length, isPartial ? 1 : Value.Length, Value.Length);
    }
}
