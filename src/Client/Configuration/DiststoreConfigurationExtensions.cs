using Diststore.Client;
using Microsoft.Extensions.Primitives;

namespace Microsoft.Extensions.Configuration;

/// <summary>Adds the values of a cluster to a configuration.</summary>
public static class DiststoreConfigurationExtensions
{
    private const string Section = "Diststore";

    /// <summary>Adds all keys with a prefix to the configuration, and keeps their values current.</summary>
    /// <remarks>
    /// With the prefix <c>config/app/</c>, the key <c>config/app/Logging/Level</c> becomes <c>Logging:Level</c>. The
    /// members of a value with the media type <c>application/json</c> become child keys of the value's configuration
    /// key, as in <c>appsettings.json</c>.
    /// </remarks>
    /// <param name="builder">
    /// The configuration. Its present sources load during this call, unless they have loaded already. Sources that are
    /// added later override the cluster's values.
    /// </param>
    /// <param name="prefix">The key prefix. It must end with a slash.</param>
    /// <param name="configure">
    /// Changes the options. By default the addresses, their order, the bearer token and the certificate files come from
    /// the section <c>Diststore</c> of the sources that were added before. The token and the files follow later changes
    /// of that section, unless this action sets them.
    /// </param>
    /// <exception cref="ArgumentException">The prefix or an option is invalid.</exception>
    /// <exception cref="InvalidOperationException">
    /// The values could not be read, and are not optional. Thrown when the configuration is built; a
    /// <see cref="ConfigurationManager"/> builds it during this call.
    /// </exception>
    public static IConfigurationBuilder AddDiststore(
        this IConfigurationBuilder builder,
        string prefix,
        Action<DiststoreConfigurationOptions>? configure = null
    )
    {
        ArgumentNullException.ThrowIfNull(builder);
        ArgumentException.ThrowIfNullOrEmpty(prefix);
        if (!prefix.EndsWith('/'))
        {
            throw new ArgumentException($"The prefix '{prefix}' must end with a slash.", nameof(prefix));
        }

        var options = new DiststoreConfigurationOptions();
        // A ConfigurationManager has loaded its sources already.
        IConfigurationRoot root = builder as IConfigurationRoot ?? LoadedSource.LoadAll(builder);
        Read(root.GetSection(Section), options.Client);

        var fromSection = new DiststoreClientOptions { Addresses = [.. options.Client.Addresses] };
        fromSection.CopyCredentialsFrom(options.Client);
        configure?.Invoke(options);
        if (options.LastKnownFile is not null)
        {
            ArgumentException.ThrowIfNullOrWhiteSpace(options.LastKnownFile);
        }

        return builder.Add(new DiststoreConfigurationSource(prefix, options, fromSection, root));
    }

    // Does not use the configuration binder, because the binder needs reflection.
    private static void Read(IConfigurationSection section, DiststoreClientOptions client)
    {
        foreach (IConfigurationSection address in section.GetSection(nameof(client.Addresses)).GetChildren())
        {
            client.AddAddresses(address.Value ?? "");
        }

        if (section[nameof(client.AddressOrder)] is { } order)
        {
            client.AddressOrder = Enum.Parse<AddressOrder>(order, ignoreCase: true);
        }

        client.Token = section[nameof(client.Token)];
        client.CaFile = section[nameof(client.CaFile)];
        client.CertificateFile = section[nameof(client.CertificateFile)];
        client.KeyFile = section[nameof(client.KeyFile)];
    }

    private sealed class DiststoreConfigurationSource(
        string prefix,
        DiststoreConfigurationOptions options,
        DiststoreClientOptions fromSection,
        IConfigurationRoot root
    ) : IConfigurationSource
    {
        public IConfigurationProvider Build(IConfigurationBuilder builder)
        {
            // The client follows only the earlier sources, but a ConfigurationManager also has the later ones.
            // Otherwise a token that the cluster stores for the application would replace the token that reads it.
            int earlierSources = builder == root ? builder.Sources.IndexOf(this) : int.MaxValue;
            var provider = new DiststoreConfigurationProvider(prefix, options);
            provider.Subscription = ChangeToken.OnChange(root.GetReloadToken, () =>
                provider.UseCredentialsOf(Read(root.Providers.Take(earlierSources)))
            );
            return provider;
        }

        private static string? Find(IEnumerable<IConfigurationProvider> providers, string name)
        {
            foreach (IConfigurationProvider provider in providers.Reverse())
            {
                if (provider.TryGet($"{Section}:{name}", out string? value))
                {
                    return value;
                }
            }

            return null;
        }

        private static IEnumerable<Uri> FindAddresses(IEnumerable<IConfigurationProvider> providers)
        {
            for (int i = 0; i < DiststoreClientOptions.MaxAddresses; i++)
            {
                if (Uri.TryCreate(Find(providers, $"Addresses:{i}"), UriKind.Absolute, out Uri? address))
                {
                    yield return address;
                }
            }
        }

        private DiststoreClientOptions Read(IEnumerable<IConfigurationProvider> providers)
        {
            DiststoreClientOptions client = options.Client.CreateValidatedCopy();
            Uri[] addresses = [.. FindAddresses(providers)];
            if (fromSection.IsOtherCluster(addresses))
            {
                client.Addresses = addresses;
            }

            client.Token = Current(nameof(client.Token), client.Token, fromSection.Token);
            client.CaFile = Current(nameof(client.CaFile), client.CaFile, fromSection.CaFile);
            client.CertificateFile = Current(
                nameof(client.CertificateFile),
                client.CertificateFile,
                fromSection.CertificateFile
            );
            client.KeyFile = Current(nameof(client.KeyFile), client.KeyFile, fromSection.KeyFile);
            return client;

            // A value that the application has set in its code stays.
            string? Current(string name, string? configured, string? firstInSection) =>
                configured == firstInSection ? Find(providers, name) : configured;
        }
    }
}
