using System.Text;
using Diststore.Server.Hosting;
using Diststore.Silo.Settings;

namespace Diststore.Silo;

/// <summary>The text that the process prints after its start.</summary>
internal static class StartupBanner
{
    public static string Text(StartupOptions options)
    {
        IReadOnlyList<SiloSettings> nodes = options.Nodes;
        SiloSettings first = nodes[0];
        int width = nodes.Max(static node => node.Node.Name.Length);
        var text = new StringBuilder();
        foreach (string warning in new[] { options.Warning, first.OpenPortsWarning }.OfType<string>())
        {
            text.AppendLine($"Warning: {warning}");
        }

        string count = nodes.Count == 1 ? "this is a node" : $"{nodes.Count} nodes";
        text.AppendLine($"Diststore {ProductVersion.Text}: {count} of cluster '{first.Cluster.Id}'");
        foreach (SiloSettings node in nodes)
        {
            text.Append($"  {node.Node.Name.PadRight(width)}  {node.Url}  silo {node.Address}:{node.Silo.Port}");
            text.Append(node.RedisPortsText);
            text.AppendLine($"  for gateways {node.Address}:{node.Silo.GatewayPort}  data {node.DataPath}");
        }

        string curl =
            $"curl{(first.Http.Enabled ? "" : " --cacert \"$CA_FILE\"")}{(first.HasTokens ? " -H \"Authorization: Bearer $TOKEN\"" : "")}";
        text.AppendLine("Try:");
        text.AppendLine($"  {curl} -d key=hello -d value=world {first.Url}/");
        text.AppendLine($"  {curl} {nodes[nodes.Count > 1 ? 1 : 0].Url}/get/hello");
        text.AppendLine($"  {curl} {nodes[^1].Url}/v1/cluster");
        if (first.Redis.Port != 0)
        {
            string access =
                $"{(first.Http.Enabled ? "" : " --tls --cacert \"$CA_FILE\"")}{(first.HasTokens ? " -a \"$TOKEN\"" : "")}";
            text.AppendLine($"  redis-cli{access} -h {first.RedisAddress} -p {first.Redis.Port} get hello");
        }

        text.AppendLine($"Open {first.Url}/ in a browser to see the cluster.");
        text.Append("Ctrl-C stops.");
        return text.ToString();
    }
}
