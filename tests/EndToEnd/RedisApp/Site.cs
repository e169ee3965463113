using Medallion.Threading.Redis;
using Microsoft.AspNetCore.Diagnostics;
using StackExchange.Redis;

namespace Diststore.RedisApp;

/// <summary>
/// The HTTP endpoints. If a request fails, the response has the status 503 and the type and message of the exception.
/// </summary>
internal static class Site
{
    /// <summary>Prints the URL, and serves requests until the process is killed.</summary>
    public static async Task ServeAsync(WebApplication app, ConfigurationOptions redis)
    {
        // Otherwise each request would wait 5 s for a dead node, and a restarted node would be noticed late.
        (redis.BacklogPolicy, redis.ReconnectRetryPolicy) = (BacklogPolicy.FailFast, new LinearRetry(500));
        RedisDistributedLockHandle? held = null;
        app.MapPost("/lock/{seconds}", async (int seconds, IDatabase db) =>
        {
            var shared = new RedisDistributedLock("lock", db, options =>
                options.Expiry(TimeSpan.FromSeconds(seconds)).MinValidityTime(TimeSpan.FromSeconds(1))
            );
            return (held = await shared.TryAcquireAsync()) is not null;
        });
        app.MapPost("/unlock", async () => await held!.DisposeAsync());
        Console.WriteLine(await StartAsync(app));
        await app.WaitForShutdownAsync();
    }

    /// <summary>Starts the server with the endpoint of the session, and returns its URL.</summary>
    public static async Task<Uri> StartAsync(WebApplication app)
    {
        app.UseExceptionHandler(
            new ExceptionHandlerOptions
            {
                StatusCodeSelector = static _ => StatusCodes.Status503ServiceUnavailable,
                ExceptionHandler = static context =>
                {
                    Exception error = context.Features.Get<IExceptionHandlerFeature>()!.Error;
                    error = (error as AggregateException)?.Flatten().InnerException ?? error;
                    return context.Response.WriteAsync($"{error.GetType().Name}: {error.Message}");
                },
            }
        );
        app.UseSession();

        // Returns the old value. Without LoadAsync and CommitAsync, a session only logs its errors.
        app.MapPost("/swap/{value}", async (HttpContext context, int value) =>
        {
            await context.Session.LoadAsync();
            int old = context.Session.GetInt32("value") ?? 0;
            context.Session.SetInt32("value", value);
            await context.Session.CommitAsync();
            return old;
        });
        await app.StartAsync();
        return new Uri(app.Urls.Single());
    }
}
