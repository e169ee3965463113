using System.Globalization;
using System.Net;

namespace Diststore.Gateway;

/// <summary>
/// The address at which a node accepts connections of gateways, as the setting <c>Cluster:Join</c> gives it. A host
/// name is kept unresolved, because its addresses can change.
/// </summary>
internal sealed record GatewayEndpoint(string Host, int Port)
{
    /// <summary>The default of a node's setting Silo:GatewayPort.</summary>
    public const int DefaultPort = 30000;

    /// <summary>
    /// Parses <c>host</c> or <c>host:port</c>. An IPv6 address must be written as <c>[address]:port</c>. Returns null
    /// if the text is invalid.
    /// </summary>
    public static GatewayEndpoint? TryParse(string text)
    {
        if (Uri.CheckHostName(text) is UriHostNameType.Dns or UriHostNameType.IPv4)
        {
            return new GatewayEndpoint(text, DefaultPort);
        }

        int colon = text.LastIndexOf(':');
        if (colon <= 0)
        {
            return null;
        }

        ReadOnlySpan<char> portText = text.AsSpan(colon + 1);
        if (!ushort.TryParse(portText, NumberStyles.None, CultureInfo.InvariantCulture, out ushort port) || port == 0)
        {
            return null;
        }

        string host = text[..colon];
        if (IPAddress.TryParse(host, out IPAddress? address))
        {
            return new GatewayEndpoint(address.ToString(), port);
        }

        return Uri.CheckHostName(host) == UriHostNameType.Dns ? new GatewayEndpoint(host, port) : null;
    }

    public override string ToString() => Host.Contains(':') ? $"[{Host}]:{Port}" : $"{Host}:{Port}";
}
