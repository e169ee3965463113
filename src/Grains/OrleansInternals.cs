namespace Diststore.Grains;

/// <summary>
/// Names and texts of Orleans for which it has no public API. <c>OrleansInternalsTests</c> fails if one changes.
/// </summary>
public static class OrleansInternals
{
    /// <summary>The start of the key of the client that Orleans hosts in each silo.</summary>
    public static ReadOnlySpan<byte> HostedClientPrefix => "hosted-"u8;

    /// <summary>The interface through which every client reads the cluster's manifest.</summary>
    public const string ManifestInterface = "Orleans.Runtime.IClusterManifestSystemTarget";

    /// <summary>The interface through which a client cancels a call.</summary>
    public const string CancellationInterface = "Orleans.Runtime.IGrainCallCancellationExtension";

    /// <summary>The interface through which a test cluster of Orleans starts. Other silos lack it.</summary>
    public const string TestInterface = "Orleans.Runtime.TestHooks.ITestHooks";

    /// <summary>The start of the fatal error of a silo that the cluster has declared dead.</summary>
    public const string DeclaredDead = "I have been told I am dead";
}
