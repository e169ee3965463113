using System.Net;
using System.Net.Sockets;
using Diststore.Grains;
using Diststore.Hosting;
using Diststore.Redis;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Metadata;
using Orleans.Providers;
using Orleans.Runtime.Hosting;
using Orleans.Serialization.Serializers;
using Orleans.Storage;

namespace Orleans.Hosting;

/// <summary>Adds Diststore to the silos of an application.</summary>
public static class DiststoreSiloBuilderExtensions
{
    /// <summary>
    /// Runs a Diststore node in this silo. All other grains, and Orleans itself, stay as they are. The silo needs a durable grain storage
    /// for the view of the masters: the one named <c>diststore</c>, or else the default one. Inject <see cref="ILocalDiststore"/> to read
    /// and write.
    /// </summary>
    /// <param name="builder">The silo.</param>
    /// <param name="configure">Configures the node. Invalid options are reported when the silo starts.</param>
    public static ISiloBuilder AddDiststore(this ISiloBuilder builder, Action<DiststoreOptions>? configure = null)
    {
        ArgumentNullException.ThrowIfNull(builder);
        IServiceCollection services = builder.Services;
        services.AddOptions<DiststoreOptions>().Configure(options => configure?.Invoke(options));
        if (services.Any(static service => service.ServiceType == typeof(EmbeddedNode)))
        {
            return builder; // a second call only configures
        }

        services.AddSingleton(static provider => CreateSettings(provider));
        services.AddSingleton<EmbeddedNode>();
        services.AddSingleton<ILifecycleParticipant<ISiloLifecycle>>(static provider => provider.GetRequiredService<EmbeddedNode>());
        services.AddSingleton<HttpMapping>();
        services.AddSingleton<ILocalDiststore, LocalDiststore>();
        services.AddSingleton<IRequestActivity, EmbeddedRequestActivity>();

        // The node starts after its silo, so it is looked up only when it is needed.
        services.AddSingleton(static provider => new LocalNode(
            provider.GetRequiredService<HostedNodeSettings>().Node, () => provider.GetRequiredService<EmbeddedNode>().Run?.Node));
        services.AddSingleton(static provider => new ClusterMembers(
            provider.GetRequiredService<IClusterMembershipService>(),
            provider.GetRequiredService<ILocalSiloDetails>(),
            provider.GetRequiredService<LocalNode>().Name,
            provider.GetRequiredService<IClusterManifestProvider>()));
        services.AddSingleton<ITransport>(static provider => new GrainTransport(
            provider.GetRequiredService<IGrainFactory>(), provider.GetRequiredService<ClusterMembers>()));
        services.AddSingleton<IViewStorage>(static provider => new GrainViewStorage(FindViewStorage(provider)));
        return builder.AddNodeGrains(static provider => provider.GetRequiredService<IOptions<DiststoreOptions>>().Value.MaxValueBytes);
    }

    /// <summary>Stores the state of grains in Diststore. The silo must have a node, see <see cref="AddDiststore"/>.</summary>
    /// <param name="builder">The silo.</param>
    /// <param name="name">The name of the storage, as in <c>[PersistentState("state", "store")]</c>.</param>
    /// <param name="configure">Configures the storage.</param>
    public static ISiloBuilder AddDiststoreGrainStorage(
        this ISiloBuilder builder, string name, Action<DiststoreGrainStorageOptions>? configure = null)
    {
        ArgumentNullException.ThrowIfNull(builder);
        ArgumentException.ThrowIfNullOrEmpty(name);
        IServiceCollection services = builder.Services;
        services.AddOptions<DiststoreGrainStorageOptions>(name).Configure(options => configure?.Invoke(options));
        services.AddTransient<
            IPostConfigureOptions<DiststoreGrainStorageOptions>, DefaultStorageProviderSerializerOptionsConfigurator<DiststoreGrainStorageOptions>>();
        services.AddGrainStorage(name, static (provider, name) => new DiststoreGrainStorage(
            name,
            provider.GetService<ILocalDiststore>()
                ?? throw new OrleansConfigurationException($"The grain storage {name} needs a node: call AddDiststore too."),
            provider.GetRequiredService<IOptionsMonitor<DiststoreGrainStorageOptions>>().Get(name),
            provider.GetRequiredService<IActivatorProvider>()));
        return builder;
    }

    /// <summary>
    /// Makes Orleans declare a silo that was killed or hangs dead in about a second. With its default clocks, this can take more than a
    /// minute. This changes the membership clocks of the silo for all grains. Use it in all silos or in none.
    /// </summary>
    public static ISiloBuilder UseFastFailureDetection(this ISiloBuilder builder)
    {
        ArgumentNullException.ThrowIfNull(builder);
        return builder.ConfigureFailureDetection();
    }

    private static IGrainStorage FindViewStorage(IServiceProvider services)
    {
        IGrainStorage? storage = services.GetKeyedService<IGrainStorage>(GrainViewStorage.StorageName)
            ?? services.GetKeyedService<IGrainStorage>(ProviderConstants.DEFAULT_STORAGE_PROVIDER_NAME);
        return storage is null or DiststoreGrainStorage
            ? throw new OrleansConfigurationException(
                $"Diststore needs a grain storage outside of itself for the view of its masters. Add one named '{GrainViewStorage.StorageName}', "
                + $"for example with AddRedisGrainStorage(\"{GrainViewStorage.StorageName}\", ...).")
            : storage;
    }

    private static HostedNodeSettings CreateSettings(IServiceProvider services)
    {
        DiststoreOptions options = services.GetRequiredService<IOptions<DiststoreOptions>>().Value;
        EndpointOptions endpoints = services.GetRequiredService<IOptions<EndpointOptions>>().Value;
        string name = options.NodeName ?? $"{Dns.GetHostName()}-{endpoints.SiloPort}";
        int maxMessage = services.GetRequiredService<IOptions<SiloMessagingOptions>>().Value.MaxMessageBodySize;
        string? problem = options.FindProblem(name)
            ?? (options.MaxValueBytes + DiststoreGrainsExtensions.MessageOverheadBytes > maxMessage
                ? $"{nameof(options.MaxValueBytes)} must be 1 MiB less than {nameof(SiloMessagingOptions)}.{nameof(SiloMessagingOptions.MaxMessageBodySize)}"
                : null);
        if (problem is not null)
        {
            throw new OrleansConfigurationException($"{nameof(DiststoreOptions)}: {problem}.");
        }

        return new HostedNodeSettings
        {
            Node = new NodeSettings
            {
                Name = name,
                CopiesMaxBytes = options.CopiesMaxBytes,
                MaxStaleness = options.MaxStaleness,
                Commands = CommandEvaluator.Instance,
                Url = options.HttpEndpoint is { } http ? $"http://{http}" : null,
                Version = typeof(DiststoreOptions).Assembly.GetName().Version?.ToString(3),
            },
            ClusterId = services.GetRequiredService<IOptions<ClusterOptions>>().Value.ClusterId,
            DataPath = options.DataPath is null ? null : Path.GetFullPath(options.DataPath),
            DataCacheBytes = options.DataCacheBytes,
            Endpoint = BindableEndpoint(services.GetRequiredService<ILocalSiloDetails>().SiloAddress.Endpoint),
            Texts = new OperatorTexts(
                $"{nameof(DiststoreOptions)}.{nameof(options.NodeName)}",
                $"{nameof(DiststoreOptions)}.{nameof(options.DataPath)}",
                "This node may have the newer data. If you move its directory elsewhere, it joins without that data."),
        };
    }

    // Behind a translation of addresses, the silo's address is not one of this machine.
    private static IPEndPoint BindableEndpoint(IPEndPoint silo)
    {
        try
        {
            using var socket = new Socket(silo.AddressFamily, SocketType.Dgram, ProtocolType.Udp);
            socket.Bind(new IPEndPoint(silo.Address, 0));
            return silo;
        }
        catch (SocketException exception) when (exception.SocketErrorCode == SocketError.AddressNotAvailable)
        {
            return new IPEndPoint(silo.AddressFamily == AddressFamily.InterNetworkV6 ? IPAddress.IPv6Any : IPAddress.Any, silo.Port);
        }
    }
}
