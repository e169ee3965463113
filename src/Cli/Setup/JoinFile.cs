using System.Net.Sockets;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;
using Diststore.Cli.Invocation;
using Diststore.Server.Settings.Values;

namespace Diststore.Cli.Setup;

/// <summary>The job of a machine.</summary>
[JsonConverter(typeof(JsonStringEnumConverter<MachineRole>))]
internal enum MachineRole
{
    /// <summary>A node that can become a master. Only such a machine has the admin token and the CA's key.</summary>
    [JsonStringEnumMemberName("node")]
    Node,

    /// <summary>A node that never becomes a master.</summary>
    [JsonStringEnumMemberName("cache-only")]
    CacheOnly,

    /// <summary>A gateway.</summary>
    [JsonStringEnumMemberName("gateway")]
    Gateway,
}

/// <summary>Everything that a machine needs to join a cluster. It is as secret as the cluster key.</summary>
/// <param name="Role">The role of the machine that joins.</param>
/// <param name="Join">The IPv4 addresses of <c>Cluster:Join</c>.</param>
/// <param name="ClusterKey">The cluster key, or for a gateway the key that is derived from it.</param>
/// <param name="AdminToken">An access token with the role admin; null unless the role is that of a node.</param>
/// <param name="RedisPort">The setting <c>Redis:Port</c>.</param>
/// <param name="RedisLocalCachePort">The setting <c>Redis:LocalCachePort</c>.</param>
internal sealed record JoinFile(
    MachineRole Role,
    string[] Join,
    string ClusterKey,
    string? AdminToken,
    int RedisPort,
    int RedisLocalCachePort
)
{
    /// <summary>The maximum length of the file. Most of it is for the certificates of CAs.</summary>
    public const int MaxBytes = 1024 * 1024;

    public const int DefaultRedisPort = 6379;
    public const int DefaultRedisLocalCachePort = 6380;

    private const int FirstMulticastByte = 224;
    private const int CurrentVersion = 3;
    private const int SecretLength = 43; // 256 bits
    private const string SecretCharacters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";

    /// <summary>The version of the file's format.</summary>
    [JsonPropertyOrder(-1)]
    public int Version { get; init; }

    /// <summary>The cluster's CA, or null. It has its key only if the role is that of a node.</summary>
    public CertificateAuthority? Authority { get; init; }

    /// <summary>True if clients on other machines need TLS.</summary>
    public bool RequiresTls { get; init; }

    /// <summary>
    /// The SHA-256 of the file without this member. Otherwise a changed character in a secret would go unnoticed.
    /// </summary>
    public string? Checksum { get; init; }

    /// <summary>Returns the file of a new cluster, with new secrets.</summary>
    public static JoinFile ForNewCluster(string[] addresses, bool usesTls = true)
    {
        return new JoinFile(
            MachineRole.Node,
            addresses,
            ClusterKey: NewSecret(),
            AdminToken: NewSecret(),
            DefaultRedisPort,
            DefaultRedisLocalCachePort
        )
        {
            Authority = usesTls ? CertificateAuthority.Create() : null,
            RequiresTls = usesTls,
        };
    }

    /// <summary>Returns a random key or token that needs no escaping in a URL or a shell.</summary>
    public static string NewSecret() => RandomNumberGenerator.GetString(SecretCharacters, SecretLength);

    /// <summary>Returns the SHA-256 of a text, such as an access token, in hex digits.</summary>
    public static string HashOf(string text) => Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(text)));

    /// <summary>Returns whether a text is the IPv4 address of a machine in its usual form, with four numbers.</summary>
    public static bool IsAddress(string text) =>
        HostAndPort.ParseAddress(text) is { AddressFamily: AddressFamily.InterNetwork } address
        && address.GetAddressBytes()[0] is > 0 and < FirstMulticastByte;

    /// <summary>Returns whether a list has one, three or five different addresses.</summary>
    public static bool IsValidList(string[] addresses) =>
        addresses.Length is 1 or 3 or 5 && addresses.Distinct().Count(IsAddress) == addresses.Length;

    /// <summary>Reads a file, or standard input if the name is a dash.</summary>
    public static async Task<JoinFile> ReadAsync(Terminal terminal, string name, CancellationToken cancellationToken)
    {
        if (name != FileNames.StandardStreamName && !Path.Exists(name))
        {
            // The error leaves out the name, because an operator may have given the file's content in its place.
            throw new CommandFailedException(
                ExitCode.File,
                "the join file does not exist; name a file, or - for standard input"
            );
        }

        return Parse(await FileNames.ReadTextAsync(terminal, name, "the join file", MaxBytes, cancellationToken));
    }

    /// <summary>Parses a file. No error quotes its content.</summary>
    /// <exception cref="UsageException">The file is damaged, or has another version.</exception>
    public static JoinFile Parse(string text)
    {
        const string Advice = "Nothing was changed. Make a new one with 'diststore join-file' on a node of the cluster";
        if (string.IsNullOrWhiteSpace(text))
        {
            throw new UsageException($"the join file is empty. {Advice}");
        }

        try
        {
            int version = CliJson.Parse<JoinFileVersion>(text).Version;
            if (version != CurrentVersion)
            {
                throw new UsageException(
                    $"the join file has the version {version}, but this release reads only {CurrentVersion}. "
                        + "Install the release that the cluster runs, and get a new file with 'diststore join-file'"
                );
            }

            JoinFile file = CliJson.Parse<JoinFile>(text);
            if (file.Checksum == file.WithChecksum().Checksum && IsValidList(file.Join))
            {
                return file;
            }
        }
        catch (JsonException)
        {
            // The exception's message can quote a secret.
            throw new UsageException($"this is not a join file, or it was cut short. {Advice}");
        }

        throw new UsageException($"the join file is damaged, or was edited. {Advice}");
    }

    /// <summary>Returns the file as one line of JSON.</summary>
    public string ToLine() => CliJson.Line(WithChecksum());

    /// <summary>Leaves out the secrets, which a record would print.</summary>
    public override string ToString() => nameof(JoinFile);

    private JoinFile WithChecksum()
    {
        JoinFile bare = this with { Version = CurrentVersion, Checksum = null };
        return bare with { Checksum = HashOf(CliJson.Line(bare)) };
    }
}

/// <summary>The only member that the join files of all releases have.</summary>
internal sealed record JoinFileVersion(int Version);
