using Diststore.Server.Http.Responses;
using Diststore.Server.Limits;
using Microsoft.AspNetCore.Http;

namespace Diststore.Server.Http.Middleware;

/// <summary>Repeats a read whose response did not fit into the memory limit. See <see cref="MemoryWait"/>.</summary>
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
