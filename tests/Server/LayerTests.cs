using System.Text.RegularExpressions;
using System.Xml.Linq;
using ArchUnitNET.Domain;
using ArchUnitNET.Loader;
using Diststore.Cluster.Nodes;
using Diststore.Core.Model;
using Diststore.HttpApi;
using Diststore.Redis;
using Diststore.RedisApi;
using Diststore.Server.Hosting;
using Diststore.Tests.Common;

namespace Diststore.Server.Tests;

/// <summary>
/// Checks which projects a project references, and the layers within a project. A folder may use its own subfolders and the folders of lower
/// layers. Each list has the lowest layer first.
/// </summary>
[Trait("Category", "long")]
public sealed partial class LayerTests
{
    private static readonly Architecture Code = new ArchLoader()
        .LoadAssemblies(
            typeof(IDiststore).Assembly,
            typeof(Node).Assembly,
            typeof(CommandEngine).Assembly,
            typeof(DiststoreServer).Assembly,
            typeof(DiststoreHttp).Assembly,
            typeof(RedisServer).Assembly
        )
        .Build();

    // The projects that each project of src may reference. A new project needs an entry here.
    private static readonly Dictionary<string, string[]> References = new(StringComparer.Ordinal)
    {
        ["Core"] = [],
        ["Storage"] = ["Core"],
        ["Contracts"] = ["Core"],
        ["Cluster"] = ["Core"],
        ["Grains"] = ["Cluster", "Contracts"],
        ["Redis"] = ["Core"],
        ["Server"] = ["Core"],
        ["HttpApi"] = ["Server", "Redis"],
        ["RedisApi"] = ["Server", "Redis"],
        ["Silo"] = ["Cluster", "Storage", "Contracts", "Grains", "HttpApi", "RedisApi"],
        ["Gateway"] = ["Cluster", "Contracts", "HttpApi", "RedisApi"],
        ["Client"] = [],
        ["Cli"] = ["Client", "Redis", "Server", "Storage"],
    };

    private static readonly string[] NotInCore =
    [
        "Orleans.Runtime",
        "Orleans.Core",
        "Microsoft.AspNetCore",
        "System.Net.Sockets",
        "System.Net.Http",
        "RocksDb",
    ];

    private static readonly string[][] CoreLayers =
    [
        ["Model", "Concurrency", "Formats"],
        ["Storage", "Evaluation"],
    ];

    private static readonly string[][] ClusterLayers =
    [
        ["Caching", "Registry", "Paxos"],
        ["Context"],
        ["Replication"],
        ["Nodes"],
        ["Gateways"],
    ];

    private static readonly string[][] ServerLayers =
    [
        ["Formats", "Limits", "Calls"],
        ["Access"],
        ["Settings"],
        ["Connections"],
        ["Hosting"],
    ];

    // The empty name stands for the files in the folder of the project itself.
    private static readonly string[][] HttpApiLayers =
    [
        ["Routing", "Settings"],
        ["Responses"],
        ["Authorization"],
        ["Requests", "Changes", "Dashboard", "Middleware"],
        ["Endpoints"],
        [""],
    ];

    private static readonly string[][] EngineLayers =
    [
        ["Resp"],
        ["Types"],
        ["Commands"],
        ["Scripts"],
        [""],
    ];

    private static readonly string[][] RedisApiLayers =
    [
        ["Cluster"],
        ["PubSub"],
        ["Sessions"],
        ["Handlers"],
        [""],
    ];

    // These files have the addresses for Sentinel's clients, and the names of the databases.
    private static readonly string[] MayMentionRedis =
    [
        "DatabasePrefixes.cs",
        "IRedisLocator.cs",
        "Node.cs",
        "NodeSettings.cs",
        "PingReply.cs",
        "StatusReporter.cs",
    ];

    [Fact]
    public void A_project_references_only_lower_projects()
    {
        foreach (string folder in Directory.GetDirectories(Path.Combine(Programs.Root(), "src")))
        {
            string name = Path.GetFileName(folder);
            IEnumerable<string?> referenced = XDocument
                .Load(Path.Combine(folder, $"Diststore.{name}.csproj"))
                .Descendants("ProjectReference")
                .Select(static reference => Path.GetDirectoryName(reference.Attribute("Include")!.Value))
                .Select(Path.GetFileName);
            Assert.Empty(referenced.Except(References[name]).Select(other => $"{name} references {other}"));
        }
    }

    [Theory]
    [InlineData(typeof(IDiststore))]
    [InlineData(typeof(Node))]
    [InlineData(typeof(CommandEngine))]
    public void Core_Cluster_and_the_engine_use_no_runtime_no_web_server_no_sockets_and_no_RocksDB(System.Type type)
    {
        string[] used = [.. type.Assembly.GetReferencedAssemblies().Select(static assembly => assembly.Name!)];

        Assert.Contains("System.Runtime", used);
        Assert.DoesNotContain(used, static name =>
            NotInCore.Any(banned => name.StartsWith(banned, StringComparison.OrdinalIgnoreCase))
        );
    }

    [Fact]
    public void A_folder_of_Core_uses_only_lower_layers() => AssertLayers("Diststore.Core", CoreLayers);

    [Fact]
    public void A_folder_of_Cluster_uses_only_lower_layers() => AssertLayers("Diststore.Cluster", ClusterLayers);

    [Fact]
    public void A_folder_of_Server_uses_only_lower_layers() => AssertLayers("Diststore.Server", ServerLayers);

    [Fact]
    public void A_folder_of_HttpApi_uses_only_lower_layers() => AssertLayers("Diststore.HttpApi", HttpApiLayers);

    [Fact]
    public void A_folder_of_the_engine_uses_only_lower_layers() => AssertLayers("Diststore.Redis", EngineLayers);

    [Fact]
    public void A_folder_of_RedisApi_uses_only_lower_layers() => AssertLayers("Diststore.RedisApi", RedisApiLayers);

    [Fact]
    public void Core_and_Cluster_mention_Redis_only_for_addresses_and_the_names_of_databases()
    {
        IEnumerable<string?> files = FoldersOf("Core", CoreLayers)
            .Concat(FoldersOf("Cluster", ClusterLayers))
            .SelectMany(static folder => Directory.GetFiles(folder, "*.cs", SearchOption.AllDirectories))
            .Where(static file => RedisWords().IsMatch(File.ReadAllText(file)))
            .Select(Path.GetFileName);

        Assert.Equal(MayMentionRedis, files.Order(StringComparer.Ordinal));
    }

    [Fact]
    public void A_use_of_a_higher_layer_is_found()
    {
        string[][] upsideDown = [.. ClusterLayers.AsEnumerable().Reverse()];

        Assert.Contains(
            "Diststore.Cluster.Nodes.Node uses Diststore.Cluster.Context.NodeContext",
            FindViolations("Diststore.Cluster", upsideDown)
        );
    }

    private static IEnumerable<string> FoldersOf(string project, string[][] layers) =>
        layers
            .SelectMany(static layer => layer)
            .Select(folder => Path.Combine(Programs.Root(), "src", project, folder));

    private static void AssertLayers(string root, string[][] layers)
    {
        SortedSet<string> violations = FindViolations(root, layers);
        Assert.True(violations.Count == 0, string.Join('\n', violations));
    }

    private static SortedSet<string> FindViolations(string root, string[][] layers)
    {
        var violations = new SortedSet<string>(StringComparer.Ordinal);
        foreach (IType type in Code.Types)
        {
            if (FolderOf(type, root) is not { } folder)
            {
                continue;
            }

            if (LayerOf(folder) < 0)
            {
                violations.Add($"{type.FullName} is in no layer");
                continue;
            }

            foreach (IType used in type.Dependencies.Select(static dependency => dependency.Target))
            {
                if (FolderOf(used, root) is { } other && other != folder && LayerOf(other) >= LayerOf(folder))
                {
                    violations.Add($"{type.FullName} uses {used.FullName}");
                }
            }
        }

        return violations;

        int LayerOf(string folder) => Array.FindIndex(layers, layer => layer.Contains(folder));
    }

    // Returns the folder directly below the root that has the type; null if the type is outside of the root.
    private static string? FolderOf(IType type, string root)
    {
        string name = $"{type.Namespace?.FullName}.";
        if (!name.StartsWith($"{root}.", StringComparison.Ordinal))
        {
            return null;
        }

        return name[(root.Length + 1)..].Split('.')[0];
    }

    [GeneratedRegex(@"Redis|\bredis\b|\bRESP|vnd\.diststore")]
    private static partial Regex RedisWords();
}
