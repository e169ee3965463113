using Diststore.Core.Model.Configuration;
using Diststore.Server.Settings;
using Diststore.Server.Settings.Cluster;

namespace Diststore.Silo.Configuration;

/// <summary>
/// Revokes the access tokens that have left this node's own settings since its last start. A token that the settings
/// merely lack does not count, because it may come from a command or from the file of another node.
/// </summary>
/// <param name="listed">The tokens that the settings have now.</param>
/// <param name="file">Keeps the ids of the listed tokens for the next start.</param>
internal sealed class ListedTokens(AccessToken[] listed, ConfigurationFile file)
{
    private volatile string[] _removed = []; // ids; written only before the configuration is first in use

    /// <summary>Returns the tokens that are valid, although they have left the settings.</summary>
    public IEnumerable<AccessToken> RemovedIn(ClusterConfiguration configuration) =>
        configuration.Tokens.Where(token => _removed.Contains(token.Id));

    /// <summary>Returns the configuration without the removed tokens, as far as its rules allow that.</summary>
    /// <param name="stored">The configuration of the cluster in which the node has last run.</param>
    /// <param name="onKept">Called with the reason for each token that must stay, such as the last admin token.</param>
    public ClusterConfiguration RevokeRemoved(ClusterConfiguration stored, Action<string> onKept)
    {
        // Without any token, the operator has removed the setting, and manages the tokens with commands.
        string[] former = listed.Length == 0 ? [] : file.ReadListedTokens();
        _removed = [.. former.Except(IdsOf(listed))];
        foreach (AccessToken removed in RemovedIn(stored))
        {
            // A new token with the same name is a rotation. Without it, the owner would have no valid token.
            var change = new ConfigurationChange
            {
                Tokens = Array.FindAll(listed, token => token.Name == removed.Name && !former.Contains(token.Id)),
                Revoked = [removed.Id],
                Kept = [.. IdsOf(stored.Tokens).Except([removed.Id])],
            };
            try
            {
                stored = stored.Apply(change);
            }
            catch (ConfigurationException exception)
            {
                onKept($"The token {removed} is not revoked. {exception.Message}");
            }
        }

        return stored;
    }

    /// <summary>Saves the listed ids, and those that the next start must try to revoke again.</summary>
    /// <exception cref="ConfigurationException">The file cannot be written.</exception>
    public void Save(ClusterConfiguration current) => file.SaveListedTokens(IdsOf([.. listed, .. RemovedIn(current)]));

    private static IEnumerable<string> IdsOf(AccessToken[] tokens) => tokens.Select(static token => token.Id);
}
