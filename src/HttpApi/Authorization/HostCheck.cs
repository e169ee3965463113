using System.Net;
using Diststore.HttpApi.Responses;
using Diststore.HttpApi.Routing;
using Diststore.HttpApi.Settings;
using Diststore.Server.Settings.Sections;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Primitives;

namespace Diststore.HttpApi.Authorization;

/// <summary>
/// Protects the API from web pages of other origins. The check of the host prevents DNS rebinding. The check of the
/// origin prevents cross-site request forgery. The origin is checked for reads too: a foreign web page cannot see the
/// response to a read, but could tell from the read's success or duration whether a key exists.
/// </summary>
internal sealed class HostCheck
{
    private static readonly ApiProblem OtherOriginProblem = new(
        StatusCodes.Status403Forbidden,
        ProblemType.Forbidden,
        "requests from pages of another origin are refused, except for links"
    );

    private static readonly ApiProblem ProxyHostProblem = new(
        StatusCodes.Status421MisdirectedRequest,
        ProblemType.WrongHost,
        "the dashboard's host is not a name of this server; add it to Http:AllowedHosts"
    );

    private readonly HashSet<string>? _allowedNames; // null if every host is allowed
    private readonly HashSet<IPAddress> _allowedAddresses = [];
    private readonly bool _allowsLoopback;
    private string? _lastAllowedHost; // a cache that saves the look-up for a repeated host; written without a lock

    public HostCheck(IReadOnlyList<string> allowed)
    {
        if (allowed.Count == 0 || allowed.Contains(HttpOptions.AnyHost))
        {
            return;
        }

        _allowedNames = new HashSet<string>(StringComparer.OrdinalIgnoreCase);
        foreach (string host in allowed)
        {
            ReadOnlySpan<char> name = BareName(host);
            if (IPAddress.TryParse(name, out IPAddress? address))
            {
                _allowedAddresses.Add(UnmapIPv4(address));
            }
            else
            {
                _allowedNames.Add(new string(name));
            }
        }

        _allowsLoopback = _allowedNames.Contains(HttpApiOptions.Localhost);
    }

    /// <summary>Returns why a request is denied, or null.</summary>
    public ApiProblem? FindProblem(HttpRequest request, RequestTarget target, bool requiresTokens)
    {
        // If the request target is an absolute URI, its host counts instead of the Host header (RFC 9112, section
        // 3.2.2).
        StringValues header = request.Headers.Host;
        ReadOnlySpan<char> authority = target.Authority;
        bool hasHost = !authority.IsEmpty || header.Count > 0;
        string host = authority.IsEmpty ? header.ToString() : new string(authority);

        // Browsers always send a host. So a request without one cannot come from a web page, and passes this check.
        if (_allowedNames is not null && hasHost && !IsAllowed(host))
        {
            return new ApiProblem(
                StatusCodes.Status421MisdirectedRequest,
                ProblemType.WrongHost,
                "the request's host is not a name of this server; see Http:AllowedHosts"
            );
        }

        return IsLink(request) ? null : FindOriginProblem(request, target, host, requiresTokens);
    }

    private ApiProblem? FindOriginProblem(HttpRequest request, RequestTarget target, string host, bool requiresTokens)
    {
        IHeaderDictionary headers = request.Headers;
        if (headers.TryGetValue("Sec-Fetch-Site", out StringValues site) && !IsAllowedFetchSite(site))
        {
            return OtherOriginProblem;
        }

        // The dashboard's files are public. A browser sends an origin for its scripts, which cannot add a header.
        if (headers.Origin.Count == 0 || (request.IsRead() && target.Path.StartsWith("/ui/")))
        {
            return null;
        }

        string origin = headers.Origin.ToString();
        int schemeEnd = origin.IndexOf("://", StringComparison.Ordinal);
        if (headers.Origin.Count > 1 || schemeEnd < 0)
        {
            return OtherOriginProblem;
        }

        // Compares only names and ports. The origin can be https while this server sees http, because a proxy can
        // terminate TLS.
        string defaultPort = origin.StartsWith("https:", StringComparison.OrdinalIgnoreCase) ? ":443" : ":80";
        string originHost = WithPort(origin[(schemeEnd + "://".Length)..], defaultPort);
        if (originHost.Equals(WithPort(host, defaultPort), StringComparison.OrdinalIgnoreCase))
        {
            return null;
        }

        // The hosts differ for the dashboard too, if a proxy has replaced the Host header. But only a page of the same
        // origin can send the dashboard's header. Any other needs a CORS preflight, which this server never grants.
        if (!headers.ContainsKey(KnownHeaders.PathLength))
        {
            return OtherOriginProblem;
        }

        // Such a proxy hides DNS rebinding from the check of the host. That matters if the page needs no access token.
        bool mayBeRebound = !requiresTokens && _allowedNames is not null && !IsAllowed(originHost);
        return mayBeRebound ? ProxyHostProblem : null;
    }

    // Returns true if a browser navigates to the URL, as after a click on a link. Such a request is allowed from any
    // origin, because the response becomes a separate document, which the linking web page cannot see.
    private static bool IsLink(HttpRequest request) =>
        request.IsRead()
        && request.Headers.TryGetValue("Sec-Fetch-Dest", out StringValues destination)
        && destination == "document";

    // A browser sends "none" if the user has started the request, for example from the address bar.
    private static bool IsAllowedFetchSite(StringValues site)
    {
        if (site.Count != 1)
        {
            return false;
        }

        string? value = site[0]?.ToLowerInvariant();
        return value is "same-origin" or "none";
    }

    // Returns "name:port". If the host has no port, appends defaultPort, a text like ":80".
    private static string WithPort(string host, string defaultPort)
    {
        string name = new(BareName(host));

        // The colons within the brackets of an IPv6 address do not start a port.
        string afterBrackets = host[(host.LastIndexOf(']') + 1)..];
        int colon = afterBrackets.LastIndexOf(':');
        bool hasPort = colon >= 0 && colon < afterBrackets.Length - 1;
        string port = hasPort ? afterBrackets[colon..] : defaultPort;
        return name + port;
    }

    private bool IsAllowed(string host)
    {
        if (host == _lastAllowedHost)
        {
            return true;
        }

        if (!IsListed(BareName(host)))
        {
            return false;
        }

        _lastAllowedHost = host;
        return true;
    }

    private bool IsListed(ReadOnlySpan<char> name)
    {
        if (!IPAddress.TryParse(name, out IPAddress? parsed))
        {
            return _allowedNames!.Contains(new string(name));
        }

        IPAddress address = UnmapIPv4(parsed);
        if (_allowedAddresses.Contains(address))
        {
            return true;
        }

        return _allowsLoopback && IPAddress.IsLoopback(address);
    }

    // Removes the port, the brackets of an IPv6 address and the final dot of a fully qualified name.
    private static ReadOnlySpan<char> BareName(ReadOnlySpan<char> host)
    {
        if (host.StartsWith('['))
        {
            int end = host.IndexOf(']');
            return end < 0 ? host : host[1..end];
        }

        int colon = host.IndexOf(':');

        // A host with several colons is an IPv6 address without brackets, which cannot have a port.
        bool hasPort = colon >= 0 && host.LastIndexOf(':') == colon;
        ReadOnlySpan<char> name = hasPort ? host[..colon] : host;
        bool hasFinalDot = name.Length > 1 && name[^1] == '.';
        return hasFinalDot ? name[..^1] : name;
    }

    private static IPAddress UnmapIPv4(IPAddress address) => address.IsIPv4MappedToIPv6 ? address.MapToIPv4() : address;
}
