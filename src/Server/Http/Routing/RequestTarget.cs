using System.Diagnostics.CodeAnalysis;
using System.Text;
using Diststore.Server.Formats;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.AspNetCore.Routing;

namespace Diststore.Server.Http.Routing;

/// <summary>
/// A raw request target (RFC 9112, section 3.2), split into path and query. It is neither decoded nor normalized:
/// <c>..</c>, <c>//</c> and <c>%2F</c> can be part of a key.
/// </summary>
internal readonly struct RequestTarget
{
    private readonly string _raw;
    private readonly int _pathStart;
    private readonly int _pathEnd;
    private readonly int _authorityStart; // 0 if there is none
    private readonly int _authorityEnd;

    private RequestTarget(string raw, int authorityStart, int authorityEnd, int pathStart, int pathEnd)
    {
        _raw = raw;
        _authorityStart = authorityStart;
        _authorityEnd = authorityEnd;
        _pathStart = pathStart;
        _pathEnd = pathEnd;
    }

    /// <summary>Where the key begins in <see cref="Path"/>.</summary>
    public int KeyStart { get; init; }

    /// <summary>The path. It starts with a slash.</summary>
    public ReadOnlySpan<char> Path =>
        _pathEnd <= 0 || _pathStart < 0 ? "/" : _raw.AsSpan(_pathStart, _pathEnd - _pathStart);

    /// <summary>The host and the optional port of an absolute target; empty if the target is only a path.</summary>
    public ReadOnlySpan<char> Authority
    {
        get
        {
            ReadOnlySpan<char> authority =
                _authorityStart > 0 ? _raw.AsSpan(_authorityStart, _authorityEnd - _authorityStart) : default;
            return authority[(authority.LastIndexOf('@') + 1)..];
        }
    }

    /// <summary>The text after the first question mark.</summary>
    public ReadOnlySpan<char> Query => _pathEnd < _raw?.Length ? _raw.AsSpan(_pathEnd + 1) : default;

    /// <summary>Returns the target of a request. A target without a path counts as <c>/</c>.</summary>
    public static RequestTarget Of(HttpContext context)
    {
        // RequestCheckMiddleware refuses invalid targets.
        _ = TryParse(
            context.Features.GetRequiredFeature<IHttpRequestFeature>().RawTarget,
            out RequestTarget target,
            out _
        );
        string pattern = (context.GetEndpoint() as RouteEndpoint)?.RoutePattern.RawText ?? "";
        return target with { KeyStart = pattern.IndexOf('{', StringComparison.Ordinal) };
    }

    /// <summary>Binds a parameter of a route's handler. ASP.NET calls it.</summary>
    public static ValueTask<RequestTarget> BindAsync(HttpContext context) => new(Of(context));

    /// <summary>Splits a raw target.</summary>
    public static bool TryParse(string raw, out RequestTarget target, [NotNullWhen(false)] out string? problem)
    {
        target = default;
        problem = null;
        int start = 0;
        int authority = 0;
        int authorityEnd = 0;
        if (!raw.StartsWith('/'))
        {
            // A query can contain "://" too.
            int scheme = raw.IndexOf("://", StringComparison.Ordinal);
            authority = scheme + 3;
            if (scheme <= 0 || raw.AsSpan(0, scheme).Contains('?'))
            {
                problem = "the request target is neither a path nor an absolute URI";
                return false;
            }

            int length = raw.AsSpan(authority).IndexOfAny('/', '?');
            authorityEnd = length < 0 ? raw.Length : authority + length;
            start = length < 0 || raw[authorityEnd] == '?' ? -1 : authorityEnd;
        }

        int end = raw.IndexOf('?', StringComparison.Ordinal);
        target = new RequestTarget(raw, authority, authorityEnd, start, end < 0 ? raw.Length : end);
        if (raw.Contains('#', StringComparison.Ordinal))
        {
            problem = "the request target contains a #; write it as %23 in a key or a parameter";
            return false;
        }

        return true;
    }

    /// <summary>Decodes the key at the end of the path.</summary>
    public bool TryGetKey(out string key, [NotNullWhen(false)] out string? problem)
    {
        ReadOnlySpan<char> path = Path;
        ReadOnlySpan<char> text = KeyStart < path.Length ? path[KeyStart..] : default;
        bool decoded = PercentDecoder.TryDecode(text, plusIsSpace: false, "the key", out key, out problem);
        if (decoded && key.Length == 0)
        {
            problem = "the key is empty";
        }

        return problem is null;
    }

    /// <summary>
    /// Decodes the query. <paramref name="values"/> receives the values of <paramref name="names"/>, null if absent.
    /// An unknown or repeated parameter is a problem. Otherwise a misspelled one would be ignored silently.
    /// </summary>
    public bool TryGetParameters(
        ReadOnlySpan<string> names,
        Span<string?> values,
        [NotNullWhen(false)] out string? problem
    )
    {
        problem = null;
        ReadOnlySpan<char> query = Query;
        foreach (Range range in query.Split('&'))
        {
            ReadOnlySpan<char> part = query[range];
            if (part.Length == 0)
            {
                continue;
            }

            int equals = part.IndexOf('=');
            ReadOnlySpan<char> rest = equals < 0 ? default : part[(equals + 1)..];
            if (
                !PercentDecoder.TryDecode(
                    equals < 0 ? part : part[..equals],
                    plusIsSpace: true,
                    "a parameter's name",
                    out string name,
                    out problem
                )
                || !PercentDecoder.TryDecode(
                    rest,
                    plusIsSpace: true,
                    $"the parameter {Printable(name)}",
                    out string value,
                    out problem
                )
            )
            {
                break;
            }

            int index = names.IndexOf(name);
            problem =
                index < 0 ? $"the parameter {Printable(name)} is not known here"
                : values[index] is not null ? $"the parameter {name} is given twice"
                // Probably an unset variable of a script.
                : name == "node" && value.Length == 0
                    ? "the parameter node is empty; omit it to use the node that handles the request"
                : null;
            if (problem is not null)
            {
                break;
            }

            values[index] = value;
        }

        return problem is null;
    }

    /// <summary>Checks that the query has no parameters.</summary>
    public bool TryGetNoParameters([NotNullWhen(false)] out string? problem)
    {
        problem = null;
        return Query.Length == 0 || TryGetParameters([], [], out problem);
    }

    // For error messages of one line.
    internal static string Printable(string name)
    {
        var printable = new StringBuilder();
        foreach (Rune rune in name.EnumerateRunes().Take(40))
        {
            printable.Append(Rune.IsControl(rune) ? Rune.ReplacementChar : rune);
        }

        return printable.ToString();
    }
}
