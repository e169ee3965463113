using System.ComponentModel.DataAnnotations;
using System.Net;
using Diststore.Server.Settings.Values;

namespace Diststore.Server.Settings.Sections;

/// <summary>The section <c>Http</c>.</summary>
public sealed record HttpOptions
{
    /// <summary>Allows any host in <see cref="AllowedHosts"/>.</summary>
    public const string AnyHost = "*";

    private const int MaxHosts = 64;

    /// <summary>The port of the HTTP API without TLS.</summary>
    /// <value>a port</value>
    [Range(0, IPEndPoint.MaxPort)]
    public int Port { get; set; } = 8181;

    /// <summary>A port without TLS that answers only health checks. Clients cannot crowd it.</summary>
    /// <value>a port, or 0 for none</value>
    [Range(0, IPEndPoint.MaxPort)]
    public int HealthPort { get; set; }

    /// <summary>
    /// Hosts that requests may name besides Node:Address; others get 421. Behind a proxy, add the public host.
    /// </summary>
    /// <value>hosts without a port, separated by commas, or * for any</value>
    /// <default>on loopback: localhost and Node:Name; else any</default>
    public CommaList? AllowedHosts { get; set; }

    /// <summary>Accepts up to 64 names or addresses, or <see cref="AnyHost"/>.</summary>
    internal static bool AreValidHosts(CommaList hosts) =>
        hosts is [AnyHost] || (hosts.Count is > 0 and <= MaxHosts && hosts.TrueForAll(IsHost));

    private static bool IsHost(string host) =>
        HostAndPort.ParseAddress(host) is not null || HostAndPort.TryParse(host) is { Port: 0 };
}
