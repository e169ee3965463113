using System.Buffers;
using System.IO.Pipelines;
using Diststore.HttpApi.Responses;
using Diststore.Server.Access;
using Diststore.Server.Calls;
using Diststore.Server.Limits;
using Microsoft.AspNetCore.Http;
using ReadResult = System.IO.Pipelines.ReadResult;

namespace Diststore.HttpApi.Requests;

/// <summary>Reads request bodies into memory.</summary>
internal static class RequestBody
{
    /// <summary>
    /// Checks the headers of a body that is the value of an entry, and reads it. Returns the value or an error.
    /// Reserves the value's memory in <paramref name="account"/>.
    /// </summary>
    public static ValueTask<(byte[]? Value, ApiProblem? Error)> ReadValueAsync(
        HttpRequest request,
        int maxBytes,
        ClientAccount account
    )
    {
        if (ProblemWithHeaders(request) is { } badHeaders)
        {
            return new((null, badHeaders));
        }

        return ReadAsync(request, maxBytes, account, ApiProblem.ValueTooLarge(maxBytes));
    }

    /// <summary>
    /// Returns the bytes of a body, or an error. The error for more than <paramref name="maxBytes"/> is
    /// <paramref name="tooLong"/>.
    /// </summary>
    public static async ValueTask<(byte[]? Value, ApiProblem? Error)> ReadAsync(
        HttpRequest request,
        int maxBytes,
        ClientAccount account,
        ApiProblem tooLong
    )
    {
        if (request.ContentLength > maxBytes)
        {
            return (null, tooLong);
        }

        using var buffer = new BudgetedBuffer(account, maxBytes, request.ContentLength);
        ApiProblem? error = await FillAsync(buffer, request, account, tooLong);

        // Otherwise a client could hold back the end of a body, and write long after its token was revoked.
        if (TokenPrincipal.Of(request.HttpContext)?.Revoked.IsCancellationRequested == true)
        {
            error ??= ApiProblem.Unauthorized;
        }

        if (error is null)
        {
            return (buffer.ToArray(), null);
        }

        // Release the memory now, because a slow client can delay the end of the request.
        account.Reset();
        return (null, error);
    }

    /// <summary>Returns the error for a request whose body cannot be stored unchanged, or null.</summary>
    public static ApiProblem? ProblemWithHeaders(HttpRequest request)
    {
        if (request.Headers.ContentEncoding.Count > 0 && request.Headers.ContentEncoding != "identity")
        {
            return new ApiProblem(
                StatusCodes.Status415UnsupportedMediaType,
                ProblemType.UnsupportedMediaType,
                "Content-Encoding is not supported; send the value unencoded"
            );
        }

        // A partial PUT would replace the whole value (RFC 9110, section 14.5).
        if (request.Headers.ContentRange.Count > 0)
        {
            return ApiProblem.BadRequest("Content-Range is not supported; send the whole value");
        }

        if (request.ContentType is { } type && KnownHeaders.ProblemWithContentType(type) is { } problem)
        {
            return ApiProblem.BadRequest(problem);
        }

        return null;
    }

    /// <summary>Returns the error for a request with conditions on a route that would ignore them, or null.</summary>
    public static ApiProblem? ProblemWithCondition(IHeaderDictionary headers) =>
        ConditionalHeaders.HasCondition(headers)
            ? ApiProblem.BadRequest("If-Match and If-None-Match are only supported on /v1/kv/{key}")
            : null;

    private static async ValueTask<ApiProblem?> FillAsync(
        BudgetedBuffer buffer,
        HttpRequest request,
        ClientAccount account,
        ApiProblem tooLong
    )
    {
        PipeReader reader = request.BodyReader;
        Task<bool>? reserving = null;
        bool hasWaited = false;
        try
        {
            while (true)
            {
                if (!reader.TryRead(out ReadResult read))
                {
                    account.Receiving.BeginWait();
                    read = await reader.ReadAsync();
                    account.Receiving.EndWait();
                }

                if (reserving is null && buffer.Length + read.Buffer.Length > ClientAccount.FreeBytes)
                {
                    reserving = account.Budget.ReserveRestIfScarce(account, buffer.UnreservedBytes);
                    hasWaited = reserving is { IsCompleted: false };
                }

                bool hasRoom = reserving is null || await reserving;
                ApiProblem? error = hasRoom ? Append(buffer, read.Buffer, tooLong) : ApiProblem.Busy;
                reader.AdvanceTo(read.Buffer.End);
                if (error is not null || read.IsCompleted)
                {
                    // The client may have hung up during the wait, and written again. That shows only behind its body,
                    // and Kestrel reports it a moment later.
                    await Task.Delay(hasWaited ? WaitTimes.RetryPause : TimeSpan.Zero, account.Budget.Time);
                    return error;
                }
            }
        }
        catch (Exception exception)
            when (exception is (IOException or OperationCanceledException) and not BadHttpRequestException)
        {
            return ApiProblem.BadRequest("the body cannot be read: it was cut short, or its chunks are malformed");
        }
        finally
        {
            account.Receiving.End();
        }
    }

    private static ApiProblem? Append(BudgetedBuffer buffer, in ReadOnlySequence<byte> bytes, ApiProblem tooLong)
    {
        foreach (ReadOnlyMemory<byte> segment in bytes)
        {
            BufferResult result = buffer.Append(segment.Span);
            if (result != BufferResult.Done)
            {
                return result == BufferResult.TooLong ? tooLong : ApiProblem.Busy;
            }
        }

        return null;
    }
}
