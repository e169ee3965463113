using System.Net;
using System.Net.Sockets;
using Diststore.Cluster.Paxos;
using Diststore.Silo.Voters;

namespace Diststore.Silo.Membership;

/// <summary>
/// Removes former silos from the membership. If the whole cluster stops, its last silos cannot leave. Orleans lets no
/// silo join until these have sent no IAmAlive for 15 s, unless they had the endpoint of a new silo.
/// </summary>
internal static class FormerIncarnations
{
    private static readonly TimeSpan ConnectTimeout = TimeSpan.FromMilliseconds(500);

    /// <summary>
    /// Declares each silo dead that has sent no IAmAlive since the voters started, and accepts no connection. Any other
    /// silo may be a running node, even if it has this node's name by mistake.
    /// </summary>
    /// <param name="metadata">The cluster metadata.</param>
    /// <param name="name">The node whose silos are checked; null for all nodes.</param>
    /// <param name="own">The endpoint of this node's new silo.</param>
    /// <exception cref="MetadataUnavailableException">No majority of the voters answers.</exception>
    public static async Task DeclareDeadAsync(MetadataClient metadata, string? name, IPEndPoint own)
    {
        var table = new MetadataMembershipTable(metadata, static () => Guid.Empty, CancellationToken.None);
        MembershipTableData rows = await table.ReadAll();
        SiloAddress[] silos =
        [
            .. rows
                .Members.Select(static row => row.Item1)
                .Where(row => row.Status != SiloStatus.Dead && (name is null || row.SiloName == name))
                .Select(static row => row.SiloAddress)
                .Where(silo => !silo.Endpoint.Equals(own)),
        ];

        // All at once, because each dead machine takes the whole timeout.
        bool[] listens = await Task.WhenAll(silos.Select(static silo => AcceptsConnectionAsync(silo.Endpoint)));
        foreach (SiloAddress silo in silos.Where((_, index) => !listens[index]))
        {
            IAmAliveTable reports = await metadata.GetIAmAliveTableAsync();
            if (!reports.Latest.Any(report => report.Member == silo.ToParsableString()))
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
