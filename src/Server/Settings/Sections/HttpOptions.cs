using System.ComponentModel.DataAnnotations;
using System.Net;
using Diststore.Server.Settings.Values;

namespace Diststore.Server.Settings.Sections;

/// <summary>The section <c>Http</c>.</summary>
public sealed record HttpOptions
{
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
}
