using System.Diagnostics.CodeAnalysis;
using System.Globalization;
using Diststore.Core.Model.Entries;
using Diststore.Server.Http.Responses;
using Diststore.Server.Http.Routing;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Primitives;
using Microsoft.Net.Http.Headers;

namespace Diststore.Server.Http.Requests;

/// <summary>
/// Parses the required freshness of a read: <c>Cache-Control</c> (RFC 9111, section 5.2.1), <c>Pragma</c> (section
/// 5.4), the parameter <c>consistency</c> and <see cref="MinSequence"/>.
/// </summary>
internal static class ConsistencyHeaders
{
    /// <summary>The query parameter for clients that cannot set headers.</summary>
    public const string Consistency = "consistency";

    /// <summary>The <see cref="KnownHeaders.Sequence"/> of a write that the result must include.</summary>
    public const string MinSequence = "Diststore-Min-Sequence";

    private const string NoCache = "no-cache";

    /// <summary>Parses the headers, and the query of a route without other parameters.</summary>
    public static bool TryRead(
        IHeaderDictionary headers,
        RequestTarget target,
        ReadScope scope,
        out ReadOptions options,
        [NotNullWhen(false)] out string? problem
    )
    {
        Span<string?> consistency = [null];
        options = default;
        return target.TryGetParameters([Consistency], consistency, out problem)
            && TryRead(headers, consistency[0], scope, out options, out problem);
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

        // Most requests have none of these headers.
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

        options = CacheControl(headers, options) with { MinSequence = sequence };
        options = options with { IsStrong = options.IsStrong || consistency == "strong" };
        return true;
    }

    // CacheControlHeaderValue rejects the whole header if it has one invalid number, or one beyond 32 bits.
    private static ReadOptions CacheControl(IHeaderDictionary headers, ReadOptions options)
    {
        StringValues header = headers.CacheControl;
        if (header.Count == 0)
        {
            return options with { IsStrong = HeaderUtilities.ContainsCacheDirective(headers.Pragma, NoCache) };
        }

        if (!NameValueHeaderValue.TryParseStrictList(header, out IList<NameValueHeaderValue>? directives))
        {
            // The header is malformed, so the strongest consistency applies, unless it is empty.
            return options with { IsStrong = header.ToString().AsSpan().ContainsAnyExcept(" \t,") };
        }

        TimeSpan? maxStale = null;
        foreach (NameValueHeaderValue directive in directives)
        {
            options = options with
            {
                IsStrong = options.IsStrong || Is(directive, NoCache),
                OnlyIfCached = options.OnlyIfCached || Is(directive, "only-if-cached"),
                NoStore = options.NoStore || Is(directive, "no-store"),
                MaxAge = Is(directive, "max-age") ? Min(options.MaxAge, Seconds(directive.Value)) : options.MaxAge,
            };
            if (Is(directive, "max-stale"))
            {
                maxStale = Min(maxStale, directive.Value.HasValue ? Seconds(directive.Value) : TimeSpan.MaxValue);
            }
        }

        return options with
        {
            MaxStale = maxStale ?? TimeSpan.Zero,
        };
    }

    private static bool Is(NameValueHeaderValue directive, string name) =>
        directive.Name.Equals(name, StringComparison.OrdinalIgnoreCase);

    // Of repeated directives the strictest applies.
    private static TimeSpan Min(TimeSpan? one, TimeSpan other) => one < other ? one.Value : other;

    // An invalid number counts as 0, the strictest (RFC 9111, section 4.2.1). One that is too large counts as the
    // maximum (section 1.2.2).
    private static TimeSpan Seconds(StringSegment argument)
    {
        ReadOnlySpan<char> digits = HeaderUtilities.RemoveQuotes(argument).AsSpan();
        return digits.IsEmpty || digits.ContainsAnyExceptInRange('0', '9') ? TimeSpan.Zero
            : long.TryParse(digits, NumberStyles.None, CultureInfo.InvariantCulture, out long seconds)
            && seconds <= TimeSpan.MaxValue.Ticks / TimeSpan.TicksPerSecond
                ? TimeSpan.FromSeconds(seconds)
            : TimeSpan.MaxValue;
    }
}
