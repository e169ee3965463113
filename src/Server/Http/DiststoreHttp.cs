using System.Diagnostics.Metrics;
using System.Net;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Monitoring;
using Diststore.Server.Access;
using Diststore.Server.Connections;
using Diststore.Server.Connections.Tls;
using Diststore.Server.Hosting;
using Diststore.Server.Http.Authorization;
using Diststore.Server.Http.Endpoints;
using Diststore.Server.Http.Middleware;
using Diststore.Server.Http.Requests;
using Diststore.Server.Http.Responses;
using Diststore.Server.Http.Routing;
using Diststore.Server.Limits;
using Diststore.Server.Settings;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Routing;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Logging;

namespace Diststore.Server.Http;

/// <summary>Adds the HTTP API to a host. Both nodes and gateways use this class.</summary>
public static class DiststoreHttp
{
    // Percent-encoding can triple the length of a key, and the query of a listing has two keys: "prefix" and "after".
    private const int MaxRequestLineBytes = (2 * 3 * KeyRules.MaxBytes) + (2 * 1024);

    // Kestrel needs room for a whole request line.
    private const int RequestBufferBytes = MaxRequestLineBytes + (2 * 1024);

    // The number of connections that the operating system queues until they are accepted. If the queue is full, a
    // client tries again only after a second or more. Linux lowers the number to net.core.somaxconn, which is 4,096 by
    // default.
    private const int AcceptQueueLength = 4096;

    /// <summary>Adds the services of the API: its options, Kestrel's limits and the metrics.</summary>
    /// <param name="services">The services of a host that serves nothing else.</param>
    /// <param name="configure">Configures the API.</param>
    public static IServiceCollection AddDiststoreHttp(
        this IServiceCollection services,
        Action<ServerOptions>? configure = null
    )
    {
        var options = new ServerOptions();
        configure?.Invoke(options);
        services.AddSingleton(options);
        services.Configure<KestrelServerOptions>(kestrel => SetLimits(kestrel, options));
        services.Configure<SocketTransportOptions>(static sockets =>
        {
            sockets.MaxReadBufferSize = ClientPorts.ReadAheadBytes;
            sockets.MaxWriteBufferSize = ClientPorts.ResponseBufferBytes;
            sockets.Backlog = AcceptQueueLength;
            sockets.CreateBoundListenSocket = TcpOptions.CreateClientListener;

            // Saves a switch of threads for each request and response. It is unsafe only for code that blocks, and the
            // code of this API never blocks.
            sockets.UnsafePreferInlineScheduling = true;
        });
        services.AddSingleton<SocketTransportFactory>();
        services.AddSingleton<AcceptLimit>();
        services.AddSingleton<IConnectionListenerFactory>(static provider =>
            provider.GetRequiredService<AcceptLimit>()
        );
        services.TryAddSingleton(TimeProvider.System);
        services.AddSingleton(provider => new MemoryBudget(options.MaxClientMemory, Time(provider)));
        services.AddSingleton(provider => new ConnectionLimit(
            options.MaxConnections,
            provider.GetRequiredService<MemoryBudget>(),
            Time(provider),
            provider.GetRequiredService<ILogger<ConnectionLimit>>(),
            options.OnMaxConnections
        ));
        services.AddSingleton(static _ => new ClientScheduler());
        services.AddSingleton<RequestStats>();
        services.AddSingleton<IRequestStats>(static provider => provider.GetRequiredService<RequestStats>());
        services.AddSingleton<IdempotentWriter>();
        services.AddSingleton<FileWatcher>();
        services.AddSingleton(provider => ActivatorUtilities.CreateInstance<AuditLog>(provider, options.AuditsWrites));
        services.AddSingleton<HttpInstruments>();
        services.AddSingleton<TlsRefusals>();
        int handshakesPerSecond = ClientPorts.HandshakesPerCore * Environment.ProcessorCount;
        services.AddSingleton(provider => new HandshakeQueue(handshakesPerSecond, Time(provider)));

        services.AddRoutingCore();
        services.AddSingleton<ExactMatcherPolicy>();
        services.AddSingleton<MatcherPolicy>(static provider => provider.GetRequiredService<ExactMatcherPolicy>());
        services.AddHealthChecks().AddCheck<HealthRoutes>("ready");

        services.AddSingleton(options.Configuration);
        services.AddSingleton(options.Configuration.Tokens);
        if (options.Configuration.RequiresTokens)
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
        services.AddTelemetry(options.Name);
        return services;
    }

    /// <summary>
    /// Listens for HTTP/1.1, with TLS if there are certificates. Port 0 selects a free
    /// port.
    /// </summary>
    public static WebApplicationBuilder ListenOn(
        this WebApplicationBuilder builder,
        IReadOnlyList<IPAddress> addresses,
        int port,
        CertificateFiles? certificates = null
    )
    {
        builder.WebHost.ConfigureKestrel(kestrel =>
        {
            if (certificates is not null)
            {
                IServiceProvider services = kestrel.ApplicationServices;
                services.GetRequiredService<FileWatcher>().Add(certificates);
                certificates.Observe(services.GetRequiredService<IMeterFactory>(), Options(services).Name);
            }

            foreach (IPAddress address in addresses)
            {
                kestrel.Listen(address, port, ConfigureListener);
            }
        });
        return builder;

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

    /// <summary>Returns whether an <c>Authorization</c> header allows administrative requests to this host.</summary>
    public static bool IsAdmin(this IServiceProvider services, string? authorization) =>
        services.GetRequiredService<TokenAuthenticator>().IsAdmin(authorization);

    /// <summary>
    /// Adds the middleware and the routes of the API. The host must have the services <see cref="IDiststore"/>,
    /// <see cref="INodeAccess"/>, <see cref="IClusterStats"/> and <see cref="IClusterEvents"/>, and for changes of the
    /// configuration an <c>IConfigurationChanger</c>.
    /// </summary>
    public static void UseDiststore(this WebApplication app)
    {
        IServiceProvider services = app.Services;
        app.Lifetime.ApplicationStopping.Register(services.GetRequiredService<ConnectionLimit>().OnStopping);
        HealthPort.Use(app, isReady: () => services.GetRequiredService<INodeAccess>().NotReadyReason is null);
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
    /// returns 200. All other requests get 503 with the reason for the outage.
    /// </summary>
    /// <param name="app">The stand-in host.</param>
    /// <param name="node">The node's name.</param>
    /// <param name="reason">Returns the reason for the outage. Called from any thread.</param>
    public static void UseOutage(this WebApplication app, string node, Func<string> reason)
    {
        HealthPort.Use(app, isReady: static () => false);
        app.Use(RestoreRawPath);
        app.UseRouting();
        app.UseMiddleware<RequestCheckMiddleware>();
        UseAuthorizationIfTokensAreSet(app);
        app.MapHealthChecks("/health/live", HealthRoutes.Liveness)
            .WithMetadata(new HttpMethodMetadata(Routes.GetOrHead))
            .AllowAnonymous();
        app.MapFallback("{**path}", RefuseAsync).AllowAnonymous();

        Task RefuseAsync(HttpContext context)
        {
            string type = context.Request.IsRead() ? ProblemType.ReadUnavailable : ProblemType.NothingDone;
            ApiProblem problem = ApiProblem.Unavailable(type, reason(), node) with { ClosesConnection = true };
            return Problems.WriteAsync(context, problem);
        }
    }

    private static void UseAuthorizationIfTokensAreSet(WebApplication app)
    {
        if (Options(app.Services).Configuration.RequiresTokens)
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

    private static ServerOptions Options(IServiceProvider services) => services.GetRequiredService<ServerOptions>();

    private static TimeProvider Time(IServiceProvider services) => services.GetRequiredService<TimeProvider>();

    private static void SetLimits(KestrelServerOptions kestrel, ServerOptions options)
    {
        kestrel.AddServerHeader = false;
        kestrel.Limits.MaxRequestBodySize = Math.Max(options.MaxFormBytes, JsonBody.MaxBytes);
        kestrel.Limits.MaxRequestLineSize = MaxRequestLineBytes;
        kestrel.Limits.MaxRequestHeadersTotalSize = 16 * 1024;
        kestrel.Limits.MaxRequestBufferSize = RequestBufferBytes;
        kestrel.Limits.MaxResponseBufferSize = ClientPorts.ResponseBufferBytes;

        // ClientAccount disconnects clients that do not read. Kestrel's own minimum rate is turned off, because it
        // would take hours to disconnect such a client.
        kestrel.Limits.MinResponseDataRate = null;
    }
}
