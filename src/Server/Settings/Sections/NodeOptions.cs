using System.Net;
using Diststore.Server.Settings.Values;

namespace Diststore.Server.Settings.Sections;

/// <summary>The section <c>Node</c>.</summary>
public sealed record NodeOptions
{
    /// <summary>The address for HTTP, for the silo and for datagrams.</summary>
    /// <value>the IPv4 address of this machine that other nodes can reach</value>
    public string Address { get; set; } = "127.0.0.1";

    /// <summary>Unique in the cluster, and the same after every restart. Responses carry it.</summary>
    /// <value>1 to 64 letters, digits, dots, dashes or underscores, not dots alone</value>
    /// <default>host name</default>
    [Name]
    public string Name { get; set; } = Dns.GetHostName(); // in full, because its first part may not be unique
}
