using System.Diagnostics.CodeAnalysis;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Writes;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Primitives;
using Microsoft.Net.Http.Headers;

namespace Diststore.HttpApi.Requests;

/// <summary>Parses <c>If-Match</c> and <c>If-None-Match</c> (RFC 9110, section 13.1).</summary>
internal static class ConditionalHeaders
{
    public static bool HasCondition(IHeaderDictionary headers) =>
        headers.IfMatch.Count > 0 || headers.IfNoneMatch.Count > 0;

    /// <summary>
    /// Parses the condition of a request. <paramref name="condition"/> is null if the request has neither header.
    /// </summary>
    public static bool TryRead(
        IHeaderDictionary headers,
        out Condition? condition,
        [NotNullWhen(false)] out string? problem
    )
    {
        condition = null;
        problem = null;
        if (!HasCondition(headers))
        {
            return true;
        }

        // If-Match uses the strong comparison, in which weak tags never match (section 8.8.3.2).
        if (
            !TryReadTags(headers.IfMatch, "If-Match", acceptsWeakTags: false, out VersionMatch? match, out problem)
            || !TryReadTags(
                headers.IfNoneMatch,
                "If-None-Match",
                acceptsWeakTags: true,
                out VersionMatch? noneMatch,
                out problem
            )
        )
        {
            return false;
        }

        condition = new Condition(match, noneMatch);
        return true;
    }

    private static bool TryReadTags(
        StringValues header,
        string name,
        bool acceptsWeakTags,
        out VersionMatch? match,
        [NotNullWhen(false)] out string? problem
    )
    {
        match = null;
        problem = null;
        if (header.Count == 0)
        {
            return true;
        }

        if (
            !EntityTagHeaderValue.TryParseStrictList(header, out IList<EntityTagHeaderValue>? tags)
            || !IsValidList(tags)
        )
        {
            problem = $"{name} must be * or a list of entity tags in double quotes, like \"1-2\", \"3-4\"";
            return false;
        }

        if (tags.Count > VersionMatch.MaxVersions)
        {
            problem = $"{name} has more than {VersionMatch.MaxVersions} entity tags";
            return false;
        }

        // An entity tag that is not a version can match no entry, and is left out. The version zero is left out too,
        // because all local-only entries share that version.
        var versions = new List<LogPosition>();
        foreach (EntityTagHeaderValue tag in tags)
        {
            bool isVersion =
                LogPosition.TryParse(tag.Tag.AsSpan().Trim('"'), out LogPosition version)
                && version != LogPosition.Zero;
            if (isVersion && (acceptsWeakTags || !tag.IsWeak))
            {
                versions.Add(version);
            }
        }

        bool isAny = tags.Count == 1 && tags[0].Equals(EntityTagHeaderValue.Any);
        match = new VersionMatch(isAny, [.. versions]);
        return true;
    }

    private static bool IsValidList(IList<EntityTagHeaderValue> tags)
    {
        bool mixesAnyWithTags = tags.Count > 1 && tags.Contains(EntityTagHeaderValue.Any);
        return !mixesAnyWithTags && tags.All(IsStrict);
    }

    // Refuses what ASP.NET's parser accepts against the RFC: spaces in a tag or after "W/", and a lowercase "w/".
    private static bool IsStrict(EntityTagHeaderValue tag)
    {
        ReadOnlySpan<char> text = tag.Tag.AsSpan();
        bool hasInvalidCharacters = text.ContainsAnyInRange('\0', '\x20') || text.Contains('\x7f');
        if (hasInvalidCharacters)
        {
            return false;
        }

        // tag.Tag is a segment of the whole header, so the text before it shows how the client wrote the marker of a
        // weak tag.
        ReadOnlySpan<char> textBeforeTag = tag.Tag.Buffer.AsSpan(0, tag.Tag.Offset);
        return !tag.IsWeak || textBeforeTag.EndsWith("W/", StringComparison.Ordinal);
    }
}
