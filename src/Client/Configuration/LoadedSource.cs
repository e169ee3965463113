using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.Primitives;

namespace Diststore.Client;

/// <summary>
/// A source whose provider has loaded already. The builder's next configuration takes that provider over, because some
/// sources, such as a stream, can load only once. Further configurations build their own.
/// </summary>
internal sealed class LoadedSource(IConfigurationSource source, IConfigurationProvider provider)
    : IConfigurationSource,
        IConfigurationProvider,
        IDisposable
{
    private bool _isTakenOver;

    public IConfigurationProvider Provider => provider;

    /// <summary>
    /// Loads the present sources of a builder. The caller must not dispose of the result, because the builder's next
    /// configuration owns the providers.
    /// </summary>
    public static IConfigurationRoot LoadAll(IConfigurationBuilder builder)
    {
        IConfigurationRoot root = builder.Build();
        foreach ((int i, IConfigurationProvider loaded) in root.Providers.Index())
        {
            builder.Sources[i] = new LoadedSource(builder.Sources[i], loaded);
        }

        return root;
    }

    public IConfigurationProvider Build(IConfigurationBuilder builder) => _isTakenOver ? source.Build(builder) : this;

    public void Load()
    {
        if (_isTakenOver)
        {
            provider.Load();
        }

        _isTakenOver = true;
    }

    public bool TryGet(string key, out string? value) => provider.TryGet(key, out value);

    public void Set(string key, string? value) => provider.Set(key, value);

    public IEnumerable<string> GetChildKeys(IEnumerable<string> earlierKeys, string? parentPath) =>
        provider.GetChildKeys(earlierKeys, parentPath);

    public IChangeToken GetReloadToken() => provider.GetReloadToken();

    public void Dispose() => (provider as IDisposable)?.Dispose();

    // The debug view of a configuration shows this text as the origin of a value.
    public override string? ToString() => provider.ToString();
}
