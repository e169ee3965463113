using System.Net.NetworkInformation;
using System.Reflection;
using System.Security.Cryptography;
using Aspire.Hosting.ApplicationModel;

namespace Aspire.Hosting;

/// <summary>Adds Diststore clusters to an Aspire application.</summary>
public static class DiststoreBuilderExtensions
{
    /// <summary>The maximum number of nodes of a cluster.</summary>
    private const int MaxNodes = 32;

    /// <summary>The attribute with the program of the nodes. <c>build/Diststore.Aspire.Hosting.targets</c> adds it to the AppHost.</summary>
    private const string ProgramMetadata = "DiststoreNode";

    /// <summary>
    /// Adds a cluster with one node. It runs on this machine and ends with the application. Its data is in memory. When the
    /// application is published, the parameter <c>NAME-addresses</c> takes the addresses of an existing cluster instead.
    /// </summary>
    /// <param name="builder">The application.</param>
    /// <param name="name">The name of the resource and of the connection string.</param>
    /// <exception cref="InvalidOperationException">The AppHost does not reference the package directly.</exception>
    public static IResourceBuilder<DiststoreResource> AddDiststore(this IDistributedApplicationBuilder builder, [ResourceName] string name)
    {
        ArgumentNullException.ThrowIfNull(builder);
        var store = new DiststoreResource(name);
        if (builder.ExecutionContext.IsPublishMode)
        {
            store.DeployedAddresses = builder.AddParameter($"{name}-addresses").Resource;
            return builder.AddResource(store);
        }

        store.FirstPort = FindFreePorts(3 * MaxNodes, builder.Resources.OfType<DiststoreResource>().Select(static other => other.FirstPort));
        string program = FindProgram(builder);

        // The connection string names the ports of the nodes, so Aspire must not put a proxy in front of them.
        IResourceBuilder<ExecutableResource> nodes = builder.AddExecutable($"{name}-nodes", "dotnet", Path.GetDirectoryName(program)!, program)
            .WithArgs(context => Array.ForEach(ArgumentsOf(store), context.Args.Add))
            .WithEnvironment("Diststore__Security__ClusterKey", Convert.ToHexString(RandomNumberGenerator.GetBytes(32))) // keeps out other clusters
            .WithHttpEndpoint(store.FirstPort, isProxied: false)
            .WithUrls(static context => context.Urls.ForEach(static url => url.Url += "/ui/"))
            .WithHttpHealthCheck("/health/ready")
            .WithOtlpExporter()
            .WithParentRelationship(store);
        return builder.AddResource(store)
            .WithInitialState(new CustomResourceSnapshot { ResourceType = "Diststore", State = KnownResourceStates.NotStarted, Properties = [] })
            .WithHealthCheck(nodes.Resource.Annotations.OfType<HealthCheckAnnotation>().Single().Key)
            .OnInitializeResource(StartAsync);
    }

    /// <summary>Sets the number of nodes. It may differ from that of the last run.</summary>
    /// <param name="builder">The cluster.</param>
    /// <param name="count">The number of nodes, 1 to 32.</param>
    /// <exception cref="ArgumentOutOfRangeException">The number is outside of that range.</exception>
    public static IResourceBuilder<DiststoreResource> WithNodes(this IResourceBuilder<DiststoreResource> builder, int count)
    {
        ArgumentNullException.ThrowIfNull(builder);
        ArgumentOutOfRangeException.ThrowIfLessThan(count, 1);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(count, MaxNodes);
        builder.Resource.Nodes = count;
        return builder;
    }

    /// <summary>Keeps the data on disk, so that it is still there when the application starts again.</summary>
    /// <param name="builder">The cluster.</param>
    /// <param name="path">The directory for the data of all nodes. A relative path begins at the directory of the AppHost.</param>
    public static IResourceBuilder<DiststoreResource> WithDataPath(this IResourceBuilder<DiststoreResource> builder, string path)
    {
        ArgumentNullException.ThrowIfNull(builder);
        ArgumentException.ThrowIfNullOrEmpty(path);
        builder.Resource.DataPath = Path.GetFullPath(path, builder.ApplicationBuilder.AppHostDirectory);
        return builder;
    }

    private static string[] ArgumentsOf(DiststoreResource store) =>
    [
        "--nodes", $"{store.Nodes}",
        $"--Diststore:Http:Port={store.FirstPort}",
        $"--Diststore:Silo:Port={store.FirstPort + MaxNodes}",
        $"--Diststore:Silo:GatewayPort={store.FirstPort + (2 * MaxNodes)}",
        store.DataPath is null ? "--Diststore:Data:Durability=Memory" : $"--Diststore:Data:Path={store.DataPath}",
        "--Logging:LogLevel:Diststore=Information",
    ];

    // Returns the first of some consecutive ports. They are below those that the system gives to connections.
    private static int FindFreePorts(int count, IEnumerable<int> reserved)
    {
        IPGlobalProperties machine = IPGlobalProperties.GetIPGlobalProperties();
        int[] used = [.. machine.GetActiveTcpListeners().Concat(machine.GetActiveUdpListeners()).Select(static endpoint => endpoint.Port)];
        return Enumerable.Range(0, 100).Select(block => 20_000 + (block * count)).Except(reserved).Shuffle()
            .First(first => !used.Any(port => port >= first && port < first + count));
    }

    /// <summary>Lets health checks begin, and resources that wait for this one.</summary>
    private static async Task StartAsync(DiststoreResource store, InitializeResourceEvent start, CancellationToken cancellationToken)
    {
        await start.Eventing.PublishAsync(new BeforeResourceStartedEvent(store, start.Services), cancellationToken).ConfigureAwait(false);
        await start.Notifications.PublishUpdateAsync(store, static state => state with { State = KnownResourceStates.Running }).ConfigureAwait(false);
        await start.Eventing.PublishAsync(new ConnectionStringAvailableEvent(store, start.Services), cancellationToken).ConfigureAwait(false);
    }

    private static string FindProgram(IDistributedApplicationBuilder builder) => builder.AppHostAssembly?
        .GetCustomAttributes<AssemblyMetadataAttribute>().FirstOrDefault(static metadata => metadata.Key == ProgramMetadata)?.Value
        ?? throw new InvalidOperationException(
            "The program of the nodes is unknown. The project of the AppHost must reference the package Diststore.Aspire.Hosting itself.");
}
