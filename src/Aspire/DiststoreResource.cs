namespace Aspire.Hosting.ApplicationModel;

/// <summary>A Diststore cluster. Its connection string has the addresses of all nodes, separated by commas.</summary>
/// <param name="name">The name of the resource and of the connection string.</param>
public sealed class DiststoreResource(string name) : Resource(name), IResourceWithConnectionString
{
    /// <inheritdoc/>
    public ReferenceExpression ConnectionStringExpression => DeployedAddresses is null
        ? ReferenceExpression.Create($"{string.Join(',', Enumerable.Range(FirstPort, Nodes).Select(static port => $"http://127.0.0.1:{port}"))}")
        : ReferenceExpression.Create($"{DeployedAddresses}");

    /// <summary>The number of nodes. They run in one process.</summary>
    internal int Nodes { get; set; } = 1;

    /// <summary>The HTTP port of the first node. Those of the others follow.</summary>
    internal int FirstPort { get; set; }

    /// <summary>The directory with a directory for each node; <see langword="null"/> if the data is in memory.</summary>
    internal string? DataPath { get; set; }

    /// <summary>The parameter with the addresses of an existing cluster, if the application is being published.</summary>
    internal ParameterResource? DeployedAddresses { get; set; }
}
