using System.Net;
using System.Net.Sockets;
using Diststore.Core.Paxos;
using Diststore.Silo.Voters;

namespace Diststore.Silo.Membership;

/// <summary>
/// Removes a node's former silos at other endpoints from the membership. If the whole cluster stops, its last silos
/// cannot leave. Orleans lets no silo join until these have sent no IAmAlive for 15 s, unless they had the endpoint of
/// a new silo.
/// </summary>
internal static class FormerIncarnations
{
    private static readonly TimeSpan ConnectTimeout = TimeSpan.FromMilliseconds(500);

    /// <summary>
    /// Declares each silo of this name dead that has sent no IAmAlive since the voters started, and accepts no
    /// connection. Any other silo may be a running node that has the same name by mistake.
    /// </summary>
    /// <exception cref="MetadataUnavailableException">No majority of the voters answers.</exception>
    public static async Task DeclareDeadAsync(MetadataClient metadata, string name, IPEndPoint own)
    {
        var table = new MetadataMembershipTable(metadata, static () => Guid.Empty, CancellationToken.None);
        MembershipTableData rows = await table.ReadAll();
        IEnumerable<SiloAddress> formerSilos = rows
            .Members.Select(static row => row.Item1)
            .Where(row => row.SiloName == name && row.Status != SiloStatus.Dead)
            .Select(static row => row.SiloAddress)
            .Where(silo => !silo.Endpoint.Equals(own));
        foreach (SiloAddress silo in formerSilos)
        {
            IAmAliveTable reports = await metadata.GetIAmAliveTableAsync();
            bool hasReported = reports.Latest.Any(report => report.Member == silo.ToParsableString());
            if (!hasReported && !await AcceptsConnectionAsync(silo.Endpoint))
            {
                await table.DeclareDeadAsync(silo);
            }
        }
    }

    private static async Task<bool> AcceptsConnectionAsync(IPEndPoint endpoint)
    {
        using var timeout = new CancellationTokenSource(ConnectTimeout);
        using var socket = new Socket(endpoint.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
        try
        {
            await socket.ConnectAsync(endpoint, timeout.Token);
            return true;
        }
        catch (Exception exception) when (exception is SocketException or OperationCanceledException)
        {
            return false;
        }
        finally
        {
            // This code can run on the thread that polls all sockets, and the caller goes on to build the node's host.
            await Task.Yield();
        }
    }
}
