using System.Text;
using System.Text.Json;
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
        int nameWidth = nodes.Max(static node => node.Node.Name.Length);
        var text = new StringBuilder();
        foreach (string warning in new[] { options.Warning, first.OpenPortsWarning }.OfType<string>())
        {
            text.AppendLine($"Warning: {warning}");
        }

        string nodesText = nodes.Count == 1 ? "this is a node" : $"{nodes.Count} nodes";
        text.AppendLine($"Diststore {ProductVersion.Text}: {nodesText} of cluster '{first.Cluster.Id}'");
        foreach (SiloSettings node in nodes)
        {
            text.Append($"  {node.Node.Name.PadRight(nameWidth)}  {node.Url}  silo {node.Address}:{node.Silo.Port}");
            text.Append(node.RedisPortsText);
            text.AppendLine($"  for gateways {node.Address}:{node.Silo.GatewayPort}  data {node.DataPath}");
        }

        AppendExamples(text, nodes);

        // A browser does not know the CA that init creates.
        string dashboard = first.PlainHttpAddresses is [var plain, ..]
            ? $"http://{plain}:{first.Http.Port}"
            : first.Url;
        text.AppendLine($"Open {dashboard}/ in a browser to see the cluster.");
        text.Append("Ctrl-C stops.");
        return text.ToString();
    }

    /// <summary>Returns the addresses of a node as one line, for the program that has started it.</summary>
    public static string Json(SiloSettings node)
    {
        var addresses = new NodeAddresses(
            node.Url,
            RedisAt(node.Redis.Port),
            RedisAt(node.Redis.LocalCachePort),
            $"{node.Address}:{node.Silo.GatewayPort}"
        );
        return JsonSerializer.Serialize(addresses, OutputJson.Default.NodeAddresses);

        string? RedisAt(int port) => port == 0 ? null : $"{node.RedisAddress}:{port}";
    }

    private static void AppendExamples(StringBuilder text, IReadOnlyList<SiloSettings> nodes)
    {
        SiloSettings first = nodes[0];

        // In Windows PowerShell, "curl" is an alias of a command with other options.
        string curl = OperatingSystem.IsWindows() ? "curl.exe" : "curl";
        string redisCli = "redis-cli";

        if (first.Certificate is not null)
        {
            curl += " --cacert \"$CA_FILE\"";
            redisCli += " --tls --cacert \"$CA_FILE\"";
        }

        if (first.RequiresTokens)
        {
            curl += " -H \"Authorization: Bearer $TOKEN\"";
            redisCli += " -a \"$TOKEN\"";
        }

        // The example writes to one node and reads from another. This shows that the nodes share their data.
        SiloSettings nodeToReadFrom = nodes.Count > 1 ? nodes[1] : first;
        string[] variables =
        [
            first.RequiresTokens ? ", with an access token in TOKEN" : "",
            first.Certificate is null ? "" : ", with the path of the CA's certificate in CA_FILE",
        ];
        text.AppendLine($"Try{string.Concat(variables)}:");
        text.AppendLine($"  {curl} -d key=hello -d value=world {first.Url}/");
        text.AppendLine($"  {curl} {nodeToReadFrom.Url}/get/hello");
        text.AppendLine($"  {curl} {nodes[^1].Url}/v1/cluster");
        if (first.Redis.Port != 0)
        {
            text.AppendLine($"  {redisCli} -h {first.RedisAddress} -p {first.Redis.Port} get hello");
        }
    }
}
