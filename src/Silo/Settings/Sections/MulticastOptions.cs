using System.ComponentModel.DataAnnotations;
using System.Net;

namespace Diststore.Silo.Settings.Sections;

/// <summary>The section <c>Multicast</c>.</summary>
internal sealed record MulticastOptions
{
    /// <summary>
    /// If false, a node uses unicast to ask the others for a key, and to tell them that a key has changed.
    /// </summary>
    public bool Enabled { get; set; } = true;

    /// <summary>The multicast group of the nodes.</summary>
    /// <value>an IPv4 multicast address, 224.0.0.0 to 239.255.255.255</value>
    public string Group { get; set; } = "239.192.74.1";

    /// <summary>The UDP port of the group.</summary>
    /// <value>a port</value>
    [Range(1, IPEndPoint.MaxPort)]
    public int Port { get; set; } = 4983;

    /// <summary>
    /// Time for which a node that lacks a key waits for other nodes to offer it. Then it asks the primary.
    /// </summary>
    [Range(1, 10_000)]
    public int TimeoutMilliseconds { get; set; } = 100;
}
