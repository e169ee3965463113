using System.Diagnostics.Metrics;
using System.Net;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;

namespace Diststore.Http;

/// <summary>Adds the HTTP API to a host. Nodes and gateways use it.</summary>
public static class DiststoreHttp
{
    /// <summary>Kestrel's buffer for a response that the client has not read, in bytes.</summary>
    internal const int ResponseBufferBytes = 64 * 1024;

    // Kestrel's read-ahead for each connection: the longest request line and headers, and a part of the body.
    // With the default size, 10,000 connections could use gigabytes.
    private const int RequestBufferBytes = 32 * 1024;

    // The bytes of bodies that an HTTP/2 client can send ahead: for one request, and for all requests of a connection.
    private const int Http2RequestWindowBytes = 128 * 1024;
    private const int Http2ConnectionWindowBytes = 256 * 1024;

    // Connections that the system queues until they are accepted. Beyond it, clients try again after a second or more.
    // Linux lowers it to net.core.somaxconn, which is 4,096 by default.
    private const int AcceptQueue = 4096;

    /// <summary>Adds the services of the API: its options, Kestrel's limits and the metrics.</summary>
    /// <param name="services">The services of a host that serves nothing else.</param>
    /// <param name="configure">Configures the API.</param>
    public static IServiceCollection AddDiststoreHttp(
        this IServiceCollection services, Action<DiststoreHttpOptions>? configure = null)
    {
        ArgumentNullException.ThrowIfNull(services);
        services.AddOptions<DiststoreHttpOptions>().Configure(options => configure?.Invoke(options));
        services.AddOptions<KestrelServerOptions>().Configure<IOptions<DiststoreHttpOptions>>(Limit);
        services.Configure<SocketTransportOptions>(static sockets =>
        {
            (sockets.MaxReadBufferSize, sockets.MaxWriteBufferSize) = (RequestBufferBytes, ResponseBufferBytes);
            sockets.Backlog = AcceptQueue;
            sockets.CreateBoundListenSocket = ClientSockets.CreateListenSocket;

            // Saves a switch of threads for each request and response. It is unsafe only for code that blocks.
            sockets.UnsafePreferInlineScheduling = true;
        });
        services.AddSingleton(static provider => new MemoryLimiter(Options(provider).MaxBytesInFlight, Time(provider)));
        services.AddSingleton(static provider => new ConnectionLimit(
            Options(provider).MaxConnections, Time(provider), provider.GetRequiredService<ILogger<ConnectionLimit>>()));
        services.AddSingleton(static _ => new HttpScheduler());
        services.AddSingleton(static provider =>
            new RequestActivity(
                provider.GetRequiredService<ConnectionLimit>(), Options(provider), Time(provider), provider.GetRequiredService<IMeterFactory>()));
        services.AddSingleton<IRequestActivity>(static provider => provider.GetRequiredService<RequestActivity>());
        services.AddSingleton(static provider => new TokenAuthenticator(Options(provider)));
        services.AddSingleton(static provider => new FileWatcher(Time(provider), provider.GetRequiredService<ILogger<FileWatcher>>()));
        services.AddSingleton(static provider => new AuditLog(Options(provider), Time(provider), provider.GetRequiredService<ILoggerFactory>()));
        services.AddSingleton(static provider => new TlsRefusals(Time(provider), provider.GetRequiredService<ILogger<TlsRefusals>>()));
        services.AddLogging(logging => logging
            // At any other level this category creates an unused activity and a log scope for each request.
            .AddFilter("Microsoft.AspNetCore.Hosting.Diagnostics", LogLevel.None));
        services.AddTelemetry(static provider => Options(provider).Name);
        return services;
    }

    /// <summary>
    /// Listens for HTTP/1.1. If there are certificates, listens for HTTP/1.1 and HTTP/2 with TLS. Port 0 selects a free
    /// port.
    /// </summary>
    public static WebApplicationBuilder ListenOn(this WebApplicationBuilder builder, IPAddress address, int port, CertificateFiles? certificates = null)
    {
        ArgumentNullException.ThrowIfNull(builder);
        builder.WebHost.ConfigureKestrel(kestrel => kestrel.Listen(address, port, listen =>
        {
            listen.Protocols = HttpProtocols.Http1;
            IServiceProvider services = listen.ApplicationServices;
            listen.UseLimits();

            // Within the limit, which counts handshakes too, and on the scheduler, because a handshake takes long.
            if (certificates is not null)
            {
                DiststoreHttpOptions options = Options(services);

                // So all HTTP/2 requests together are at most as many as with HTTP/1.1: one for each connection.
                int maxHttp2 = Math.Max(1, options.MaxConnections / Http2Requests.MaxAtOnce);
                services.GetRequiredService<FileWatcher>().Add(certificates);
                certificates.Observe(services.GetRequiredService<IMeterFactory>(), options.Name);
                var refusals = services.GetRequiredService<TlsRefusals>();
                new HttpsConnections(certificates, maxHttp2, services.GetRequiredService<HttpScheduler>(), Time(services), refusals)
                    .AddTo(listen, options.TlsHandshakeTimeout);
            }
        }));
        return builder;
    }

    /// <summary>Counts the connections of a port against <c>Limits:MaxConnections</c> and in the activity, and runs them on the scheduler.</summary>
    /// <param name="listen">The port.</param>
    /// <param name="refusal">The bytes that a client gets at the limit.</param>
    internal static void UseLimits(this ListenOptions listen, byte[]? refusal = null)
    {
        IServiceProvider services = listen.ApplicationServices;
        ConnectionLimit limit = services.GetRequiredService<ConnectionLimit>();
        HttpScheduler scheduler = services.GetRequiredService<HttpScheduler>();
        RequestActivity activity = services.GetRequiredService<RequestActivity>();
        listen.Use(next => connection => limit.ServeAsync(connection, next, refusal));
        listen.Use(next => connection => activity.ServeAsync(connection, next));
        listen.Use(next => connection => scheduler.ServeAsync(connection, next));
    }

    /// <summary>Returns whether an <c>Authorization</c> header allows administrative requests to this host.</summary>
    public static bool IsAdmin(this IServiceProvider services, string? authorization) =>
        services.GetRequiredService<TokenAuthenticator>().IsAdmin(authorization);

    /// <summary>
    /// Adds the API as a terminal middleware, so later middleware is never called. It parses the raw request target,
    /// because ASP.NET's routing would treat <c>a%2Fb</c> and <c>a%252Fb</c> as the same key and remove <c>..</c>. The
    /// host must have an <see cref="IClusterActivity"/> and <see cref="IClusterEvents"/>.
    /// </summary>
    public static void RunDiststore(this IApplicationBuilder app, IDiststore diststore, INodeAccess nodes)
    {
        ArgumentNullException.ThrowIfNull(app);
        ArgumentNullException.ThrowIfNull(diststore);
        ArgumentNullException.ThrowIfNull(nodes);
        IServiceProvider services = app.ApplicationServices;
        CancellationToken stopping = services.GetRequiredService<IHostApplicationLifetime>().ApplicationStopping;
        stopping.UnsafeRegister(static limit => ((ConnectionLimit)limit!).OnStopping(), services.GetRequiredService<ConnectionLimit>());
        if (Options(services).TokensFile is { } tokens)
        {
            services.GetRequiredService<FileWatcher>().Add(tokens);
        }

        var api = new HttpApi(
            diststore,
            nodes,
            services.GetRequiredService<IClusterActivity>(),
            services.GetRequiredService<RequestActivity>(),
            services.GetRequiredService<IClusterEvents>(),
            Options(services),
            services.GetRequiredService<MemoryLimiter>(),
            services.GetRequiredService<ConnectionLimit>(),
            services.GetRequiredService<TokenAuthenticator>(),
            services.GetRequiredService<AuditLog>(),
            Metrics(app),
            Time(services),
            services.GetRequiredService<ILogger<HttpApi>>(),
            stopping);
        app.Run(api.InvokeAsync);
    }

    /// <summary>
    /// Adds an API without a node, for the time in which the node's host is down. <c>/health/live</c> returns 200. All
    /// other requests get 503 with the reason.
    /// </summary>
    /// <param name="app">The host.</param>
    /// <param name="node">The node's name.</param>
    /// <param name="reason">Returns the reason. Called from any thread.</param>
    public static void RunOutage(this IApplicationBuilder app, string node, Func<string> reason)
    {
        ArgumentNullException.ThrowIfNull(app);
        app.Run(new OutageApi(node, reason, Options(app.ApplicationServices)).InvokeAsync);
    }

    private static DiststoreHttpOptions Options(IServiceProvider services) =>
        services.GetRequiredService<IOptions<DiststoreHttpOptions>>().Value;

    private static TimeProvider Time(IServiceProvider services) => services.GetService<TimeProvider>() ?? TimeProvider.System;

    // A separate branch, so that other requests skip it.
    private static RequestDelegate Metrics(IApplicationBuilder app) =>
        app.New().UseOpenTelemetryPrometheusScrapingEndpoint(static _ => true).Build();

    private static void Limit(KestrelServerOptions kestrel, IOptions<DiststoreHttpOptions> http)
    {
        kestrel.AddServerHeader = false;
        kestrel.Limits.MaxRequestBodySize = Math.Max(http.Value.MaxFormBytes, JsonBody.MaxBytes);
        // A percent-encoded key can have 3,072 characters, and a listing can have two keys.
        kestrel.Limits.MaxRequestLineSize = 8 * 1024;
        kestrel.Limits.MaxRequestHeadersTotalSize = 16 * 1024;
        kestrel.Limits.MaxRequestBufferSize = RequestBufferBytes;
        kestrel.Limits.MaxResponseBufferSize = ResponseBufferBytes;

        // ClientProgress disconnects clients that do not read. Kestrel's rate would allow them hours.
        kestrel.Limits.MinResponseDataRate = null;

        Http2Limits http2 = kestrel.Limits.Http2;
        http2.MaxStreamsPerConnection = Http2Requests.MaxAtOnce;
        (http2.InitialStreamWindowSize, http2.InitialConnectionWindowSize) = (Http2RequestWindowBytes, Http2ConnectionWindowBytes);

        // Finds clients that are gone while one of their responses waits for them.
        http2.KeepAlivePingDelay = ClientProgress.ReadTimeout;
    }
}
