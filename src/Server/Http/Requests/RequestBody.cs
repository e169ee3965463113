using System.Buffers;
using System.IO.Pipelines;
using Diststore.Server.Connections;
using Diststore.Server.Http.Responses;
using Diststore.Server.Limits;
using Microsoft.AspNetCore.Http;
using ReadResult = System.IO.Pipelines.ReadResult;

namespace Diststore.Server.Http.Requests;

/// <summary>Reads request bodies into memory.</summary>
internal static class RequestBody
{
    /// <summary>
    /// Checks the headers of a body that is the value of an entry, and reads it. Returns the value or an error.
    /// Reserves the value's memory in <paramref name="lease"/>.
    /// </summary>
    public static ValueTask<(byte[]? Value, ApiProblem? Error)> ReadValueAsync(
        HttpRequest request,
        int maxBytes,
        MemoryLease lease
    )
    {
        if (ProblemWithHeaders(request) is { } badHeaders)
        {
            return new((null, badHeaders));
        }

        return ReadAsync(request, maxBytes, lease, ApiProblem.ValueTooLarge(maxBytes));
    }

    /// <summary>
    /// Returns the bytes of a body, or an error. The error for more than <paramref name="maxBytes"/> is
    /// <paramref name="tooLong"/>.
    /// </summary>
    public static async ValueTask<(byte[]? Value, ApiProblem? Error)> ReadAsync(
        HttpRequest request,
        int maxBytes,
        MemoryLease lease,
        ApiProblem tooLong
    )
    {
        if (request.ContentLength > maxBytes)
        {
            return (null, tooLong);
        }

        using var buffer = new BudgetedBuffer(lease, maxBytes, request.ContentLength);
        ApiProblem? error = await FillAsync(buffer, request, lease, tooLong);
        if (error is null)
        {
            return (buffer.ToArray(), null);
        }

        // Release the memory now, because a slow client can delay the end of the request.
        lease.Dispose();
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
        MemoryLease lease,
        ApiProblem tooLong
    )
    {
        PipeReader reader = request.BodyReader;
        ClientProgress? client = request.HttpContext.Features.Get<ClientProgress>();
        try
        {
            while (true)
            {
                if (!reader.TryRead(out ReadResult read))
                {
                    client?.BeginWaitingForBody();
                    if (buffer.Length == 0)
                    {
                        // A client that has sent no byte of its body holds no memory, so the memory limiter's minimum
                        // rate does not apply. Such a client is disconnected only if the process is short of
                        // connections.
                        read = await reader.ReadAsync();
                    }
                    else
                    {
                        read = await ReadAtMinimumRateAsync(reader, lease);
                    }
                }

                lease.ReportProgress(read.Buffer.Length);
                client?.OnBodyReceived(read.Buffer.Length);
                // A read is cancelled only if the client is slower than the minimum rate.
                ApiProblem? error = read.IsCanceled ? ApiProblem.TooSlow : Append(buffer, read.Buffer, tooLong);
                reader.AdvanceTo(read.Buffer.End);
                if (error is not null || read.IsCompleted)
                {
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
            client?.EndBody();
            lease.StopEnforcingRate();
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

    // Reads, and returns a result with IsCanceled if the memory limiter finds the client too slow. Uses
    // CancelPendingRead instead of passing a cancellation token to ReadAsync. If a cancellation token ended the read,
    // Kestrel would assume that the read is still in progress.
    private static async ValueTask<ReadResult> ReadAtMinimumRateAsync(PipeReader reader, MemoryLease lease)
    {
        await using CancellationTokenRegistration tooSlow = lease
            .EnforceMinimumRate()
            .UnsafeRegister(static state => ((PipeReader)state!).CancelPendingRead(), reader);
        return await reader.ReadAsync();
    }
}
