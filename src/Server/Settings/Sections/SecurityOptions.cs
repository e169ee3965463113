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

    /// <summary>If true, no cluster key is required, and HTTP listens on Node:Address even without tokens.</summary>
    public bool AllowInsecure { get; set; }

    /// <summary>
    /// The addresses on which HTTP and Redis clients may connect without TLS. The commands init and join set Loopback.
    /// </summary>
    /// <value>Anywhere, Loopback or Nowhere</value>
    [EnumDataType(typeof(PlainClients), ErrorMessage = "It takes Anywhere, Loopback or Nowhere.")]
    public PlainClients PlainClients { get; set; }

    /// <summary>
    /// If true, clients need an access token of the cluster. Security:Tokens and Security:TokensFile imply it.
    /// A process that disagrees with its cluster serves no client.
    /// </summary>
    public bool RequireTokens { get; set; }

    /// <summary>The first admin tokens of a new cluster; prefer Security:TokensFile.</summary>
    /// <value>one or more bearer tokens without spaces, separated by commas</value>
    [MinLength(1, ErrorMessage = "An empty list would leave the API open.")]
    public CommaList? Tokens { get; set; }

    /// <summary>
    /// The first tokens of a new cluster. Later, add tokens with 'diststore token'. A node revokes a token whose line
    /// was deleted when it starts again.
    /// </summary>
    /// <value>a file with the lines 'NAME metrics|read|write|admin SHA256-OF-THE-TOKEN [KEY-PREFIX]'</value>
    public string? TokensFile { get; set; }

    /// <summary>
    /// If true, the log names each written key, and the keys of refused requests. The name of a key can be a secret.
    /// </summary>
    public bool AuditWrites { get; set; }
}
