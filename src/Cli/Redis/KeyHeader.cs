namespace Diststore.Cli.Redis;

/// <summary>An existing key without its value.</summary>
/// <param name="Name">The key.</param>
/// <param name="Type">The reply of TYPE.</param>
/// <param name="ExpiresAt">The expiry time in Unix milliseconds, or null.</param>
internal sealed record KeyHeader(KeyName Name, string Type, long? ExpiresAt)
{
    /// <summary>The reply of TYPE for a missing key.</summary>
    public const string NoType = "none";

    /// <summary>The value's size in bytes, for a collection an estimate. It decides how much is read at once.</summary>
    public long SizeBytes { get; init; }
}
