using System.ComponentModel.DataAnnotations;
using System.Net;

namespace Diststore.Server.Settings.Sections;

/// <summary>The section <c>Silo</c>.</summary>
public sealed record SiloPortOptions
{
    /// <summary>The port where other nodes reach this one: TCP for calls, UDP for datagrams.</summary>
    /// <value>a port</value>
    [Range(1, IPEndPoint.MaxPort)]
    public int Port { get; set; } = 11111;

    /// <summary>The port where gateways reach this node.</summary>
    /// <value>a port</value>
    [Range(1, IPEndPoint.MaxPort)]
    public int GatewayPort { get; set; } = 30000;
}
