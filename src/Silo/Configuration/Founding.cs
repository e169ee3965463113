using System.Text.Json.Serialization;
using Diststore.Core.Model.Configuration;
using Diststore.Server.Settings;
using Diststore.Server.Settings.Cluster;

namespace Diststore.Silo.Configuration;

/// <summary>The contribution of one node of <c>Cluster:Join</c> to the first configuration.</summary>
/// <param name="Node">The node's name.</param>
/// <param name="RequiresTokens">True if the node requires access tokens.</param>
/// <param name="Local">The tokens and the cluster-wide settings in the node's own settings.</param>
/// <param name="Saved">The configuration on the node's disk, or null.</param>
public sealed record FoundingOffer(
    [property: JsonPropertyName("node")] string Node,
    [property: JsonPropertyName("requiresTokens")] bool RequiresTokens,
    [property: JsonPropertyName("local")] ConfigurationChange Local,
    [property: JsonPropertyName("saved")] ClusterConfiguration? Saved
);

/// <summary>Chooses a configuration if the voters have none: in a new cluster, and after they were lost.</summary>
internal static class Founding
{
    /// <summary>Returns the newest saved configuration, or else that of the settings.</summary>
    /// <param name="offers">The offers of all nodes of <c>Cluster:Join</c>. So each node decides the same.</param>
    /// <exception cref="ConfigurationException">An operator must decide.</exception>
    public static ClusterConfiguration Decide(IReadOnlyList<FoundingOffer> offers)
    {
        // A cluster never loses its last token. So an open copy beside a protected one is older, or from a trial.
        ClusterConfiguration? saved = offers
            .Select(static offer => offer.Saved)
            .OfType<ClusterConfiguration>()
            .MaxBy(static copy => (copy.Tokens.Length > 0, copy.Version.Generation, copy.Version.Number));
        ClusterConfiguration first = saved ?? ClusterConfiguration.Empty.Apply(SettingsOf(offers));
        if (first.Tokens.Length == 0)
        {
            first = first.Apply(TokensOf(offers));
        }

        if (first.Tokens.Length == 0 && offers.FirstOrDefault(static offer => offer.RequiresTokens) is { } strict)
        {
            throw new ConfigurationException(
                $"{strict.Node} requires access tokens, but no node of Cluster:Join has any. "
                    + "Give one of them a Security:TokensFile, and restart it."
            );
        }

        return NextGeneration(saved is null ? first with { Version = default } : first);
    }

    /// <summary>
    /// Returns the voters' configuration, unless they have lost changes that a node still has. That happens if they
    /// were restored from old disks, or have founded the cluster again without that node. The later change then wins,
    /// but the revocations of both sides count.
    /// </summary>
    /// <param name="stored">The voters' configuration.</param>
    /// <param name="saved">The node's copy. It is ignored if it may belong to another cluster.</param>
    /// <param name="isMember">True if the node has used that copy in this cluster.</param>
    public static ClusterConfiguration Reconcile(ClusterConfiguration stored, ClusterConfiguration saved, bool isMember)
    {
        bool sharesToken = IdsOf(saved).Concat(saved.Revoked).Intersect(IdsOf(stored)).Any();
        bool isRelated = isMember || sharesToken || saved.Version.Generation == stored.Version.Generation;
        if (!isRelated || (saved.Tokens.Length == 0 && stored.Tokens.Length > 0))
        {
            return stored;
        }

        ClusterConfiguration later = stored;
        if (saved.Version.Number > stored.Version.Number)
        {
            long generation = Math.Max(saved.Version.Generation, stored.Version.Generation);
            later = saved with { Version = saved.Version with { Generation = generation } };
        }

        string[] revived = [.. IdsOf(later).Intersect(saved.Revoked.Concat(stored.Revoked))];
        return revived.Length == 0 ? later : later.Apply(new ConfigurationChange { Revoked = revived });

        static IEnumerable<string> IdsOf(ClusterConfiguration one) => one.Tokens.Select(static token => token.Id);
    }

    /// <summary>
    /// Begins a generation. Its number is at least the time, because a gateway can outlive all disks of its cluster,
    /// and takes only a higher generation.
    /// </summary>
    public static ClusterConfiguration NextGeneration(ClusterConfiguration configuration)
    {
        long generation = ConfigurationRules.NumberAfter(configuration.Version.Generation);
        return configuration with { Version = configuration.Version with { Generation = generation } };
    }

    private static ConfigurationChange SettingsOf(IReadOnlyList<FoundingOffer> offers)
    {
        Dictionary<string, string> settings = [];
        foreach (FoundingOffer offer in offers)
        {
            foreach ((string name, string value) in offer.Local.Settings)
            {
                FoundingOffer first = offers.First(other => other.Local.Settings.ContainsKey(name));
                settings[name] = first.Local.Settings[name];
                ConfigurationException.ThrowIf(
                    settings[name] != value,
                    $"{name} is '{settings[name]}' at {first.Node}, but '{value}' at {offer.Node}. "
                        + "Remove the wrong setting, and restart that node."
                );
            }
        }

        return new ConfigurationChange { Settings = settings };
    }

    private static ConfigurationChange TokensOf(IReadOnlyList<FoundingOffer> offers)
    {
        FoundingOffer[] withTokens = [.. offers.Where(static offer => offer.Local.Tokens.Length > 0)];
        foreach (FoundingOffer offer in withTokens)
        {
            ConfigurationException.ThrowIf(
                !offer.Local.Tokens.ToHashSet().SetEquals(withTokens[0].Local.Tokens),
                $"{withTokens[0].Node} and {offer.Node} have different access tokens. "
                    + "Copy the right Security:TokensFile to the other node, and restart that node."
            );
        }

        return new ConfigurationChange
        {
            Tokens = withTokens.FirstOrDefault()?.Local.Tokens ?? [],
            Revoked = [.. offers.SelectMany(static offer => offer.Local.Revoked)],
        };
    }
}
