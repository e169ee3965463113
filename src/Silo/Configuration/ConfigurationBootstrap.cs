using System.Text.Json.Serialization;
using Diststore.Core.Model.Configuration;
using Diststore.Server.Settings;
using Diststore.Server.Settings.Cluster;
using Diststore.Storage.Files;

namespace Diststore.Silo.Configuration;

/// <summary>The contribution of one node of <c>Cluster:Join</c> to the first configuration.</summary>
/// <param name="Node">The node's name.</param>
/// <param name="RequiresTokens">True if the node requires access tokens.</param>
/// <param name="Local">The tokens and the cluster-wide settings in the node's own settings.</param>
/// <param name="Saved">The configuration on the node's disk, or null.</param>
/// <param name="Origin">The origin of <paramref name="Saved"/>, or null without it.</param>
/// <param name="File">The path of <paramref name="Saved"/>.</param>
public sealed record FoundingOffer(
    [property: JsonPropertyName("node")] string Node,
    [property: JsonPropertyName("requiresTokens")] bool RequiresTokens,
    [property: JsonPropertyName("local")] ConfigurationChange Local,
    [property: JsonPropertyName("saved")] ClusterConfiguration? Saved,
    [property: JsonPropertyName("origin")] CopyOrigin? Origin = null,
    [property: JsonPropertyName("file")] string File = DataDirectory.ConfigurationName
);

/// <summary>Chooses a configuration if the voters have none: in a new cluster, and after they were lost.</summary>
internal static class ConfigurationBootstrap
{
    /// <summary>Returns the newest saved configuration, or else that of the settings.</summary>
    /// <param name="offers">The offers of all nodes of <c>Cluster:Join</c>. So each node decides the same.</param>
    /// <exception cref="ConfigurationException">An operator must decide.</exception>
    public static ClusterConfiguration Decide(IReadOnlyList<FoundingOffer> offers)
    {
        ClusterConfiguration? saved = ChooseCopy(offers);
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

    /// <summary>Returns whether a node has saved its copy in this cluster, maybe before a further founding.</summary>
    /// <param name="saved">The node's copy.</param>
    /// <param name="stored">The voters' configuration.</param>
    /// <param name="otherFounders">
    /// The node's <c>Cluster:Join</c> without its own address, which it may have had in another cluster too.
    /// </param>
    public static bool IsOfCluster(
        SavedConfiguration saved,
        ClusterConfiguration stored,
        IEnumerable<string> otherFounders
    )
    {
        if (saved.Origin.IsStandalone)
        {
            return false;
        }

        if (saved.Configuration.Version.Generation == stored.Version.Generation)
        {
            return true;
        }

        bool sharesToken = IdsOf(saved.Configuration).Intersect(IdsOf(stored)).Any();
        return sharesToken && saved.Origin.Join.Intersect(otherFounders).Any();

        static IEnumerable<string> IdsOf(ClusterConfiguration one) =>
            one.Tokens.Select(static token => token.Id).Concat(one.Revoked);
    }

    /// <summary>
    /// Returns the voters' configuration, unless they have lost changes that a node still has. That happens if they
    /// were restored from old disks, or have founded the cluster again without that node. The later change then wins,
    /// but the revocations of both sides count.
    /// </summary>
    /// <param name="stored">The voters' configuration.</param>
    /// <param name="own">A copy that the node has used in this cluster.</param>
    public static ClusterConfiguration Reconcile(ClusterConfiguration stored, ClusterConfiguration own)
    {
        if (own.Tokens.Length == 0 && stored.Tokens.Length > 0)
        {
            return stored;
        }

        // If neither was changed since its founding, the later founding has only replaced what the voters had lost.
        bool isOriginal = own.Version.Number == stored.Version.Number && !own.Version.IsNewerThan(stored.Version);
        bool wins = own.Version.Number > stored.Version.Number || (isOriginal && !own.HasSameContent(stored));
        ClusterConfiguration later = wins ? own : stored;
        string[] missing = [.. stored.Revoked.Union(own.Revoked).Except(later.Revoked)];
        ClusterConfiguration united = missing.Length == 0 ? later : later.Apply(new() { Revoked = missing });
        if (united == stored)
        {
            return stored;
        }

        // With the present time as its number, the result would beat a later change that only a third node has.
        long number = Math.Max(own.Version.Number, stored.Version.Number) + 1;
        return united with { Version = new(Math.Max(own.Version.Generation, stored.Version.Generation), number) };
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

    private static ClusterConfiguration? ChooseCopy(IReadOnlyList<FoundingOffer> offers)
    {
        // A cluster never loses its last token. So an open copy beside a protected one is older, or from a trial.
        bool isProtected = offers.Any(static offer => offer.Saved is { Tokens.Length: > 0 });
        FoundingOffer[] copies =
        [
            .. offers.Where(offer => offer.Saved is { } saved && (saved.Tokens.Length > 0 || !isProtected)),
        ];
        FoundingOffer? newest = copies.MaxBy(static offer =>
            (!OriginOf(offer).IsStandalone, offer.Saved!.Version.Generation, offer.Saved.Version.Number)
        );
        if (newest?.Saved is not { } chosen)
        {
            return null;
        }

        if (copies.Any(offer => !AreOfOneCluster(offer, newest) && !offer.Saved!.HasSameContent(chosen)))
        {
            throw new ConfigurationException(
                "These files have different tokens or settings, and are not from one cluster: "
                    + $"{string.Join(", ", copies.Select(Describe))}. Move the wrong ones away."
            );
        }

        // A node that was never a member may be a trial on a new disk. The copy of any former member must beat it.
        bool mayBeTrial = OriginOf(newest) is { IsStandalone: true, Join: [] };
        return mayBeTrial ? chosen with { Version = chosen.Version with { Number = 0 } } : chosen;

        static string Describe(FoundingOffer offer)
        {
            string file = $"{offer.File} at {offer.Node}";
            return OriginOf(offer).IsStandalone ? $"{file} (saved without Cluster:Join)" : file;
        }
    }

    private static bool AreOfOneCluster(FoundingOffer one, FoundingOffer other)
    {
        if (OriginOf(one).IsStandalone || OriginOf(other).IsStandalone)
        {
            return false;
        }

        return one.Saved!.Version.Generation == other.Saved!.Version.Generation
            || OriginOf(one).Join.Intersect(OriginOf(other).Join).Any();
    }

    private static CopyOrigin OriginOf(FoundingOffer offer) => offer.Origin ?? CopyOrigin.Unknown;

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
