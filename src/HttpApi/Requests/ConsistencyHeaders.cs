using System.Diagnostics.CodeAnalysis;
using System.Globalization;
using Diststore.Core.Model.Reads;
using Diststore.HttpApi.Responses;
using Diststore.HttpApi.Routing;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Primitives;
using Microsoft.Net.Http.Headers;

namespace Diststore.HttpApi.Requests;

/// <summary>
/// Parses the required freshness of a read: <c>Cache-Control</c> (RFC 9111, section 5.2.1), <c>Pragma</c> (section
/// 5.4), the parameter <c>consistency</c> and <see cref="MinSequence"/>.
/// </summary>
internal static class ConsistencyHeaders
{
    /// <summary>
    /// The name of the query parameter that asks for a strong read, for clients that cannot set headers.
    /// </summary>
    public const string Consistency = "consistency";

    /// <summary>
    /// The request header with which a client makes sure that a read reflects an earlier write. Its value is the
    /// <see cref="KnownHeaders.Sequence"/> from the response to that write.
    /// </summary>
    public const string MinSequence = "Diststore-Min-Sequence";

    private const string NoCache = "no-cache";

    /// <summary>Parses the headers and the query, for a route whose only parameter is <c>consistency</c>.</summary>
    public static bool TryRead(
        IHeaderDictionary headers,
        RequestTarget target,
        ReadScope scope,
        out ReadOptions options,
        [NotNullWhen(false)] out string? problem
    )
    {
        options = default;
        return target.TryGetParameter(Consistency, out string? consistency, out problem)
            && TryRead(headers, consistency, scope, out options, out problem);
    }

    /// <summary>Parses the headers and the value of the parameter <c>consistency</c>.</summary>
    public static bool TryRead(
        IHeaderDictionary headers,
        string? consistency,
        ReadScope scope,
        out ReadOptions options,
        [NotNullWhen(false)] out string? problem
    )
    {
        options = new ReadOptions(scope);
        problem = null;

        // A shortcut: most requests have neither the parameter nor any of the three headers.
        bool hasMinSequence = headers.TryGetValue(MinSequence, out StringValues minSequence);
        if (consistency is null && !hasMinSequence && headers.CacheControl.Count == 0 && headers.Pragma.Count == 0)
        {
            return true;
        }

        if (consistency is not (null or "strong" or "bounded"))
        {
            problem = $"the parameter {Consistency} must be strong or bounded";
            return false;
        }

        long sequence = 0;
        if (
            hasMinSequence
            && !long.TryParse(minSequence.ToString(), NumberStyles.None, CultureInfo.InvariantCulture, out sequence)
        )
        {
            problem = $"{MinSequence} must be a number from 0 to {long.MaxValue}, as in {KnownHeaders.Sequence}";
            return false;
        }

        options = ApplyCacheControl(headers, options) with { MinSequence = sequence };
        if (consistency == "strong")
        {
            options = options with { IsStrong = true };
        }

        return true;
    }

    // Does not use CacheControlHeaderValue, which rejects the whole header if one number is invalid or exceeds 32 bits.
    private static ReadOptions ApplyCacheControl(IHeaderDictionary headers, ReadOptions options)
    {
        StringValues header = headers.CacheControl;
        if (header.Count == 0)
        {
            return options with { IsStrong = HeaderUtilities.ContainsCacheDirective(headers.Pragma, NoCache) };
        }

        if (!NameValueHeaderValue.TryParseStrictList(header, out IList<NameValueHeaderValue>? directives))
        {
            // With a malformed header the read is strong, which satisfies any freshness that the client may have meant.
            // A header with only commas and white space also fails to parse, but asks for nothing, so the read stays
            // normal.
            bool isMalformed = header.ToString().AsSpan().ContainsAnyExcept(" \t,");
            return options with { IsStrong = isMalformed };
        }

        TimeSpan? maxStale = null;
        foreach (NameValueHeaderValue directive in directives)
        {
            if (HasName(directive, NoCache))
            {
                options = options with { IsStrong = true };
            }
            else if (HasName(directive, "only-if-cached"))
            {
                options = options with { OnlyIfCached = true };
            }
            else if (HasName(directive, "no-store"))
            {
                options = options with { NoStore = true };
            }
            else if (HasName(directive, "max-age"))
            {
                options = options with { MaxAge = Min(options.MaxAge, ParseSeconds(directive.Value)) };
            }
            else if (HasName(directive, "max-stale"))
            {
                // "max-stale" without a number accepts data of any age.
                TimeSpan limit = directive.Value.HasValue ? ParseSeconds(directive.Value) : TimeSpan.MaxValue;
                maxStale = Min(maxStale, limit);
            }
        }

        return options with
        {
            MaxStale = maxStale ?? TimeSpan.Zero,
        };
    }

    private static bool HasName(NameValueHeaderValue directive, string name) =>
        directive.Name.Equals(name, StringComparison.OrdinalIgnoreCase);

    // If a directive is repeated, its strictest value applies.
    private static TimeSpan Min(TimeSpan? earlier, TimeSpan next) => earlier < next ? earlier.Value : next;

    // An invalid number counts as 0, the strictest value (RFC 9111, section 4.2.1). A number that is too large counts
    // as TimeSpan.MaxValue (section 1.2.2).
    private static TimeSpan ParseSeconds(StringSegment argument)
    {
        ReadOnlySpan<char> digits = HeaderUtilities.RemoveQuotes(argument).AsSpan();
        if (digits.IsEmpty || digits.ContainsAnyExceptInRange('0', '9'))
        {
            return TimeSpan.Zero;
        }

        bool fitsLong = long.TryParse(digits, NumberStyles.None, CultureInfo.InvariantCulture, out long seconds);
        if (!fitsLong || seconds > TimeSpan.MaxValue.Ticks / TimeSpan.TicksPerSecond)
        {
            return TimeSpan.MaxValue;
        }

        return TimeSpan.FromSeconds(seconds);
    }
}
