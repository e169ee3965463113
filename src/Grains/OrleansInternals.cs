using System.Net.Sockets;
using System.Reflection;
using Microsoft.AspNetCore.Connections;

namespace Diststore.Grains;

/// <summary>
/// Names and texts that Orleans uses, but does not offer in its public API. <c>OrleansInternalsTests</c> fails if one
/// of them changes.
/// </summary>
public static class OrleansInternals
{
    /// <summary>Orleans hosts a client in each silo. The grain key of that client begins with this text.</summary>
    public static ReadOnlySpan<byte> HostedClientPrefix => "hosted-"u8;

    /// <summary>The interface through which every client reads the cluster's manifest.</summary>
    public const string ManifestInterface = "Orleans.Runtime.IClusterManifestSystemTarget";

    /// <summary>The interface through which a client cancels a call.</summary>
    public const string CancellationInterface = "Orleans.Runtime.IGrainCallCancellationExtension";

    /// <summary>
    /// The interface that a test cluster of Orleans calls when it starts. Only silos in tests have it.
    /// </summary>
    public const string TestInterface = "Orleans.Runtime.TestHooks.ITestHooks";

    /// <summary>
    /// The first words of the fatal error with which a silo stops after the cluster has declared it dead.
    /// </summary>
    public const string DeclaredDead = "I have been told I am dead";

    /// <summary>Returns the socket of a connection that Orleans has opened or accepted.</summary>
    public static Socket SocketOf(ConnectionContext connection)
    {
        FieldInfo? socket = connection.GetType().GetField("_socket", BindingFlags.Instance | BindingFlags.NonPublic);
        return socket?.GetValue(connection) as Socket
            ?? throw new MissingFieldException(connection.GetType().FullName, "_socket");
    }
}
