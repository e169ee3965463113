using System.Buffers.Binary;
using System.Text;

namespace Diststore.Server.Connections.Cluster;

/// <summary>The software of a process, as it names it in the <see cref="Handshake"/>.</summary>
/// <param name="Protocol">The protocol number. Processes connect only if their numbers are equal.</param>
/// <param name="Version">The version, for messages. The handshake carries its first 64 characters.</param>
public sealed record Release(ushort Protocol, string Version)
{
    /// <summary>
    /// The protocol number of this code. Raise it for a change that the previous release cannot run beside. The
    /// upgrade then needs an outage.
    /// </summary>
    public const ushort CurrentProtocol = 7;

    /// <summary>The length in a handshake: the number, big-endian, and the version, filled with zeros.</summary>
    internal const int Bytes = sizeof(ushort) + MaxVersionLength;

    private const int MaxVersionLength = 64;

    internal static Release Read(ReadOnlySpan<byte> bytes)
    {
        string version = Encoding.ASCII.GetString(bytes[sizeof(ushort)..Bytes]);

        // The version goes into the log, where a control character could forge a line.
        string visible = string.Concat(version.Where(static character => !char.IsControl(character)));
        return new Release(BinaryPrimitives.ReadUInt16BigEndian(bytes), visible);
    }

    internal byte[] ToBytes()
    {
        byte[] bytes = new byte[Bytes];
        BinaryPrimitives.WriteUInt16BigEndian(bytes, Protocol);
        ReadOnlySpan<char> version = Version.AsSpan(0, Math.Min(Version.Length, MaxVersionLength));
        Encoding.ASCII.GetBytes(version, bytes.AsSpan(sizeof(ushort)));
        return bytes;
    }
}
