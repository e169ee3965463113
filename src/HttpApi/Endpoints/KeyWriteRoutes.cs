using System.Diagnostics.CodeAnalysis;
using System.Globalization;
using System.Text;
using Diststore.Core.Model.Writes;
using Diststore.HttpApi.Requests;
using Diststore.HttpApi.Responses;
using Diststore.HttpApi.Routing;
using Diststore.Server.Limits;
using Diststore.Server.Settings;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;

namespace Diststore.HttpApi.Endpoints;

/// <summary>
/// Writes of one key at <c>/v1/kv/{key}</c>: <c>PUT</c> stores a value, <c>DELETE</c> deletes it, <c>PATCH</c> changes
/// its expiry, and <c>POST</c> adds to a number.
/// </summary>
internal sealed class KeyWriteRoutes(IdempotentWriter writer, ServerOptions options)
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
            return Problems.WriteBadRequestAsync(context, problem);
        }

        write = write with { Condition = condition };
        if (request.IsPut())
        {
            return PutAsync(context, write, idempotencyKey);
        }

        bool mayHaveBody = context.Features.GetRequiredFeature<IHttpRequestBodyDetectionFeature>().CanHaveBody;
        return mayHaveBody
            ? WriteIfBodyIsEmptyAsync(context, write, idempotencyKey)
            : WriteAsync(context, write, idempotencyKey);
    }

    // Some libraries send every body in chunks, also an empty one.
    private async Task WriteIfBodyIsEmptyAsync(HttpContext context, Write write, string? idempotencyKey)
    {
        ApiProblem hasBody = ApiProblem.BadRequest($"{context.Request.Method} takes no body here") with
        {
            ClosesConnection = true,
        };
        (_, ApiProblem? error) = await RequestBody.ReadAsync(
            context.Request,
            maxBytes: 0,
            context.GetAccount(),
            hasBody
        );
        await (error is null ? WriteAsync(context, write, idempotencyKey) : Problems.WriteAsync(context, error));
    }

    // Creates the write from the method and the query. The write's Value is null here. For DELETE it stays null, which
    // makes the write a delete. For PUT, PutAsync sets the value later.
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
        Span<string?> parameters = [null, null];
        bool isValid = method switch
        {
            "PUT" => target.TryGetParameters(["ttl", "expiresAt"], parameters, out problem)
                && Expiry.TryParse(parameters[0], parameters[1], out expiry, out problem),
            "PATCH" => target.TryGetParameters(["ttl", "expiresAt"], parameters, out problem)
                && Expiry.TryParseChange(parameters[0], parameters[1], out expiry, out problem),
            "POST" => target.TryGetParameters(["ttl", "add"], parameters, out problem)
                && Expiry.TryParse(parameters[0], expiresAt: null, out expiry, out problem)
                && TryParseIncrement(parameters[1], out increment, out problem),
            _ => target.HasNoParameters(out problem),
        };
        write = null;
        if (isValid)
        {
            WriteKind kind = method switch
            {
                "PATCH" => WriteKind.Touch,
                "POST" => WriteKind.Add,
                _ => WriteKind.PutOrDelete,
            };
            write = new Write(
                key,
                Value: null,
                TimeToLive: expiry.Duration,
                ExpiresAt: expiry.At,
                Kind: kind,
                Increment: increment
            );
        }

        return isValid;
    }

    // Parses the parameter "add". Accepts only the form in which numbers are stored: no plus sign, no leading zeros.
    private static bool TryParseIncrement(string? text, out long number, [NotNullWhen(false)] out string? problem)
    {
        if (text is null)
        {
            number = 0;
            problem = "POST requires the parameter add, a whole number; use PUT to store a value";
            return false;
        }

        bool isNumber = long.TryParse(text, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out number);
        if (!isNumber || number.ToString(CultureInfo.InvariantCulture) != text)
        {
            problem =
                "the parameter add takes a signed 64-bit integer in decimal, without a plus sign or leading zeros";
            return false;
        }

        problem = null;
        return true;
    }

    private async Task PutAsync(HttpContext context, Write write, string? idempotencyKey)
    {
        HttpRequest request = context.Request;
        ClientAccount account = context.GetAccount();
        (byte[]? value, ApiProblem? error) = await RequestBody.ReadValueAsync(request, options.MaxValueBytes, account);
        if (value is null)
        {
            await Problems.WriteAsync(context, error!);
            return;
        }

        await WriteAsync(context, write with { Value = value, ContentType = request.ContentType }, idempotencyKey);
    }

    private async Task WriteAsync(HttpContext context, Write write, string? idempotencyKey)
    {
        IdempotencyToken? idempotencyToken = IdempotencyKeys.CreateToken(context.Request, idempotencyKey, write);
        WriteResult result = await writer.WriteAsync(context, Transaction.Of(write), idempotencyToken);
        await ResponseWriter.WriteAsync(context, result, requestedNode: null, WriteSuccessAsync);
    }

    private static Task WriteSuccessAsync(HttpContext context, WriteResult result)
    {
        // Only POST, which adds to a number, has a body in its response: the new number.
        if (result.Results is [var operation] && operation.Number is { } number)
        {
            byte[] body = Encoding.ASCII.GetBytes(number.ToString(CultureInfo.InvariantCulture));
            return ResponseWriter.WriteBodyAsync(context, KnownHeaders.PlainText, body);
        }

        bool isCreated = context.Request.IsPut() && result.Outcome == WriteOutcome.Created;
        context.Response.StatusCode = isCreated ? StatusCodes.Status201Created : StatusCodes.Status204NoContent;
        return Task.CompletedTask;
    }
}
