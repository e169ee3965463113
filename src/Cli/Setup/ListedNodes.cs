using Diststore.Cli.Invocation;
using Diststore.Server.Connections.Cluster;
using Diststore.Server.Hosting;
using Diststore.Server.Settings.Values;

namespace Diststore.Cli.Setup;

/// <summary>The result of trying this machine's key at each of the other nodes of <c>Cluster:Join</c>.</summary>
internal sealed class ListedNodes(HostAndPort[] nodes, ProbeResult[] results)
{
    /// <summary>The nodes that have accepted the key.</summary>
    public string[] Answering => HostsWith(static result => result == ProbeResult.Answers);

    /// <summary>The nodes that have not accepted the key, for whatever reason.</summary>
    public string[] Missing => HostsWith(static result => result != ProbeResult.Answers);

    /// <summary>
    /// The nodes that have another key. Empty if any node has accepted this machine's key, because the fault is then
    /// theirs.
    /// </summary>
    public string[] OfAnotherCluster =>
        Answering.Length > 0 ? [] : HostsWith(static result => result == ProbeResult.OtherKey);

    /// <summary>A line for each node, for the operator.</summary>
    public IEnumerable<string> Lines =>
        nodes.Zip(results, static (node, result) => $"{node.Host}  {Explain(result, node.Port)}");

    /// <summary>Connects to the nodes as this machine's server would.</summary>
    /// <exception cref="CommandFailedException">The nodes run another release.</exception>
    public static async Task<ListedNodes> ProbeAsync(ServerSettings settings, CancellationToken cancellationToken)
    {
        PeerRole role = settings.IsGateway ? PeerRole.Gateway : PeerRole.Node;
        PeerIdentity identity = ClusterKey.ParseSetting(settings.ReadClusterKey(), role, settings.Node.Name)
            ?? throw new UsageException($"{settings.Security.ClusterKeyFile} has no valid key");
        ClusterPort port = settings.IsGateway ? ClusterPort.Gateway : ClusterPort.Voter;
        var probe = new ClusterProbe(settings.Cluster.Id, ProductVersion.Release, port, identity);
        HostAndPort[] nodes = [.. settings.OtherNodes];
        var listed = new ListedNodes(
            nodes,
            await Task.WhenAll(nodes.Select(probe.RunAsync)).WaitAsync(cancellationToken)
        );
        if (
            listed.Answering is []
            && listed.HostsWith(static result => result == ProbeResult.OtherProtocol) is [var other, ..]
        )
        {
            throw new CommandFailedException(
                ExitCode.Refused,
                $"{other} runs a release with another protocol. Install its release on this machine, and try again"
            );
        }

        return listed;
    }

    private static string Explain(ProbeResult result, int port) =>
        result switch
        {
            ProbeResult.Answers => "answers",
            ProbeResult.Refused => $"has not joined or started yet, or a firewall rejects the TCP port {port}",
            ProbeResult.OtherKey => "has another cluster key",
            ProbeResult.OtherProtocol => "runs a release with another protocol",
            _ => $"silent: the machine is off, or a firewall blocks the TCP port {port}",
        };

    private string[] HostsWith(Func<ProbeResult, bool> hasResult) =>
        [.. nodes.Where((_, index) => hasResult(results[index])).Select(static node => node.Host)];
}
