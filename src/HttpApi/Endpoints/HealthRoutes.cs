using System.Text;
using Diststore.Core.Model;
using Diststore.HttpApi.Middleware;
using Diststore.HttpApi.Responses;
using Diststore.HttpApi.Routing;
using Diststore.Server.Connections;
using Diststore.Server.Settings;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Diagnostics.HealthChecks;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace Diststore.HttpApi.Endpoints;

/// <summary>
/// Serves <c>/health/live</c> and <c>/health/ready</c>. This class is also the health check that decides readiness.
/// </summary>
internal sealed class HealthRoutes(IClusterAdmin nodes) : IHealthCheck
{
    /// <summary>The options of <c>/health/live</c>. They select no check: a process that answers is alive.</summary>
    public static HealthCheckOptions Liveness => new() { Predicate = static _ => false, ResponseWriter = WriteAsync };

    /// <summary>
    /// The options of <c>/health/ready</c>. They select the only registered check, <see cref="CheckHealthAsync"/>.
    /// </summary>
    public static HealthCheckOptions Readiness => new() { ResponseWriter = WriteAsync };

    /// <inheritdoc/>
    public Task<HealthCheckResult> CheckHealthAsync(HealthCheckContext context, CancellationToken cancellationToken)
    {
        if (nodes.NotReadyReason is { } reason)
        {
            return Task.FromResult(HealthCheckResult.Unhealthy(reason));
        }

        // A cluster that refuses writes still serves reads. "Degraded" gives the status 200, so load balancers go on
        // sending requests to this process.
        if (nodes.Availability.Reason is { } notWritableReason)
        {
            return Task.FromResult(HealthCheckResult.Degraded($"ok, but not writable: {notWritableReason}"));
        }

        return Task.FromResult(HealthCheckResult.Healthy());
    }

    /// <summary>Answers all requests of the health port. Call it first, so that none of them reaches the API.</summary>
    public static void UseHealthPort(WebApplication app, Func<bool> isReady) =>
        app.MapWhen(
            static context => context.Features.Get<HealthPort>() is not null,
            branch => branch.UseMiddleware<RequestCheckMiddleware>().Run(context => SendStatusAsync(context, isReady))
        );

    // Sends only a status. The port has no TLS, and is open to clients that Https:ClientCaFile would refuse.
    private static Task SendStatusAsync(HttpContext context, Func<bool> isReady)
    {
        context.Response.Headers.Connection = "close"; // otherwise HealthPort.Lifetime could end during a later check
        context.Response.StatusCode = context.Request.Path.Value switch
        {
            _ when !context.Request.IsRead() => StatusCodes.Status404NotFound,
            "/health/live" => StatusCodes.Status200OK,
            "/health/ready" => isReady() ? StatusCodes.Status200OK : StatusCodes.Status503ServiceUnavailable,
            _ => StatusCodes.Status404NotFound,
        };
        return Task.CompletedTask;
    }

    private static Task WriteAsync(HttpContext context, HealthReport report)
    {
        // The report has one entry for readiness, and none for liveness. A healthy entry has no description.
        string text = report.Entries.Values.FirstOrDefault().Description ?? "ok";

        // With the name, "diststore join" notices that a new node would have the name of this one.
        string name = context.RequestServices.GetRequiredService<ServerOptions>().Name;
        if (report.Status == HealthStatus.Unhealthy)
        {
            return ResponseWriter.WriteUnavailableAsync(context, ProblemType.ReadUnavailable, text, name);
        }

        byte[] body = Encoding.UTF8.GetBytes(text + "\n");
        return ResponseWriter.WriteBodyAsync(context, KnownHeaders.PlainText, body, name, ignoresMemoryLimit: true);
    }
}
