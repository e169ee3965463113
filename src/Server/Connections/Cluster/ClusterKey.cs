using System.Buffers.Text;
using System.Security.Cryptography;
using System.Text;

namespace Diststore.Server.Connections.Cluster;

/// <summary>The role of a process that opens a connection.</summary>
public enum PeerRole
{
    /// <summary>A node. It has the cluster key.</summary>
    Node = 1,

    /// <summary>A gateway. It has a key of its own, derived from the cluster key and its name.</summary>
    Gateway = 2,
}

/// <summary>The identity with which a process opens a connection.</summary>
/// <param name="Role">The role of the process.</param>
/// <param name="Name">The name of the process, at most <see cref="ClusterKey.MaxNameBytes"/> in UTF-8.</param>
/// <param name="Key">The key of that role and name, 32 bytes.</param>
public sealed record PeerIdentity(PeerRole Role, string Name, ReadOnlyMemory<byte> Key);

/// <summary>
/// Derives the keys of nodes and gateways from the cluster key, with HKDF-SHA256 (RFC 5869). A gateway's key opens only
/// the gateway port, and only for that gateway.
/// </summary>
public static class ClusterKey
{
    /// <summary>The maximum number of cluster keys at a time. Two are needed while one replaces the other.</summary>
    public const int MaxKeys = 2;

    /// <summary>The maximum length of a name in UTF-8, in bytes.</summary>
    public const int MaxNameBytes = byte.MaxValue;

    private const int MinCharacters = 16;
    private const int KeyBytes = 32;
    private const string GatewayPrefix = "gateway";

    /// <summary>Describes a node's <c>Security:ClusterKey</c> in error messages.</summary>
    public const string Format =
        "at least 16 characters, the same on every node; "
        + "two keys with a comma between them while one replaces the other";

    /// <summary>Describes a gateway's <c>Security:ClusterKey</c> in error messages.</summary>
    public const string GatewayFormat = "what 'diststored --gateway-key NAME' prints";

    /// <summary>
    /// Parses the setting of a node: one or two keys, separated by a comma. Returns false if the setting is invalid.
    /// </summary>
    public static bool TryParse(string value, out IReadOnlyList<string> keys)
    {
        keys = value.Split(',', StringSplitOptions.TrimEntries);
        return keys.Count <= MaxKeys && keys.All(static key => key.Length >= MinCharacters && !IsGatewayKey(key));
    }

    /// <summary>
    /// Returns the identity for the first key of a setting, or <see langword="null"/> if that is missing or invalid.
    /// The setting has one or two cluster keys. That of a gateway may have gateway keys instead.
    /// </summary>
    /// <param name="value">The setting.</param>
    /// <param name="role">The role of the process.</param>
    /// <param name="name">The name of the process. A gateway key has a name of its own.</param>
    public static PeerIdentity? ParseSetting(string? value, PeerRole role, string name)
    {
        if (TryParse(value ?? "", out IReadOnlyList<string> keys))
        {
            return IdentityOf(keys[0], role, name);
        }

        // The value has no valid cluster keys, so it must have gateway keys. TryParse fills "keys" even if it returns
        // false.
        PeerIdentity?[] identities = [.. keys.Select(ParseGatewayKey)];
        bool isValid = role == PeerRole.Gateway && keys.Count <= MaxKeys && !identities.Contains(null);
        return isValid ? identities[0] : null;
    }

    /// <summary>Returns the text with which a gateway of that name is configured.</summary>
    public static string GatewayKey(IReadOnlyList<string> clusterKeys, string name) =>
        string.Join(',', clusterKeys.Select(clusterKey => FormatGatewayKey(clusterKey, name)));

    /// <summary>Returns whether the text is a gateway's key.</summary>
    public static bool IsGatewayKey(string value) =>
        value?.StartsWith(GatewayPrefix + ":", StringComparison.Ordinal) == true;

    /// <summary>Returns the identity of a process that has the cluster key.</summary>
    public static PeerIdentity IdentityOf(string clusterKey, PeerRole role, string name) =>
        new(role, name, Derive(clusterKey, role, name));

    /// <summary>
    /// Derives the key for a handshake. All nodes have the same key; a gateway's key depends on its name.
    /// </summary>
    internal static byte[] Derive(string clusterKey, PeerRole role, string name) =>
        HKDF.DeriveKey(
            HashAlgorithmName.SHA256,
            Encoding.UTF8.GetBytes(clusterKey),
            KeyBytes,
            info: Encoding.UTF8.GetBytes(role == PeerRole.Node ? "node" : $"gateway/{name}")
        );

    private static string FormatGatewayKey(string clusterKey, string name)
    {
        byte[] key = Derive(clusterKey, PeerRole.Gateway, name);
        return $"{GatewayPrefix}:{name}:{Base64Url.EncodeToString(key)}";
    }

    // Parses "gateway:NAME:KEY", with the key in Base64Url. Returns null for any other text.
    private static PeerIdentity? ParseGatewayKey(string text)
    {
        string[] parts = text.Split(':');
        if (parts.Length != 3 || parts[0] != GatewayPrefix || !Base64Url.IsValid(parts[2]))
        {
            return null;
        }

        byte[] key = Base64Url.DecodeFromChars(parts[2]);
        return key.Length == KeyBytes ? new PeerIdentity(PeerRole.Gateway, parts[1], key) : null;
    }
}
