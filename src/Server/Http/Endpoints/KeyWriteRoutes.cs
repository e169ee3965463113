using System.Diagnostics.CodeAnalysis;
using System.Globalization;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Server.Http.Requests;
using Diststore.Server.Http.Responses;
using Diststore.Server.Http.Routing;
using Diststore.Server.Limits;
using Diststore.Server.Settings;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;

namespace Diststore.Server.Http.Endpoints;

/// <summary><c>PUT</c>, <c>DELETE</c>, <c>PATCH</c> and <c>POST /v1/kv/{key}</c>: writes of one key.</summary>
internal sealed class KeyWriteRoutes(IdempotentWriter writer, ServerOptions options, MemoryLimiter memory)
{
    public Task InvokeAsync(HttpContext context, RequestTarget target)
    {
        HttpRequest request = context.Request;
        if (
            !target.TryGetKey(out string key, out string? problem)
            || !TryReadOperation(request.Method, key, target, out Write? write, out problem)
            || !ConditionalHeaders.TryRead(request.Headers, out Condition? condition, out problem)
            || !IdempotencyKeys.TryRead(request.Headers, out string? idempotencyKey, out problem)
        )
        {
            return Problems.WriteAsync(context, ApiProblem.BadRequest(problem));
        }

        write = write with { Condition = condition };
        if (request.IsPut())
        {
            return PutAsync(context, write, idempotencyKey);
        }

        // The length can be unknown: chunks, or an HTTP/2 request that is not complete with its headers.
        bool hasBody = request.ContentLength is { } length
            ? length > 0
            : context.Features.GetRequiredFeature<IHttpRequestBodyDetectionFeature>().CanHaveBody;
        return hasBody
            ? Problems.WriteAsync(
                context,
                ApiProblem.BadRequest($"{request.Method} takes no body here") with
                {
                    Closes = true,
                }
            )
            : WriteAsync(context, write, idempotencyKey);
    }

    private static bool TryReadOperation(
        string method,
        string key,
        RequestTarget target,
        [NotNullWhen(true)] out Write? write,
        [NotNullWhen(false)] out string? problem
    )
    {
        Expiry expiry = default;
        long increment = 0;
        Span<string?> values = [null, null];
        bool isValid = method switch
        {
            "PUT" => target.TryGetParameters(["ttl", "expiresAt"], values, out problem)
                && Expiry.TryParse(values[0], values[1], out expiry, out problem),
            "PATCH" => target.TryGetParameters(["ttl", "expiresAt"], values, out problem)
                && Expiry.TryParseChange(values[0], values[1], out expiry, out problem),
            "POST" => target.TryGetParameters(["ttl", "add"], values, out problem)
                && Expiry.TryParse(values[0], null, out expiry, out problem)
                && TryParseNumber(values[1], out increment, out problem),
            _ => target.TryGetNoParameters(out problem),
        };
        WriteKind kind =
            method == "PATCH" ? WriteKind.Touch
            : method == "POST" ? WriteKind.Add
            : WriteKind.PutOrDelete;
        write = isValid
            ? new Write(key, null, null, expiry.Duration, ExpiresAt: expiry.At, Kind: kind, Increment: increment)
            : null;
        return isValid;
    }

    // Accepts only the text that the stored value will have.
    private static bool TryParseNumber(string? text, out long number, [NotNullWhen(false)] out string? problem)
    {
        number = 0;
        problem =
            text is null ? "POST requires the parameter add, a whole number; use PUT to store a value"
            : long.TryParse(text, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out number)
            && number.ToString(CultureInfo.InvariantCulture) == text
                ? null
            : "the parameter add takes a signed 64-bit integer in decimal, without a plus sign or leading zeros";
        return problem is null;
    }

    private async Task PutAsync(HttpContext context, Write write, string? idempotencyKey)
    {
        HttpRequest request = context.Request;
        using MemoryLease lease = memory.OpenForBody(request.ContentLength);
        ApiProblem? error = RequestBody.ProblemWithHeaders(request);
        (byte[]? value, error) = error is null
            ? await RequestBody.ReadAsync(request, options.MaxValueBytes, lease)
            : (null, error);
        if (value is null)
        {
            await Problems.WriteAsync(context, error!);
            return;
        }

        await WriteAsync(context, write with { Value = value, ContentType = request.ContentType }, idempotencyKey);
    }

    private async Task WriteAsync(HttpContext context, Write write, string? idempotencyKey)
    {
        IdempotencyToken? token = IdempotencyKeys.CreateToken(context.Request, idempotencyKey, write);
        WriteResult result = await writer.WriteAsync(
            context,
            Transaction.Of(write, token) with
            {
                MaxBytes = options.MaxValueBytes,
            }
        );
        await ResponseWriter.WriteAsync(context, result, null, static (context, result) =>
        {
            if (result.Results is [{ Number: { } number }])
            {
                return ResponseWriter.WriteBodyAsync(context, KnownHeaders.PlainText, IntegerText(number));
            }

            bool creates = context.Request.IsPut() && result.Outcome == WriteOutcome.Created;
            context.Response.StatusCode = creates ? StatusCodes.Status201Created : StatusCodes.Status204NoContent;
            return Task.CompletedTask;
        });
    }

    private static byte[] IntegerText(long number) =>
        System.Text.Encoding.ASCII.GetBytes(number.ToString(CultureInfo.InvariantCulture));
}
