using System.ComponentModel.DataAnnotations;
using System.Globalization;
using System.Net;
using Diststore.Server.Settings.Sections;
using Diststore.Server.Settings.Values;

namespace Diststore.Silo.Settings.Sections;

/// <summary>The section <c>Cluster</c> of a node.</summary>
internal sealed record NodeClusterOptions : ClusterOptions, IValidatableObject
{
    /// <summary>
    /// The nodes that keep the membership and the masters' view, the same list everywhere. Without it, the process is a
    /// cluster.
    /// </summary>
    /// <value>1, 3 or 5 nodes with commas between them, each as host or host:port</value>
    public CommaList Join { get; set; } = [];

    /// <summary>
    /// The port where a node of Cluster:Join answers the others. Entries without a port have this one.
    /// </summary>
    /// <value>a port</value>
    [Range(1, IPEndPoint.MaxPort)]
    public int Port { get; set; } = 12111;

    public IEnumerable<ValidationResult> Validate(ValidationContext validationContext)
    {
        int distinctHosts = Join.Where(IsHost).Distinct(StringComparer.OrdinalIgnoreCase).Count();
        bool areAllValidAndDistinct = distinctHosts == Join.Count;
        if (!areAllValidAndDistinct || distinctHosts is not (0 or 1 or 3 or 5))
        {
            yield return new("It takes 1, 3 or 5 nodes, as host or host:port, with commas.", [nameof(Join)]);
        }
    }

    private static bool IsHost(string entry)
    {
        int colon = entry.LastIndexOf(':');
        if (colon <= 0)
        {
            return Uri.CheckHostName(entry) is UriHostNameType.Dns or UriHostNameType.IPv4;
        }

        return ushort.TryParse(entry[(colon + 1)..], NumberStyles.None, provider: null, out ushort port) && port > 0;
    }
}
