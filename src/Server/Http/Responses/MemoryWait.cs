using Diststore.Server.Http.Routing;
using Diststore.Server.Limits;
using Microsoft.AspNetCore.Http;

namespace Diststore.Server.Http.Responses;

/// <summary>
/// A feature of a request that retries a read whose response did not fit into the <see cref="MemoryLimiter"/>. The
/// read releases all its memory before it waits, so there are no deadlocks.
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
    /// Schedules the retry of a read. The caller must then return without a response. Rejects the request instead if it
    /// has waited before, or if it cannot be repeated: its body was read, and <paramref name="retry"/> is missing.
    /// </summary>
    public static Task RetryOrRejectAsync(HttpContext context, long bytes, Func<Task>? retry = null)
    {
        bool hasWaited = context.Features.Get<MemoryWait>() is not null;
        bool canRepeat = retry is not null || context.Request.IsRead();
        if (hasWaited || !canRepeat)
        {
            return Problems.WriteAsync(context, ApiProblem.Busy);
        }

        context.Features.Set(new MemoryWait(bytes, retry));
        context.Response.StatusCode = ApiProblem.Busy.Status;
        return Task.CompletedTask;
    }

    /// <summary>Returns the scheduled retry of a request; null if there is none.</summary>
    public static MemoryWait? Of(HttpContext context)
    {
        // RetryOrRejectAsync sets this status. Checking it first saves other requests the look-up of the feature.
        if (context.Response.StatusCode != ApiProblem.Busy.Status)
        {
            return null;
        }

        MemoryWait? wait = context.Features.Get<MemoryWait>();
        bool hasStarted = wait?._lease is not null;
        return hasStarted ? null : wait;
    }

    /// <summary>Waits for memory and repeats the read.</summary>
    public async Task ServeAsync(HttpContext context, MemoryLimiter memory, RequestDelegate serve)
    {
        using MemoryLease lease = memory.Open(MemoryUse.Response);
        _lease = lease;
        if (!await lease.AcquireAsync(bytes, Timeout, context.RequestAborted))
        {
            await Problems.WriteAsync(context, ApiProblem.Busy);
            return;
        }

        context.Response.Clear();
        if (retry is null)
        {
            await serve(context);
        }
        else
        {
            await retry();
        }
    }
}
