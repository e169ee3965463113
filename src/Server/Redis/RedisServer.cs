using System.Diagnostics.Metrics;
using System.IO.Pipelines;
using System.Net;
using Diststore.Core.Model;
using Diststore.Core.Model.Monitoring;
using Diststore.Server.Access;
using Diststore.Server.Connections;
using Diststore.Server.Connections.Tls;
using Diststore.Server.Limits;
using Diststore.Server.Redis.Commands;
using Diststore.Server.Redis.Protocol;
using Diststore.Server.Redis.Sessions;
using Diststore.Server.Settings;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.AspNetCore.Server.Kestrel.Https;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using ReadResult = System.IO.Pipelines.ReadResult;

namespace Diststore.Server.Redis;

/// <summary>A port for the Redis protocol.</summary>
/// <param name="Endpoint">Where it listens.</param>
/// <param name="ReadsCopies">Whether reads return what this process has, and not the newest value.</param>
/// <param name="Certificates">With these, a connection that begins with a TLS handshake gets TLS.</param>
/// <param name="RequiresTls">Whether clear text is refused.</param>
public sealed record RedisPort(
    IPEndPoint Endpoint,
    bool ReadsCopies,
    CertificateFiles? Certificates = null,
    bool RequiresTls = false
);

/// <summary>
/// Adds the Redis protocol to a host that has the HTTP API. Both share tokens, limits, the audit log and the activity.
/// </summary>
public static class RedisServer
{
    private const byte TlsHandshake = 0x16; // the first byte of a TLS connection (RFC 8446, section 5.1)

    /// <summary>Listens on a port.</summary>
    /// <param name="builder">The host.</param>
    /// <param name="port">The port.</param>
    /// <param name="store">Returns the node or the gateway.</param>
    /// <param name="allowsFlush">Whether clients may delete all keys of database 0.</param>
    public static void ListenForRedis(
        this WebApplicationBuilder builder,
        RedisPort port,
        Func<IServiceProvider, IDiststore> store,
        bool allowsFlush
    )
    {
        ArgumentNullException.ThrowIfNull(builder);
        builder.Services.TryAddSingleton(services => new Backend(
            store(services),
            services.GetService<TimeProvider>() ?? TimeProvider.System,
            Random.Shared,
            services.GetRequiredService<ILogger<Backend>>()
        )
        {
            MaxValueBytes = services.GetRequiredService<ServerOptions>().MaxValueBytes,
            AllowsFlush = allowsFlush,
            Stopping = services.GetRequiredService<IHostApplicationLifetime>().ApplicationStopping,
        });
        builder.Services.TryAddSingleton(static services => new DisconnectLog(
            services.GetRequiredService<Backend>().Time,
            services.GetRequiredService<ILogger<DisconnectLog>>()
        ));
        builder.Services.TryAddSingleton<RedisInstruments>();
        builder.Services.TryAddSingleton<RedisServices>();
        builder.WebHost.ConfigureKestrel(kestrel => kestrel.Listen(port.Endpoint, listen => Configure(listen, port)));
    }

    private static void Configure(ListenOptions listen, RedisPort port)
    {
        IServiceProvider services = listen.ApplicationServices;
        listen.Protocols = HttpProtocols.Http1; // otherwise Kestrel warns that HTTP/2 needs TLS
        listen.UseLimits(refusal: RespWriter.ErrorOf(Errors.MaxClients));
        if (port.Certificates is { } certificates)
        {
            listen.Use(withTls =>
                async connection =>
                {
                    if (await BeginsWithTlsAsync(connection))
                    {
                        await withTls(connection);
                    }
                    else
                    {
                        await (port.RequiresTls ? RefuseAsync(connection) : ServeAsync(connection));
                    }
                }
            );
            var refusals = services.GetRequiredService<TlsRefusals>();
            listen.UseHttps(
                new TlsHandshakeCallbackOptions
                {
                    HandshakeTimeout = services.GetRequiredService<ServerOptions>().TlsHandshakeTimeout,
                    OnConnection = context =>
                        new(
                            certificates.ForServer(problem => refusals.Log(context.Connection.RemoteEndPoint, problem))
                        ),
                }
            );
            listen.UseCloseNotify();
        }

        listen.Run(ServeAsync);

        async Task ServeAsync(ConnectionContext connection)
        {
            await using var redis = new RedisConnection(
                connection,
                services.GetRequiredService<RedisServices>(),
                port.ReadsCopies
            );
            await redis.RunAsync();
        }
    }

    private static async Task<bool> BeginsWithTlsAsync(ConnectionContext connection)
    {
        PipeReader input = connection.Transport.Input;
        try
        {
            ReadResult read = await input.ReadAsync();
            bool isTls = read.Buffer.FirstSpan is [TlsHandshake, ..];
            input.AdvanceTo(read.Buffer.Start);
            return isTls;
        }
        catch (Exception exception) when (exception is IOException or OperationCanceledException)
        {
            return false; // the client has gone, which the next read finds too
        }
    }

    private static async Task RefuseAsync(ConnectionContext connection) =>
        await connection.Transport.Output.WriteAsync(
            RespWriter.ErrorOf("ERR this port requires TLS, because Http:Enabled is false")
        );
}

/// <summary>What all connections of a host share.</summary>
internal sealed record RedisServices(
    Backend Backend,
    RedisInstruments Instruments,
    TokenAuthenticator Tokens,
    AuditLog Audit,
    MemoryLimiter Memory,
    ConnectionLimit Connections,
    DisconnectLog Disconnects,
    HttpScheduler Scheduler,
    RequestStats Activity
);

/// <summary>The metrics of the Redis protocol. Thread-safe.</summary>
internal sealed class RedisInstruments
{
    private readonly Dictionary<string, long[]> _counts = CommandTable.All.ToDictionary(
        static command => command.Name,
        static _ => new long[2]
    );

    public RedisInstruments(IMeterFactory meters, ServerOptions options, Backend backend)
    {
        KeyValuePair<string, object?> node = NodeMeters.TagOf(options.Name);
        Meter meter = meters.CreateFor(options.Name, "Diststore.Redis");
        meter.CreateObservableCounter(
            "diststore.redis.script.repeats",
            () => new Measurement<long>(backend.ScriptRunner.Repeats, node),
            "{script}",
            "Scripts that ran again, because one of their keys had changed."
        );
        meter.CreateObservableCounter(
            "diststore.redis.commands",
            () =>
                _counts.SelectMany(command =>
                    command
                        .Value.Select(
                            (count, i) =>
                                new Measurement<long>(
                                    count,
                                    node,
                                    new("command", command.Key),
                                    new("outcome", i == 0 ? "ok" : "error")
                                )
                        )
                        .Where(static counted => counted.Value > 0)
                ),
            "{command}",
            "Commands of Redis clients."
        );
    }

    public void OnCommand(CommandInfo info, bool isError) =>
        Interlocked.Increment(ref _counts[info.Name][isError ? 1 : 0]);
}
