using Diststore.Core.Model.Configuration;
using Diststore.Server.Access;

namespace Diststore.Server.Settings.Cluster;

/// <summary>The <see cref="ClusterConfiguration"/> that this process uses. It never goes back. Thread-safe.</summary>
/// <param name="requiresTokens">True if this process requires access tokens from its clients.</param>
public sealed class ConfigurationCopy(bool requiresTokens)
{
    private readonly Lock _lock = new();
    private readonly TaskCompletionSource _firstRead = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private volatile ClusterConfiguration _current = ClusterConfiguration.Empty; // written under _lock
    private volatile ClusterSettings _settings = ClusterSettings.Default; // likewise

    /// <summary>Raised on any thread after a newer configuration is in use. Handlers must not block.</summary>
    public event Action? Changed;

    /// <summary>True if this process requires access tokens from its clients.</summary>
    public bool RequiresTokens => requiresTokens;

    /// <summary>The configuration. It is empty until the first <see cref="Adopt"/>.</summary>
    public ClusterConfiguration Current => _current;

    /// <summary>The settings of <see cref="Current"/>.</summary>
    public ClusterSettings Settings => _settings;

    /// <summary>Completes with the first <see cref="Adopt"/>.</summary>
    public Task FirstRead => _firstRead.Task;

    /// <summary>The reason why this process must serve no client, or null.</summary>
    public string? Refusal
    {
        get
        {
            ClusterConfiguration current = _current;
            bool hasTokens = current.Tokens.Length > 0;
            if (hasTokens == requiresTokens)
            {
                return null;
            }

            if (hasTokens)
            {
                return "the cluster has access tokens, but this process requires none, so it serves no client; "
                    + "set Diststore:Security:RequireTokens=true, and restart it";
            }

            return current.Version == default
                ? "this process has not yet found the cluster, so it cannot check access tokens"
                : "this process requires access tokens, but the cluster has none, so it serves no client; "
                    + "to protect the cluster, run 'diststore token recover' on a node; to leave it open, "
                    + "remove Security:RequireTokens, Security:Tokens and Security:TokensFile here";
        }
    }

    /// <summary>Checks the access tokens of <see cref="Current"/>.</summary>
    public TokenAuthenticator Tokens { get; } = new(requiresTokens);

    /// <summary>Uses a configuration from now on, if it is newer. Returns <see cref="Refusal"/>.</summary>
    public string? Adopt(ClusterConfiguration configuration)
    {
        lock (_lock)
        {
            if (!configuration.Version.IsNewerThan(_current.Version))
            {
                return Refusal;
            }

            _settings = ClusterSettings.Of(configuration);
            Tokens.Replace(configuration.Tokens);
            _current = configuration; // last, because its version confirms the change
        }

        _firstRead.TrySetResult();
        Changed?.Invoke();
        return Refusal;
    }
}
