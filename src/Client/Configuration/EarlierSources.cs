using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.Primitives;

namespace Diststore.Client;

/// <summary>
/// The sources that a configuration has before a source of <c>AddDiststore</c>. Its client takes its settings only from
/// these. Otherwise a token that the cluster stores for the application would replace the token that reads it.
/// </summary>
internal sealed class EarlierSources : IDisposable
{
    private readonly IConfigurationRoot _root;
    private readonly ConfigurationRoot? _ownRoot;
    private readonly int _count;
    private readonly IDisposable _subscription;

    /// <summary>Calls <paramref name="onChange"/> whenever a value may have changed.</summary>
    public EarlierSources(IConfigurationBuilder builder, IConfigurationSource source, Action<EarlierSources> onChange)
    {
        _count = builder.Sources.IndexOf(source);
        if (builder is IConfigurationRoot manager)
        {
            _root = manager;
        }
        else
        {
            // Any other builder does not show the providers that it builds. Each source of a cluster would get a
            // further watch, so those are left out.
            IEnumerable<IConfigurationSource> sources = builder
                .Sources.Take(_count)
                .Where(earlier => earlier.GetType() != source.GetType());
            _ownRoot = new ConfigurationRoot([.. sources.Select(earlier => earlier.Build(builder))]);
            _root = _ownRoot;
        }

        _subscription = ChangeToken.OnChange(_root.GetReloadToken, onChange, this);
    }

    /// <summary>Returns the current value of a key, or null.</summary>
    public string? Find(string key)
    {
        foreach (IConfigurationProvider provider in _root.Providers.Take(_count).Reverse())
        {
            if (provider.TryGet(key, out string? value))
            {
                return value;
            }
        }

        return null;
    }

    public void Dispose()
    {
        _subscription.Dispose();
        _ownRoot?.Dispose();
    }
}
