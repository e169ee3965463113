using Diststore.Server.Http.Routing;
using Diststore.Server.Limits;
using Microsoft.AspNetCore.Http;

namespace Diststore.Server.Http.Responses;

/// <summary>
/// Retries a read whose response did not fit into the <see cref="MemoryLimiter"/>. The read releases everything before
/// it waits, so there are no deadlocks. A feature of the request.
/// </summary>
/// <param name="bytes">The memory for the response, in bytes.</param>
/// <param name="retry">Repeats the read; null if the whole request can be repeated.</param>
internal sealed class MemoryWait(long bytes, Func<Task>? retry)
{
    /// <summary>The maximum wait. After it the request returns <see cref="ApiProblem.Busy"/>.</summary>
    public static readonly TimeSpan Timeout = TimeSpan.FromSeconds(1);

    private MemoryLease? _lease;

    /// <summary>Creates a lease for a response, or returns the one that the request has waited for.</summary>
    public static MemoryLease Open(HttpContext context, MemoryLimiter memory) =>
        context.Features.Get<MemoryWait>()?._lease ?? memory.Open(MemoryUse.Response);

    /// <summary>
    /// Schedules the retry of a read, after which the caller returns. Rejects the request if it has waited before, or
    /// if its body was read and <paramref name="retry"/> is missing.
    /// </summary>
    public static Task RetryOrReject(HttpContext context, long bytes, Func<Task>? retry = null)
    {
        if (context.Features.Get<MemoryWait>() is not null || (retry is null && !context.Request.IsRead()))
        {
            return Problems.WriteAsync(context, ApiProblem.Busy);
        }

        context.Features.Set(new MemoryWait(bytes, retry));
        context.Response.StatusCode = ApiProblem.Busy.Status;
        return Task.CompletedTask;
    }

    /// <summary>Returns the scheduled retry of a request; null if there is none.</summary>
    public static MemoryWait? Of(HttpContext context) =>
        context.Response.StatusCode == ApiProblem.Busy.Status
        && context.Features.Get<MemoryWait>() is { _lease: null } wait
            ? wait
            : null;

    /// <summary>Waits for memory and repeats the read.</summary>
    public async Task ServeAsync(HttpContext context, MemoryLimiter memory, RequestDelegate serve)
    {
        using MemoryLease lease = _lease = memory.Open(MemoryUse.Response);
        if (!await lease.AcquireAsync(bytes, Timeout, context.RequestAborted))
        {
            await Problems.WriteAsync(context, ApiProblem.Busy);
            return;
        }

        context.Response.Clear();
        await (retry?.Invoke() ?? serve(context));
    }
}
