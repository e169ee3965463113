using System.ComponentModel.DataAnnotations;
using System.Net;
using Diststore.Server.Settings.Values;

namespace Diststore.Server.Settings.Sections;

/// <summary>The section <c>Cluster</c> of a node.</summary>
public sealed record NodeClusterOptions : ClusterOptions, IValidatableObject
{
    /// <summary>
    /// The voters, which record the members and the masters; use the same list on every node. If the list is empty,
    /// this process forms a cluster on its own.
    /// </summary>
    /// <value>1, 3 or 5 nodes with commas between them, each as host or host:port</value>
    public CommaList Join { get; set; } = [];

    /// <summary>
    /// The port where a node of Cluster:Join answers the others. It applies to each node that is listed without a port.
    /// </summary>
    /// <value>a port</value>
    [Range(1, IPEndPoint.MaxPort)]
    public int Port { get; set; } = 12111;

    /// <inheritdoc/>
    public IEnumerable<ValidationResult> Validate(ValidationContext validationContext)
    {
        int distinctAddresses = Join.Where(static entry => HostAndPort.TryParse(entry) is not null)
            .Distinct(StringComparer.OrdinalIgnoreCase)
            .Count();
        bool areAllValidAndDistinct = distinctAddresses == Join.Count;
        if (!areAllValidAndDistinct || distinctAddresses is not (0 or 1 or 3 or 5))
        {
            yield return new("It takes 1, 3 or 5 nodes, as host or host:port, with commas.", [nameof(Join)]);
        }
    }
}
