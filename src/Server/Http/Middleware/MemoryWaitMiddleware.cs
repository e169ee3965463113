using Diststore.Server.Http.Responses;
using Diststore.Server.Limits;
using Microsoft.AspNetCore.Http;

namespace Diststore.Server.Http.Middleware;

/// <summary>
/// Repeats a read whose response did not fit into the memory limit. The handler of such a read returns without a
/// response, and leaves a <see cref="MemoryWait"/> in the features of the request. <see cref="MemoryWait.ServeAsync"/>
/// then waits for memory and runs the read again.
/// </summary>
internal sealed class MemoryWaitMiddleware(RequestDelegate next, MemoryLimiter memory)
{
    public async Task InvokeAsync(HttpContext context)
    {
        await next(context);
        if (MemoryWait.Of(context) is { } wait)
        {
            await wait.ServeAsync(context, memory, next);
        }
    }
}
