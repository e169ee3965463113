using System.Text.RegularExpressions;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Writes;
using Diststore.Redis.Types;
using Diststore.Server.Formats;
using Microsoft.Extensions.Primitives;

namespace Diststore.HttpApi.Responses;

/// <summary>Header names and values.</summary>
internal static partial class KnownHeaders
{
    public const string NodeName = "Diststore-Node";

    /// <summary>The node from which the responding node has fetched the value.</summary>
    public const string FetchedFrom = "Diststore-Fetched-From";

    /// <summary>The sequence of a write in the log. A later read can ask for a result that includes it.</summary>
    public const string Sequence = "Diststore-Sequence";

    /// <summary>The remaining time to live of a value in whole seconds, rounded up.</summary>
    public const string ExpiresIn = "Diststore-Expires-In";

    /// <summary>The <see cref="ProblemType"/> of an error on a route with plain-text responses.</summary>
    public const string Problem = "Diststore-Problem";

    /// <summary>Identifies a write, so that it can be repeated safely. See <c>IdempotencyKeys</c>.</summary>
    public const string IdempotencyKey = "Idempotency-Key";

    /// <summary>The time during which the client may repeat the write, in whole seconds.</summary>
    public const string IdempotencyLifetime = "Idempotency-Lifetime";

    /// <summary>
    /// A <see cref="CommittedPosition"/>. A request has one from before its first attempt. A response has a newer one
    /// for later requests.
    /// </summary>
    public const string IdempotencyPosition = "Idempotency-Position";

    /// <summary>Marks a write whose earlier attempt may still be on its way.</summary>
    public const string IdempotencyRepeat = "Idempotency-Repeat";

    /// <summary>Marks the stored response to an earlier request with the same idempotency key.</summary>
    public const string Replayed = "Idempotency-Replayed";

    /// <summary>
    /// Marks a request of the dashboard. Its value is the length of the decoded path that the dashboard has sent, in
    /// UTF-16 units.
    /// </summary>
    public const string PathLength = "Diststore-Path-Length";

    public const string ResourcePolicy = "Cross-Origin-Resource-Policy";

    public static readonly StringValues NoSniff = "nosniff";

    // A browser that opens a stored value must not run its scripts in this origin.
    public static readonly StringValues Sandbox = "sandbox; default-src 'none'";
    public static readonly StringValues SameOrigin = "same-origin";
    public static readonly StringValues NoStore = "no-store";
    public static readonly StringValues True = "true";
    public static readonly StringValues Bytes = "bytes";
    public static readonly StringValues PlainText = "text/plain; charset=utf-8";
    public static readonly StringValues Json = "application/json";

    private const string OctetStream = "application/octet-stream";
    private const string CollectionPrefix = "application/vnd.diststore.";

    /// <summary>
    /// Returns the media type of a stored value; <c>application/octet-stream</c> if it has none (RFC 9110, section
    /// 8.3).
    /// </summary>
    public static string MediaTypeOf(ValueFormat format)
    {
        if (format.Type == 0)
        {
            return string.IsNullOrEmpty(format.ContentType) ? OctetStream : format.ContentType;
        }

        string type = CollectionPrefix + CollectionValues.NameOf(CollectionValues.KindOf(format));
        string tree = format.Tree is null ? "" : $"; tree={format.Tree}";
        return $"{type}; length={format.Length}{tree}";
    }

    /// <summary>Returns the reason why a media type cannot be stored, or null.</summary>
    public static string? ProblemWithContentType(string type)
    {
        if (type.Length > Transaction.MaxContentTypeLength)
        {
            return $"the Content-Type is longer than {Transaction.MaxContentTypeLength} characters";
        }

        if (!HeaderText.IsVisibleAscii(type))
        {
            return "the Content-Type has characters other than visible ASCII";
        }

        // Readers would take such a plain value for a collection.
        if (CollectionTypes().IsMatch(type))
        {
            return "the Content-Type is that of a collection, which only Redis commands can write";
        }

        return null;
    }

    [GeneratedRegex(@"^ *application/vnd\.diststore\.(hash|list|set|zset|stream) *(;|$)", RegexOptions.IgnoreCase)]
    private static partial Regex CollectionTypes();
}
