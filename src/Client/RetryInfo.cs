namespace Diststore.Client;

/// <summary>A failed attempt of a call that the client will retry.</summary>
public sealed class RetryInfo
{
    /// <summary>The time since the start of the call.</summary>
    public required TimeSpan Elapsed { get; init; }

    /// <summary>The reason why the attempt failed, as text for people to read.</summary>
    public required string Reason { get; init; }

    /// <summary>Indicates whether the attempt only took too long. The server may be healthy.</summary>
    public bool IsTimeout { get; init; }
}
