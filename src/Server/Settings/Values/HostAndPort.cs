using System.Globalization;
using System.Net;
using System.Net.Sockets;

namespace Diststore.Server.Settings.Values;

/// <summary>An address in a setting. A host name is kept unresolved, because its addresses can change.</summary>
/// <param name="Host">A name or an IP address, without brackets.</param>
/// <param name="Port">The port.</param>
public sealed record HostAndPort(string Host, int Port)
{
    /// <summary>
    /// Parses <c>host</c> or <c>host:port</c>. An IPv6 address needs brackets. Returns null if the text is invalid.
    /// </summary>
    public static HostAndPort? TryParse(string text, int defaultPort = 0)
    {
        int colon = text.LastIndexOf(':');
        if (colon <= text.LastIndexOf(']'))
        {
            return Create(text, defaultPort);
        }

        bool hasPort = ushort.TryParse(
            text[(colon + 1)..],
            NumberStyles.None,
            CultureInfo.InvariantCulture,
            out ushort port
        );
        return hasPort && port > 0 ? Create(text[..colon], port) : null;
    }

    /// <summary>
    /// Parses an IP address, or returns null. IPv4 must have four decimal numbers without leading zeros, because .NET
    /// reads <c>127.0.0.010</c> as 127.0.0.8, and <c>10.1</c> as 10.0.0.1.
    /// </summary>
    public static IPAddress? ParseAddress(string text) =>
        IPAddress.TryParse(text, out IPAddress? address)
        && (address.AddressFamily == AddressFamily.InterNetworkV6 || address.ToString() == text)
            ? address
            : null;

    /// <inheritdoc/>
    public override string ToString() => Host.Contains(':') ? $"[{Host}]:{Port}" : $"{Host}:{Port}";

    private static HostAndPort? Create(string host, int port)
    {
        if (ParseAddress(host) is { } address)
        {
            return new HostAndPort(address.ToString(), port);
        }

        // A name of digits and dots, such as 10.0.0.256, is a mistyped address.
        bool isName = Uri.CheckHostName(host) == UriHostNameType.Dns && host.Any(char.IsLetter);
        return isName ? new HostAndPort(host, port) : null;
    }
}
