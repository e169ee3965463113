using System.Net.Sockets;
using System.Reflection;
using Microsoft.AspNetCore.Connections;

namespace Diststore.Grains;

/// <summary>
/// Names that Orleans 10 uses, but does not offer in its public API. <c>OrleansInternalsTests</c> fails if one
/// of them changes.
/// </summary>
public static class OrleansInternals
{
    /// <summary>Orleans hosts a client in each silo. The grain key of that client begins with this text.</summary>
    /// <remarks>No public member tells such a client from an external one.</remarks>
    public static ReadOnlySpan<byte> HostedClientPrefix => "hosted-"u8;

    /// <summary>The interface through which every client reads the cluster's manifest.</summary>
    public const string ManifestInterface = "Orleans.Runtime.IClusterManifestSystemTarget";

    /// <summary>The interface through which a client cancels a call.</summary>
    public const string CancellationInterface = "Orleans.Runtime.IGrainCallCancellationExtension";

    /// <summary>
    /// The interface that a test cluster of Orleans calls when it starts. Only silos in tests have it.
    /// </summary>
    public const string TestInterface = "Orleans.Runtime.TestHooks.ITestHooks";

    /// <summary>Returns the socket of a connection of Orleans, or null if Orleans has renamed its field.</summary>
    /// <remarks>
    /// No feature of the connection offers the socket. Orleans' own <c>SocketConnectionOptions</c> lack
    /// <c>TCP_USER_TIMEOUT</c>, and keep-alive alone does not end a connection that has unacknowledged data.
    /// </remarks>
    public static Socket? SocketOf(ConnectionContext connection)
    {
        FieldInfo? socket = connection.GetType().GetField("_socket", BindingFlags.Instance | BindingFlags.NonPublic);
        return socket?.GetValue(connection) as Socket;
    }
}
