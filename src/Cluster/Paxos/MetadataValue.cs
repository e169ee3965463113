using System.Text.Json.Serialization;

namespace Diststore.Cluster.Paxos;

/// <summary>The documents of the cluster metadata.</summary>
public enum DocumentKind
{
    /// <summary>Orleans' membership table.</summary>
    Membership = 0,

    /// <summary>The masters' view.</summary>
    View = 1,

    /// <summary>The access tokens and the cluster-wide settings.</summary>
    Configuration = 2,

    /// <summary>The name of the node that may make a planned restart now.</summary>
    RestartPermit = 3,
}

/// <summary>A document of the cluster metadata.</summary>
/// <param name="Tag">A random id of this content, for compare-and-swap.</param>
/// <param name="Content">The content.</param>
public sealed record MetadataDocument(
    [property: JsonPropertyName("tag")] Guid Tag,
    [property: JsonPropertyName("content")] byte[] Content
)
{
    /// <summary>
    /// The maximum size of the content, in bytes. With this limit, the membership, the view and the much smaller other
    /// documents fit into a call and into a voter's file.
    /// </summary>
    public const int MaxBytes = 1 << 20;

    /// <summary>A document that was never stored.</summary>
    public static MetadataDocument None { get; } = new(Guid.Empty, []);
}

/// <summary>The one value that the voters keep. CASPaxos calls its place a register.</summary>
/// <param name="MetadataId">
/// The id of the cluster metadata. It is drawn at random when the metadata is created.
/// </param>
/// <param name="Voters">The voters that keep the cluster metadata.</param>
/// <param name="Membership">Orleans' membership table.</param>
/// <param name="View">The masters' view.</param>
public sealed record MetadataValue(
    [property: JsonPropertyName("metadataId")] Guid MetadataId,
    [property: JsonPropertyName("voters")] VoterSet Voters,
    [property: JsonPropertyName("membership")] MetadataDocument Membership,
    [property: JsonPropertyName("view")] MetadataDocument View
)
{
    /// <summary>The access tokens and the cluster-wide settings; null if they were never stored.</summary>
    [JsonPropertyName("configuration")]
    public MetadataDocument? Configuration { get; init; }

    /// <summary>The name of the node that may make a planned restart now; null if none was ever stored.</summary>
    [JsonPropertyName("restartPermit")]
    public MetadataDocument? RestartPermit { get; init; }

    /// <summary>Returns a document.</summary>
    public MetadataDocument Get(DocumentKind kind) =>
        kind switch
        {
            DocumentKind.Membership => Membership,
            DocumentKind.View => View,
            DocumentKind.Configuration => Configuration ?? MetadataDocument.None,
            DocumentKind.RestartPermit => RestartPermit ?? MetadataDocument.None,
            _ => throw new ArgumentOutOfRangeException(nameof(kind)),
        };

    /// <summary>Returns a value with one document replaced.</summary>
    public MetadataValue With(DocumentKind kind, MetadataDocument document) =>
        kind switch
        {
            DocumentKind.Membership => this with { Membership = document },
            DocumentKind.View => this with { View = document },
            DocumentKind.Configuration => this with { Configuration = document },
            DocumentKind.RestartPermit => this with { RestartPermit = document },
            _ => throw new ArgumentOutOfRangeException(nameof(kind)),
        };
}

/// <summary>
/// A change of the cluster metadata. Repeating a change is safe: <see cref="Apply"/> does nothing to a value in which
/// the change was already made.
/// </summary>
/// <param name="Tag">A random id that the caller draws for this change.</param>
[JsonDerivedType(typeof(DocumentChange), "document")]
[JsonDerivedType(typeof(VotersChange), "voters")]
public abstract record MetadataChange([property: JsonPropertyName("tag")] Guid Tag)
{
    /// <summary>
    /// Makes this change in <paramref name="value"/>, and returns the result. If the change was already made, returns
    /// <paramref name="value"/> itself. Returns null if the change is refused, for example because the value is not the
    /// expected one.
    /// </summary>
    internal abstract MetadataValue? Apply(MetadataValue value);
}

/// <summary>Replaces a document.</summary>
/// <param name="Tag">The tag of the new content.</param>
/// <param name="Kind">The document.</param>
/// <param name="Expected">The tag of the content to replace.</param>
/// <param name="Content">The new content.</param>
public sealed record DocumentChange(
    Guid Tag,
    [property: JsonPropertyName("kind")] DocumentKind Kind,
    [property: JsonPropertyName("expected")] Guid Expected,
    [property: JsonPropertyName("content")] byte[] Content
) : MetadataChange(Tag)
{
    internal override MetadataValue? Apply(MetadataValue value)
    {
        if (Content.Length > MetadataDocument.MaxBytes || !Enum.IsDefined(Kind))
        {
            return null;
        }

        Guid stored = value.Get(Kind).Tag;
        if (stored == Tag)
        {
            return value;
        }

        return stored == Expected ? value.With(Kind, new MetadataDocument(Tag, Content)) : null;
    }
}

/// <summary>Replaces the voters.</summary>
/// <param name="Tag">The tag of this change.</param>
/// <param name="Expected">The <see cref="VoterSet.Number"/> of the set of voters to replace.</param>
/// <param name="Members">The new voters. The change begins only if a majority of them answers with these ids.</param>
public sealed record VotersChange(
    Guid Tag,
    [property: JsonPropertyName("expected")] long Expected,
    [property: JsonPropertyName("members")] VoterId[] Members
) : MetadataChange(Tag)
{
    internal override MetadataValue? Apply(MetadataValue value)
    {
        if (value.Voters.Members.SequenceEqual(Members))
        {
            return value;
        }

        // A voter that is listed twice would count twice, and could be a majority alone.
        bool hasDuplicates = Members.DistinctBy(static voter => voter.Id).Count() < Members.Length;
        if (hasDuplicates || value.Voters.Number != Expected)
        {
            return null;
        }

        // The change begins with a joint set, which needs a majority of the new voters and a majority of the former
        // voters. Proposer.ChangeInProgress takes the further steps.
        var joint = new VoterSet(Expected + 1, Members, Leaving: value.Voters.Members);
        return value with { Voters = joint };
    }
}
