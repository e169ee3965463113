using System.Text.Json.Serialization;
using Diststore.Core.Model.Entries;

namespace Diststore.Core.Model.History;

/// <summary>Makes a transaction a part of a deployment: of changes below one prefix that belong together.</summary>
/// <param name="Prefix">The prefix of all its keys.</param>
/// <param name="After">The transaction is refused if a deployment of these keys has written after this version.</param>
/// <param name="Note">The client's description.</param>
/// <param name="Id">The deployment that the transaction continues; null to begin one.</param>
/// <param name="HasMore">True if further transactions follow.</param>
[GenerateSerializer, Immutable, Alias("diststore.deploymentpart")]
public sealed record DeploymentPart(
    [property: Id(0)] string Prefix,
    [property: Id(1)] LogPosition After,
    [property: Id(2)] DeploymentNote Note,
    [property: Id(3)] LogPosition? Id = null,
    [property: Id(4)] bool HasMore = false
)
{
    /// <summary>The maximum number of characters of a prefix, and of each text of a note.</summary>
    public const int MaxLength = 500;

    /// <summary>Returns why a transaction that writes these keys cannot be this part; null if it can.</summary>
    public string? FindError(IEnumerable<string> keys)
    {
        if (Prefix is null || Note is null || (Prefix != "" && KeyRules.FindError(Prefix) is not null))
        {
            return "a deployment needs a valid prefix";
        }

        string?[] texts = [Prefix, Note.Message, Note.Commit, Note.Author, Note.Subject, Note.Undoes];
        if (texts.Any(static text => text?.Length > MaxLength))
        {
            return $"the prefix and each text of a deployment can have {MaxLength} characters";
        }

        bool areInside = keys.All(key => key.StartsWith(Prefix, StringComparison.Ordinal));
        return areInside ? null : "a deployment can only write keys with its prefix";
    }
}

/// <summary>The description of a deployment. It is the client's word, and nothing checks it.</summary>
/// <param name="Message">The user's text.</param>
/// <param name="Commit">The commit of the deployed files.</param>
/// <param name="Author">Its author.</param>
/// <param name="Subject">The first line of its message.</param>
/// <param name="Uncommitted">True if the files differed from that commit.</param>
/// <param name="Undoes">For a rollback, the id of the first deployment that it undoes.</param>
[GenerateSerializer, Immutable, Alias("diststore.deploymentnote")]
public sealed record DeploymentNote(
    [property: Id(0)] string? Message = null,
    [property: Id(1)] string? Commit = null,
    [property: Id(2)] string? Author = null,
    [property: Id(3)] string? Subject = null,
    [property: Id(4)] bool? Uncommitted = null,
    [property: Id(5)] string? Undoes = null
);

/// <summary>A deployment. It is stored as JSON, and the HTTP API shows it in the same form.</summary>
/// <param name="Id">The version of its first change.</param>
/// <param name="Prefix">The prefix of its keys.</param>
/// <param name="Time">The cluster's time at its first change.</param>
/// <param name="Token">The name of the writer's access token; null without one.</param>
/// <param name="Changes">The number of its writes.</param>
/// <param name="Complete">False if its last transaction is missing.</param>
/// <param name="Note">The client's description.</param>
public sealed record Deployment(
    string Id,
    string Prefix,
    DateTime Time,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.Never)] string? Token,
    long Changes,
    bool Complete,
    DeploymentNote Note
);
