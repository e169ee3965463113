using System.Net;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Monitoring;
using Diststore.HttpApi.Authorization;
using Diststore.HttpApi.Dashboard;
using Diststore.HttpApi.Endpoints;
using Diststore.HttpApi.Middleware;
using Diststore.HttpApi.Requests;
using Diststore.HttpApi.Responses;
using Diststore.HttpApi.Routing;
using Diststore.HttpApi.Settings;
using Diststore.Server.Access;
using Diststore.Server.Calls;
using Diststore.Server.Connections;
using Diststore.Server.Connections.Tls;
using Diststore.Server.Hosting;
using Diststore.Server.Settings;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Routing;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace Diststore.HttpApi;

/// <summary>Adds the HTTP API to a host. Both nodes and gateways use this class.</summary>
public static class DiststoreHttp
{
    // Percent-encoding can triple the length of a key, and the query of a listing has two keys: "prefix" and "after".
    private const int MaxRequestLineBytes = (2 * 3 * KeyRules.MaxBytes) + (2 * 1024);

    // Kestrel needs room for a whole request line.
    private const int RequestBufferBytes = MaxRequestLineBytes + (2 * 1024);

    /// <summary>Adds the API with its ports. Call <see cref="DiststoreServer.AddDiststoreServer"/> first.</summary>
    public static void AddHttpApi(this WebApplicationBuilder builder, CommonSettings settings)
    {
        IReadOnlyList<string> hosts = HttpApiOptions.HostsOf(
            settings.HttpAddress,
            settings.Node.Name,
            settings.Http.AllowedHosts
        );
        var options = new HttpApiOptions
        {
            AllowedHosts = settings.ListensOnLoopback ? [.. hosts, HttpApiOptions.Localhost] : hosts,
        };
        builder.Services.AddHttpApi(options, settings.RequiresTokens);
        builder.ListenOn(settings.PlainHttpAddresses, settings.Http.Port);
        if (settings.Certificate is { } certificate)
        {
            builder.ListenOn(settings.WithLoopback(settings.HttpAddress), settings.Https.Port, certificate);
        }

        HealthPort.Listen(builder, settings.HealthAddresses, settings.Http.HealthPort);
    }

    /// <summary>Adds the services of the API, but no port.</summary>
    internal static void AddHttpApi(this IServiceCollection services, HttpApiOptions options, bool requiresTokens)
    {
        services.AddSingleton(options);
        services.AddOptions<KestrelServerOptions>().Configure<ServerOptions>(SetLimits);

        // A host with Redis ports has these two already, so that both APIs share them.
        services.TryAddSingleton(static provider =>
            ActivatorUtilities.CreateInstance<ClusterCalls>(
                provider,
                provider.GetRequiredService<IHostApplicationLifetime>().ApplicationStopping
            )
        );
        services.TryAddSingleton(static provider => new WriteSender(
            provider.GetRequiredService<ClusterCalls>(),
            Random.Shared,
            provider.GetRequiredService<ServerOptions>().MaxValueBytes
        ));
        services.AddSingleton<TransactionSender>();
        services.AddSingleton<IdempotentWriter>();
        services.AddSingleton<PrefixDeleter>();
        services.AddSingleton<HttpInstruments>();
        services.AddRoutingCore();
        services.AddSingleton<ExactMatcherPolicy>();
        services.AddSingleton<MatcherPolicy>(static provider => provider.GetRequiredService<ExactMatcherPolicy>());
        services.AddHealthChecks().AddCheck<HealthRoutes>("ready");

        if (requiresTokens)
        {
            // This uses AddAuthenticationCore. AddAuthentication would also add ASP.NET's data protection, which writes
            // encryption keys into the home directory.
            services.AddTransient<TokenAuthenticationHandler>();
            services.AddAuthenticationCore(static schemes =>
                schemes.AddScheme<TokenAuthenticationHandler>(TokenPrincipal.Scheme, displayName: null)
            );
            services.AddAuthorization(RolePolicies.Configure);
        }
        else
        {
            // Without access tokens every request is allowed, so UseAuthorizationIfTokensAreSet leaves out the
            // authorization middleware. That middleware would make a read from local data about a third slower. The
            // routes still name their roles, and without this option ASP.NET would throw because nothing checks those
            // roles.
            services.Configure<RouteOptions>(static routes => routes.SuppressCheckForUnhandledSecurityMetadata = true);
        }

        services.AddLogging(static logging =>
            logging
                // Unless this category is off, ASP.NET creates an unused Activity and a log scope for each request.
                .AddFilter("Microsoft.AspNetCore.Hosting.Diagnostics", LogLevel.None)
                // This category would log each health probe while the node is not ready. The node logs the reason once.
                .AddFilter("Microsoft.Extensions.Diagnostics.HealthChecks", LogLevel.None)
        );
    }

    /// <summary>Listens for HTTP/1.1, with TLS if there are certificates. Port 0 selects a free port.</summary>
    internal static void ListenOn(
        this WebApplicationBuilder builder,
        IReadOnlyList<IPAddress> addresses,
        int port,
        CertificateFiles? certificates = null
    )
    {
        builder.WebHost.ConfigureKestrel(kestrel =>
        {
            foreach (IPAddress address in addresses)
            {
                kestrel.Listen(address, port, ConfigureListener);
            }
        });

        void ConfigureListener(ListenOptions listen)
        {
            // HTTP/2 would hide a stalled request from the ClientAccount of its connection, and Kestrel does not limit
            // the memory of such requests.
            listen.Protocols = HttpProtocols.Http1;
            listen.UseLimits();
            if (certificates is not null)
            {
                listen.UseTls(certificates);
            }
        }
    }

    /// <summary>
    /// Adds the middleware and the routes of the API. The host must have the services <see cref="IDiststore"/>,
    /// <see cref="INamedNodeEntries"/>, <see cref="IClusterAdmin"/>, <see cref="IClusterStats"/> and
    /// <see cref="IClusterEvents"/>, and for changes of the configuration an <c>IConfigurationChanger</c>.
    /// </summary>
    public static void UseDiststore(this WebApplication app)
    {
        HealthRoutes.UseHealthPort(app, () => app.Services.GetRequiredService<IClusterAdmin>().NotReadyReason is null);
        app.Use(RestoreRawPath);
        app.UseRouting();
        app.UseMiddleware<TrackingMiddleware>();
        app.UseMiddleware<AuditMiddleware>();
        app.UseMiddleware<ErrorMiddleware>();
        app.UseMiddleware<RequestCheckMiddleware>();
        UseAuthorizationIfTokensAreSet(app);
        app.UseMiddleware<AccessMiddleware>();
        Routes.Map(app);
    }

    /// <summary>
    /// Adds a stand-in for the API, which answers while the node's real host is not running. <c>/health/live</c>
    /// returns 200, and browsers get the dashboard. All other requests get 503 with the <paramref name="reason"/> for
    /// the outage, which is called from any thread.
    /// </summary>
    public static void UseOutage(this WebApplication app, string node, Func<string> reason)
    {
        HealthRoutes.UseHealthPort(app, isReady: static () => false);
        app.Use(RestoreRawPath);
        app.UseRouting();
        app.UseMiddleware<RequestCheckMiddleware>();
        UseAuthorizationIfTokensAreSet(app);
        app.MapHealthChecks("/health/live", HealthRoutes.Liveness)
            .WithMetadata(new HttpMethodMetadata(Routes.GetOrHead))
            .AllowAnonymous();
        app.MapMethods("/ui/{**key}", Routes.GetOrHead, DashboardRoutes.CreateFileServer(app)).AllowAnonymous();
        app.MapFallback("{**path}", RefuseAsync).AllowAnonymous();

        Task RefuseAsync(HttpContext context)
        {
            if (context.Request.Path == "/" && DashboardRoutes.IsFromBrowser(context.Request))
            {
                return DashboardRoutes.RedirectBrowserAsync(context);
            }

            string type = context.Request.IsRead() ? ProblemType.ReadUnavailable : ProblemType.NothingDone;
            ApiProblem problem = ApiProblem.Unavailable(type, reason(), node) with { ClosesConnection = true };
            return Problems.WriteAsync(context, problem);
        }
    }

    private static void UseAuthorizationIfTokensAreSet(WebApplication app)
    {
        if (app.Services.GetRequiredService<ServerOptions>().Configuration.RequiresTokens)
        {
            app.UseAuthentication();
            app.UseAuthorization();
        }
    }

    // Gives routing the path as the client sent it. Kestrel decodes the path and resolves "..", so a request for the
    // key "../cluster" would otherwise reach another route.
    private static Task RestoreRawPath(HttpContext context, RequestDelegate next)
    {
        ReadOnlySpan<char> raw = RequestTarget.Of(context).Path;
        if (!raw.SequenceEqual(context.Request.Path.Value))
        {
            context.Request.Path = new PathString(raw.ToString());
        }

        return next(context);
    }

    private static void SetLimits(KestrelServerOptions kestrel, ServerOptions options)
    {
        kestrel.AddServerHeader = false;
        kestrel.Limits.MaxRequestBodySize = Math.Max(PostedForm.MaxBytesFor(options.MaxValueBytes), JsonBody.MaxBytes);
        kestrel.Limits.MaxRequestLineSize = MaxRequestLineBytes;
        kestrel.Limits.MaxRequestHeadersTotalSize = 16 * 1024;
        kestrel.Limits.MaxRequestBufferSize = RequestBufferBytes;
        kestrel.Limits.MaxResponseBufferSize = ClientPorts.ResponseBufferBytes;

        // ClientAccount disconnects clients that do not read. Kestrel's own minimum rate is turned off, because it
        // would take hours to disconnect such a client.
        kestrel.Limits.MinResponseDataRate = null;
    }
}
