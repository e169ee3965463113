using Diststore.Server.Http.Routing;
using Diststore.Server.Limits;
using Microsoft.AspNetCore.Http;

namespace Diststore.Server.Http.Responses;

/// <summary>
/// The scheduled retry of a read whose response did not fit into the <see cref="MemoryLimiter"/>. The read's handler
/// stores an instance in the features of the request. The handler then returns, and so releases all of the read's
/// memory. Then <c>MemoryWaitMiddleware</c> calls <see cref="ServeAsync"/>. So no request holds memory while it waits
/// for more, and there are no deadlocks.
/// </summary>
/// <param name="bytes">The memory for the response, in bytes.</param>
/// <param name="retry">Repeats the read. If null, the route's whole handler is run again instead.</param>
internal sealed class MemoryWait(long bytes, Func<Task>? retry)
{
    /// <summary>
    /// The maximum wait for memory. After this time, the request fails with <see cref="ApiProblem.Busy"/>.
    /// </summary>
    public static readonly TimeSpan Timeout = TimeSpan.FromSeconds(1);

    private MemoryLease? _retryLease; // null until ServeAsync begins

    /// <summary>
    /// Creates a lease for a response. During a retry, creates none, and returns the lease in which
    /// <see cref="ServeAsync"/> has already reserved the memory.
    /// </summary>
    public static MemoryLease Open(HttpContext context, MemoryLimiter memory) =>
        context.Features.Get<MemoryWait>()?._retryLease ?? memory.Open(MemoryUse.Response);

    /// <summary>
    /// Schedules the retry of a read. The caller must then return without a response. If the request has already waited
    /// once, or cannot be repeated, responds with <see cref="ApiProblem.Busy"/> instead. GET and HEAD can be repeated
    /// as a whole. Other requests need <paramref name="retry"/>, because their body cannot be read twice.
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

        // This status only tells MemoryWait.Of that a retry may be scheduled. It is not sent: ServeAsync clears the
        // response.
        context.Response.StatusCode = ApiProblem.Busy.Status;
        return Task.CompletedTask;
    }

    /// <summary>
    /// Returns the scheduled retry of a request; null if there is no retry, or if the retry has already started.
    /// </summary>
    public static MemoryWait? Of(HttpContext context)
    {
        // RetryOrRejectAsync sets this status. The status is checked first, so that most requests skip the slower
        // look-up of the feature.
        if (context.Response.StatusCode != ApiProblem.Busy.Status)
        {
            return null;
        }

        MemoryWait? wait = context.Features.Get<MemoryWait>();
        bool hasRetryStarted = wait?._retryLease is not null;
        return hasRetryStarted ? null : wait;
    }

    /// <summary>Waits for memory and repeats the read.</summary>
    public async Task ServeAsync(HttpContext context, MemoryLimiter memory, RequestDelegate repeatRequest)
    {
        using MemoryLease lease = memory.Open(MemoryUse.Response);
        _retryLease = lease;
        if (!await lease.AcquireAsync(bytes, Timeout, context.RequestAborted))
        {
            await Problems.WriteAsync(context, ApiProblem.Busy);
            return;
        }

        context.Response.Clear();
        if (retry is null)
        {
            await repeatRequest(context);
        }
        else
        {
            await retry();
        }
    }
}
