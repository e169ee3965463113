using System.Net;
using Diststore.Server.Http.Responses;
using Diststore.Server.Http.Routing;
using Diststore.Server.Settings;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Primitives;

namespace Diststore.Server.Http.Authorization;

/// <summary>
/// Protects the API from pages of other origins. The check of the host prevents DNS rebinding. The check of the origin
/// prevents cross-site request forgery. It also applies to reads: although a page cannot see their responses, it could
/// tell from success or duration which keys exist.
/// </summary>
internal sealed class HostCheck
{
    private static readonly ApiProblem OtherOrigin = new(
        StatusCodes.Status403Forbidden,
        ProblemType.Forbidden,
        "requests from pages of another origin are refused, except for links"
    );

    private readonly HashSet<string>? _names; // null: any
    private readonly HashSet<IPAddress> _addresses = [];
    private readonly bool _allowsLoopback;
    private string? _lastAllowed; // skips the look-up for repeated hosts; any thread

    public HostCheck(IReadOnlyList<string> allowed)
    {
        if (allowed.Count == 0 || allowed.Contains(ServerOptions.AnyHost))
        {
            return;
        }

        _names = new HashSet<string>(StringComparer.OrdinalIgnoreCase);
        foreach (string host in allowed)
        {
            ReadOnlySpan<char> name = Name(host);
            if (IPAddress.TryParse(name, out IPAddress? address))
            {
                _addresses.Add(Plain(address));
            }
            else
            {
                _names.Add(new string(name));
            }
        }

        _allowsLoopback = _names.Contains(ServerOptions.Localhost);
    }

    /// <summary>Returns why a request is denied, or null.</summary>
    public ApiProblem? FindProblem(HttpRequest request, RequestTarget target)
    {
        // The host of an absolute target replaces the header (RFC 9112, section 3.2.2). With HTTP/2, Kestrel has
        // already replaced the header by the pseudo-header :authority.
        StringValues header = request.Headers.Host;
        ReadOnlySpan<char> authority = target.Authority;
        bool hasHost = !authority.IsEmpty || header.Count > 0;
        string host = authority.IsEmpty ? header.ToString() : new string(authority);

        // A request without a host is not from a browser.
        if (_names is not null && hasHost && !IsAllowed(host))
        {
            return new ApiProblem(
                StatusCodes.Status421MisdirectedRequest,
                ProblemType.WrongHost,
                "the request's host is not a name of this server; see Http:AllowedHosts"
            );
        }

        return IsSameOrigin(request.Headers, host) || IsLink(request) ? null : OtherOrigin;
    }

    // A link opens the response in a tab of its own, where the page with the link cannot see it.
    private static bool IsLink(HttpRequest request) =>
        request.IsRead()
        && request.Headers.TryGetValue("Sec-Fetch-Dest", out StringValues destination)
        && destination == "document";

    private static bool IsSameOrigin(IHeaderDictionary headers, string host)
    {
        if (
            headers.TryGetValue("Sec-Fetch-Site", out StringValues site)
            && !(site.Count == 1 && (site[0] ?? "").ToLowerInvariant() is "same-origin" or "none")
        )
        {
            return false;
        }

        StringValues origin = headers.Origin;
        return origin.Count == 0 || (origin.Count == 1 && IsOrigin(origin[0] ?? "", host));
    }

    // Ignores the scheme, because a proxy can terminate TLS.
    private static bool IsOrigin(string origin, string host)
    {
        int scheme = origin.IndexOf("://", StringComparison.Ordinal);
        if (scheme < 0)
        {
            return false;
        }

        string defaultPort = origin.StartsWith("https:", StringComparison.OrdinalIgnoreCase) ? ":443" : ":80";
        return WithPort(origin[(scheme + 3)..], defaultPort)
            .Equals(WithPort(host, defaultPort), StringComparison.OrdinalIgnoreCase);
    }

    private static string WithPort(string host, string defaultPort)
    {
        string name = new(Name(host));
        string port =
            host[(host.LastIndexOf(']') + 1)..] is var rest && rest.LastIndexOf(':') is >= 0 and int colon
                ? rest[colon..]
                : "";
        return name + (port.Length > 1 ? port : defaultPort);
    }

    private bool IsAllowed(string host)
    {
        if (host.Equals(_lastAllowed, StringComparison.Ordinal))
        {
            return true;
        }

        ReadOnlySpan<char> name = Name(host);
        bool isAllowed = IPAddress.TryParse(name, out IPAddress? address)
            ? _addresses.Contains(Plain(address)) || (_allowsLoopback && IPAddress.IsLoopback(Plain(address)))
            : _names!.Contains(new string(name));
        _lastAllowed = isAllowed ? host : _lastAllowed;
        return isAllowed;
    }

    // Removes the port, the brackets of an IPv6 address and the final dot of a fully qualified name.
    private static ReadOnlySpan<char> Name(ReadOnlySpan<char> host)
    {
        if (host.StartsWith('['))
        {
            int end = host.IndexOf(']');
            return end < 0 ? host : host[1..end];
        }

        int colon = host.IndexOf(':');
        bool hasPort = colon >= 0 && host.LastIndexOf(':') == colon;
        ReadOnlySpan<char> name = hasPort ? host[..colon] : host;
        return name.Length > 1 && name[^1] == '.' ? name[..^1] : name;
    }

    private static IPAddress Plain(IPAddress address) => address.IsIPv4MappedToIPv6 ? address.MapToIPv4() : address;
}
