using System.Diagnostics;
using System.Net;
using System.Text.Json;
using Diststore.Cluster.Paxos;
using Diststore.Server.Connections.Cluster;
using Diststore.Server.Settings;
using Diststore.Silo.Configuration;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;

namespace Diststore.Silo.Voters;

/// <summary>
/// Answers the calls of other nodes to the voter of this process: HTTP/1.1 with JSON. With a cluster key, each
/// connection begins with the handshake of <see cref="ConnectionGuard"/>.
/// </summary>
internal static class VoterServer
{
    /// <summary>The maximum size of the body of a call or of a reply, in bytes.</summary>
    public const int MaxBytes = 4 << 20;

    private const int MaxConnections = 2000;

    public static void Listen(WebApplicationBuilder builder, IPEndPoint endpoint, IReadOnlyList<string> clusterKeys)
    {
        // Replace ASP.NET's ActivitySource with a source to which no exporter listens. Otherwise each call to a voter
        // would be exported as a trace of its own.
        builder.Services.AddSingleton(new ActivitySource("Diststore.Voters"));
        builder.Services.AddSingleton(static provider =>
            ConnectionGuard.PaceAccepts(ActivatorUtilities.CreateInstance<SocketTransportFactory>(provider))
        );
        builder.WebHost.UseKestrelCore();
        builder.WebHost.ConfigureKestrel(kestrel =>
        {
            kestrel.AddServerHeader = false;
            kestrel.Limits.MaxRequestBodySize = MaxBytes;

            // With a cluster key, Kestrel needs no limit: ConnectionGuard limits the connections that have not
            // completed the handshake, and only processes with the cluster key can complete the handshake.
            kestrel.Limits.MaxConcurrentConnections = clusterKeys.Count > 0 ? null : MaxConnections;
            kestrel.Listen(endpoint, listen =>
            {
                if (clusterKeys.Count > 0)
                {
                    var guard = listen.ApplicationServices.GetRequiredService<ConnectionGuard>();
                    guard.Accept(listen, ClusterPort.Voter, clusterKeys);
                }
            });
        });
    }

    public static async Task ServeAsync(HttpContext context, IVoter voter, Func<FoundingOffer> readOffer)
    {
        // Without a cluster key, a malicious web page could make a browser call this port. Such a request always has
        // the header Origin, and a request from a node never does.
        if (context.Request.Headers.Origin.Count > 0)
        {
            context.Response.StatusCode = StatusCodes.Status403Forbidden;
            return;
        }

        try
        {
            VoterCall? call = await JsonSerializer.DeserializeAsync(
                context.Request.Body,
                VoterJson.Default.VoterCall,
                context.RequestAborted
            );
            object? reply = call is null ? null : await AnswerAsync(voter, readOffer, context.Request.Path.Value, call);
            if (reply is null)
            {
                context.Response.StatusCode = StatusCodes.Status400BadRequest;
                return;
            }

            await context.Response.WriteAsJsonAsync(reply, reply.GetType(), VoterJson.Default);
        }
        catch (JsonException)
        {
            context.Response.StatusCode = StatusCodes.Status400BadRequest;
        }
        catch (Exception exception) when (exception is MetadataUnavailableException or ConfigurationException)
        {
            context.Response.StatusCode = StatusCodes.Status503ServiceUnavailable;
            await context.Response.WriteAsync(exception.Message);
        }
    }

    // Returns null if the path is unknown, or the call lacks an argument that the method needs.
    private static async Task<object?> AnswerAsync(
        IVoter voter,
        Func<FoundingOffer> readOffer,
        string? path,
        VoterCall call
    ) =>
        path switch
        {
            "/describe" => await voter.DescribeAsync(call.Voter),
            "/probe" => await voter.ProbeAsync(call.Voter),
            "/read" => await voter.ReadAcceptedAsync(call.Voter),
            "/prepare" => await voter.PrepareAsync(call.Voter, call.Ballot),
            "/accept" when call is { Value: { } value, WriteCounts: { } writeCounts } => await voter.AcceptAsync(
                call.Voter,
                call.Ballot,
                value,
                writeCounts
            ),
            "/counts" when call.WriteCounts is { } writeCounts => await voter.SaveWriteCountsAsync(
                call.Voter,
                writeCounts
            ),
            "/get" => await voter.GetAsync(),
            "/change" when call.Change is { } change && IsComplete(change) => await voter.ChangeAsync(change),
            "/alive" => await voter.ReportAliveAsync(call.Alive),
            "/new" => await voter.ResetToGenerationAsync(call.Generation),
            "/offer" => readOffer(),
            _ => null,
        };

    // Returns false for a VotersChange whose Members are empty or contain null. The JSON serializer rejects null
    // properties, but not null items of an array.
    private static bool IsComplete(MetadataChange change)
    {
        if (change is not VotersChange votersChange)
        {
            return true;
        }

        VoterId[] voters = votersChange.Members;
        return voters.Length > 0 && voters.All(static voter => voter is not null);
    }
}
