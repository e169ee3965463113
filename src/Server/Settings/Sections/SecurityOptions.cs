using System.ComponentModel.DataAnnotations;
using Diststore.Server.Settings.Values;

namespace Diststore.Server.Settings.Sections;

/// <summary>The section <c>Security</c>. It is a class, because a record would print its secrets.</summary>
public sealed class SecurityOptions
{
    /// <summary>
    /// The secret that nodes and gateways need to connect to each other. Required unless Node:Address is on loopback.
    /// </summary>
    /// <value>
    /// at least 16 characters, the same on every node; two keys with a comma between them while one replaces the other
    /// </value>
    public string? ClusterKey { get; set; }

    /// <summary>The file with the cluster key. Use it instead of Security:ClusterKey.</summary>
    /// <value>a file that holds only Security:ClusterKey</value>
    public string? ClusterKeyFile { get; set; }

    /// <summary>If true, no cluster key is required.</summary>
    public bool AllowInsecure { get; set; }

    /// <summary>
    /// The addresses on which HTTP and Redis clients may connect without TLS. The commands init and join set Loopback.
    /// </summary>
    /// <value>Anywhere, Loopback or Nowhere</value>
    [EnumDataType(typeof(PlainClients), ErrorMessage = "It takes Anywhere, Loopback or Nowhere.")]
    public PlainClients PlainClients { get; set; }

    /// <summary>
    /// Bearer tokens that allow everything; prefer Security:TokensFile. Without any token, the API is open.
    /// </summary>
    /// <value>one or more bearer tokens without spaces, separated by commas</value>
    [MinLength(1, ErrorMessage = "An empty list would leave the API open.")]
    public CommaList? Tokens { get; set; }

    /// <summary>Bearer tokens with roles. Reloaded when it changes.</summary>
    /// <value>a file with a line for each token: 'NAME read|write|admin SHA256-OF-THE-TOKEN [KEY-PREFIX]'</value>
    public string? TokensFile { get; set; }

    /// <summary>
    /// If true, a gateway without tokens serves every client, although the nodes require tokens. Nodes ignore it.
    /// </summary>
    public bool AllowOpenGateway { get; set; }

    /// <summary>
    /// If true, the log has a line for each written key. Administrative and refused requests always have one.
    /// </summary>
    public bool AuditWrites { get; set; }
}
