namespace Diststore.Contracts;

/// <summary>The limits of grain calls, which nodes and gateways share.</summary>
public static class CallLimits
{
    /// <summary>
    /// The maximum size of a message in bytes. The largest one is a batch. A command can write two values of the
    /// largest possible size, 64 MiB, and its idempotency record can hold a reply of two more.
    /// </summary>
    public const int MaxMessageBytes = 320 << 20;
}
