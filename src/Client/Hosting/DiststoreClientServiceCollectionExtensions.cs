using System.Diagnostics.Metrics;
using Diststore.Client;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;

namespace Microsoft.Extensions.DependencyInjection;

/// <summary>Registers Diststore clients as services.</summary>
public static class DiststoreClientServiceCollectionExtensions
{
    /// <summary>Adds a singleton client. Its options are validated when the host starts.</summary>
    /// <returns>A builder to configure the options further.</returns>
    public static OptionsBuilder<DiststoreClientOptions> AddDiststoreClient(
        this IServiceCollection services,
        Action<DiststoreClientOptions>? configure = null
    )
    {
        ArgumentNullException.ThrowIfNull(services);
        services.TryAddSingleton(static provider => CreateClient(provider, Options.Options.DefaultName));
        return AddClientOptions(services, Options.Options.DefaultName, configure);
    }

    /// <summary>
    /// Adds a singleton client as a keyed service. The service key is also the name of the client's options.
    /// </summary>
    /// <returns>A builder to configure the options further.</returns>
    public static OptionsBuilder<DiststoreClientOptions> AddKeyedDiststoreClient(
        this IServiceCollection services,
        string serviceKey,
        Action<DiststoreClientOptions>? configure = null
    )
    {
        ArgumentNullException.ThrowIfNull(services);
        ArgumentException.ThrowIfNullOrEmpty(serviceKey);
        services.TryAddKeyedSingleton(serviceKey, static (provider, key) => CreateClient(provider, (string)key!));
        return AddClientOptions(services, serviceKey, configure);
    }

    private static OptionsBuilder<DiststoreClientOptions> AddClientOptions(
        IServiceCollection services,
        string name,
        Action<DiststoreClientOptions>? configure
    )
    {
        services.TryAddEnumerable(
            ServiceDescriptor.Singleton<IValidateOptions<DiststoreClientOptions>, OptionsValidator>()
        );
        OptionsBuilder<DiststoreClientOptions> options = services
            .AddOptions<DiststoreClientOptions>(name)
            .ValidateOnStart();
        return configure is null ? options : options.Configure(configure);
    }

    private static DiststoreClient CreateClient(IServiceProvider provider, string name)
    {
        var monitor = provider.GetRequiredService<IOptionsMonitor<DiststoreClientOptions>>();
        var client = new DiststoreClient(
            monitor.Get(name),
            provider.GetService<ILoggerFactory>(),
            provider.GetService<IMeterFactory>()
        );

        // The monitor reports only valid options. The subscription ends with the provider, like the client.
        _ = monitor.OnChange(
            (changed, changedName) =>
            {
                if (changedName == name)
                {
                    client.UseCredentialsOf(changed);
                }
            }
        );
        return client;
    }

    private sealed class OptionsValidator : IValidateOptions<DiststoreClientOptions>
    {
        public ValidateOptionsResult Validate(string? name, DiststoreClientOptions options)
        {
            string client = string.IsNullOrEmpty(name) ? "Diststore client" : $"Diststore client '{name}'";
            string[] problems = [.. options.ValidationErrors().Select(problem => $"{client}: {problem}")];
            return problems.Length == 0 ? ValidateOptionsResult.Success : ValidateOptionsResult.Fail(problems);
        }
    }
}
