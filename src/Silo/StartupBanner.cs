using System.Text;
using Diststore.Settings;

namespace Diststore.Silo;

/// <summary>The texts that the process prints after its start, and for <c>--help</c> and <c>--version</c>.</summary>
internal static class StartupBanner
{
    public static string Text(StartupOptions options)
    {
        IReadOnlyList<SiloSettings> nodes = options.Nodes;
        SiloSettings first = nodes[0];
        int width = nodes.Max(static node => node.NodeName.Length);
        var text = new StringBuilder();
        foreach (string warning in new[] { options.Warning, first.OpenPortsWarning }.OfType<string>())
        {
            text.AppendLine($"Warning: {warning}");
        }

        string count = nodes.Count == 1 ? "this is a node" : $"{nodes.Count} nodes";
        text.AppendLine($"Diststore {ProductVersion.Text}: {count} of cluster '{first.ClusterId}'");
        foreach (SiloSettings node in nodes)
        {
            text.Append($"  {node.NodeName.PadRight(width)}  {node.Url}  silo {node.Address}:{node.SiloPort}");
            text.Append(node.RedisPortsText);
            text.AppendLine($"  for gateways {node.Address}:{node.GatewayPort}  data {node.DataPath}");
        }

        string curl = $"curl{(first.HttpEnabled ? "" : " --cacert \"$CA_FILE\"")}{(first.HasTokens ? " -H \"Authorization: Bearer $TOKEN\"" : "")}";
        text.AppendLine("Try:");
        text.AppendLine($"  {curl} -d key=hello -d value=world {first.Url}/");
        text.AppendLine($"  {curl} {nodes[nodes.Count > 1 ? 1 : 0].Url}/get/hello");
        text.AppendLine($"  {curl} {nodes[^1].Url}/v1/cluster");
        if (first.RedisPort != 0)
        {
            string access = $"{(first.HttpEnabled ? "" : " --tls --cacert \"$CA_FILE\"")}{(first.HasTokens ? " -a \"$TOKEN\"" : "")}";
            text.AppendLine($"  redis-cli{access} -h {first.RedisAddress} -p {first.RedisPort} get hello");
        }

        text.AppendLine($"Open {first.Url}/ in a browser to see the cluster.");
        text.Append("Ctrl-C stops.");
        return text.ToString();
    }

    public static string Version() => $"diststored {ProductVersion.Text}";

    public static string Help() =>
        $"""
        diststored runs one node of a cluster. For an operation, add its option to the command that starts the node.
          --nodes N         runs N nodes (1 to 32) in one process, with consecutive names and ports
          --verify FILE     reads a backup completely and describes it as a line of JSON
          --restore FILE    replaces the data of the cluster with a backup
          --source NODE     starts a new cluster with the data of this node, NODE
          --empty           deletes the node's store, which then syncs from the other nodes
          --dry-run         with --restore, --source or --empty: only checks, and says what would change
          --gateway-key NAME  prints the Security:ClusterKey of the gateway NAME
          --voters REQUEST  shows or replaces the voters: show, new, add HOST..., remove HOST..., replace HOST HOST
          --forget NODE     stops reporting a node that is down and will not come back
          --version         prints the version
        {SettingsReader.Table.Help()}
        """;
}
