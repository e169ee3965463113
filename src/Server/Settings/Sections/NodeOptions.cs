using System.Net;
using Diststore.Server.Settings.Values;

namespace Diststore.Server.Settings.Sections;

/// <summary>The section <c>Node</c>.</summary>
public sealed record NodeOptions
{
    /// <summary>The address on which this process listens, for clients and for other nodes.</summary>
    /// <value>the IPv4 address of this machine that other nodes can reach</value>
    public string Address { get; set; } = "127.0.0.1";

    /// <summary>If true, the ports for HTTP and Redis also listen on 127.0.0.1, for programs on this machine.</summary>
    public bool ListenOnLoopback { get; set; }

    /// <summary>
    /// The name of this node or gateway, which responses carry. It must be unique in the cluster, and the same after
    /// every restart.
    /// </summary>
    /// <value>1 to 64 letters, digits, dots, dashes or underscores, not dots alone</value>
    /// <default>host name</default>
    [Name]
    public string Name { get; set; } = Dns.GetHostName(); // the full name, because the short one may not be unique
}
