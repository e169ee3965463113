using System.Diagnostics.CodeAnalysis;
using System.Text;
using Diststore.Server.Formats;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.AspNetCore.Routing;

namespace Diststore.HttpApi.Routing;

/// <summary>
/// A raw request target (RFC 9112, section 3.2), split into path and query. The target is neither decoded nor
/// normalized: <c>..</c>, <c>//</c> and <c>%2F</c> can be part of a key.
/// </summary>
/// <param name="raw">
/// The whole target. Null in the default value, which <see cref="Of"/> returns for a target that cannot be split.
/// </param>
/// <param name="authorityStart">The index at which the authority begins; 0 if the target is only a path.</param>
/// <param name="pathStart">The index at which the authority ends and the path begins.</param>
/// <param name="pathEnd">The index of the first question mark, or else the length of the target.</param>
internal readonly struct RequestTarget(string? raw, int authorityStart, int pathStart, int pathEnd)
{
    private const int MaxPrintedCharacters = 40;

    /// <summary>
    /// The index in <see cref="Path"/> at which the key begins; -1 if the route has no key in its path.
    /// </summary>
    public int KeyStart { get; init; }

    /// <summary>The path. It starts with a slash.</summary>
    public ReadOnlySpan<char> Path => pathStart < pathEnd ? raw.AsSpan(pathStart..pathEnd) : "/";

    /// <summary>The host and the optional port of an absolute target; empty if the target is only a path.</summary>
    public ReadOnlySpan<char> Authority
    {
        get
        {
            // Leave out the user information, as in "user@host".
            ReadOnlySpan<char> authority = raw.AsSpan(authorityStart..pathStart);
            return authority[(authority.LastIndexOf('@') + 1)..];
        }
    }

    /// <summary>The text after the first question mark.</summary>
    public ReadOnlySpan<char> Query => pathEnd < raw?.Length ? raw.AsSpan(pathEnd + 1) : [];

    /// <summary>Returns the target of a request. A target without a path counts as <c>/</c>.</summary>
    public static RequestTarget Of(HttpContext context)
    {
        // A failure of TryParse is ignored here, because RequestCheckMiddleware refuses such a request.
        string raw = context.Features.GetRequiredFeature<IHttpRequestFeature>().RawTarget;
        _ = TryParse(raw, out RequestTarget target, out _);

        // In the path, the key begins where the pattern of the route has its placeholder.
        var route = context.GetEndpoint() as RouteEndpoint;
        string pattern = route?.RoutePattern.RawText ?? "";
        return target with { KeyStart = pattern.IndexOf('{', StringComparison.Ordinal) };
    }

    /// <summary>Binds a parameter of a route's handler. ASP.NET calls it.</summary>
    public static ValueTask<RequestTarget> BindAsync(HttpContext context) => new(Of(context));

    /// <summary>Splits a raw target.</summary>
    public static bool TryParse(string raw, out RequestTarget target, [NotNullWhen(false)] out string? problem)
    {
        target = default;
        problem = null;
        int pathStart = 0;
        int authorityStart = 0;
        if (!raw.StartsWith('/'))
        {
            // The target must be an absolute URI. A "://" after a question mark is part of the query, and not the end
            // of a scheme.
            int schemeEnd = raw.IndexOf("://", StringComparison.Ordinal);
            if (schemeEnd <= 0 || raw.AsSpan(0, schemeEnd).Contains('?'))
            {
                problem = "the request target is neither a path nor an absolute URI";
                return false;
            }

            authorityStart = schemeEnd + "://".Length;
            int authorityLength = raw.AsSpan(authorityStart).IndexOfAny('/', '?');
            pathStart = authorityLength < 0 ? raw.Length : authorityStart + authorityLength;
        }

        int questionMark = raw.IndexOf('?', StringComparison.Ordinal);
        int pathEnd = questionMark < 0 ? raw.Length : questionMark;
        target = new RequestTarget(raw, authorityStart, pathStart, pathEnd);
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
    /// Decodes the query. <paramref name="values"/> must be filled with nulls, and receives the value of each of the
    /// <paramref name="names"/> at the same index. A repeated parameter is an error. An unknown parameter is an error
    /// too, so that a misspelled one is not ignored silently.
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

            problem = ReadParameter(part, names, values);
            if (problem is not null)
            {
                break;
            }
        }

        return problem is null;
    }

    /// <summary>Like <see cref="TryGetParameters"/>, for a route with one parameter.</summary>
    public bool TryGetParameter(string name, out string? value, [NotNullWhen(false)] out string? problem)
    {
        Span<string?> values = [null];
        bool isValid = TryGetParameters([name], values, out problem);
        value = values[0];
        return isValid;
    }

    /// <summary>Checks that the query has no parameters.</summary>
    public bool HasNoParameters([NotNullWhen(false)] out string? problem)
    {
        problem = null;
        return Query.Length == 0 || TryGetParameters(names: [], values: [], out problem);
    }

    // Decodes "name=value", and stores the value at the index of its name. Returns the error message, or null.
    private static string? ReadParameter(ReadOnlySpan<char> part, ReadOnlySpan<string> names, Span<string?> values)
    {
        int equalsSign = part.IndexOf('=');
        ReadOnlySpan<char> rawName = equalsSign < 0 ? part : part[..equalsSign];
        ReadOnlySpan<char> rawValue = equalsSign < 0 ? [] : part[(equalsSign + 1)..];
        if (
            !PercentDecoder.TryDecode(
                rawName,
                plusIsSpace: true,
                "a parameter's name",
                out string name,
                out string? problem
            )
        )
        {
            return problem;
        }

        string parameterInErrors = $"the parameter {Printable(name)}";
        if (!PercentDecoder.TryDecode(rawValue, plusIsSpace: true, parameterInErrors, out string value, out problem))
        {
            return problem;
        }

        int index = names.IndexOf(name);
        if (index < 0)
        {
            return $"{parameterInErrors} is not known here";
        }

        if (values[index] is not null)
        {
            return $"the parameter {name} is given twice";
        }

        // An empty value of the parameter "node" probably comes from an unset variable in a script.
        if (name == "node" && value.Length == 0)
        {
            return "the parameter node is empty; omit it to use the node that handles the request";
        }

        values[index] = value;
        return null;
    }

    /// <summary>
    /// Shortens a name and replaces its control characters, so that it fits an error message of one line.
    /// </summary>
    internal static string Printable(string name)
    {
        var printable = new StringBuilder();
        foreach (Rune rune in name.EnumerateRunes().Take(MaxPrintedCharacters))
        {
            printable.Append(Rune.IsControl(rune) ? Rune.ReplacementChar : rune);
        }

        return printable.ToString();
    }
}
