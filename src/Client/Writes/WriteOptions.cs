namespace Diststore.Client;

/// <summary>Options of all writes.</summary>
public abstract record WriteCallOptions : CallOptions
{
    private protected WriteCallOptions() { }

    /// <summary>
    /// Up to 255 printable ASCII characters that identify the write, so that the cluster applies the write only once.
    /// If you choose the idempotency key, you can repeat the call with the same idempotency key after a
    /// <see cref="DiststoreOutcomeUnknownException"/>. By default the client generates an idempotency key for each
    /// call. A generated idempotency key is valid only until the call's timeout.
    /// </summary>
    public string? IdempotencyKey { get; init; }

    /// <summary>
    /// Indicates whether the write has an idempotency key, so that the client can retry the write after a lost
    /// response. The default is true. If false, a lost response throws a <see cref="DiststoreOutcomeUnknownException"/>
    /// at once.
    /// </summary>
    public bool IsRetryable { get; init; } = true;
}

/// <summary>Options of a delete or a change of expiry.</summary>
public sealed record WriteOptions : WriteCallOptions
{
    /// <summary>The condition for the write.</summary>
    public WriteCondition? Condition { get; init; }
}

/// <summary>Options of a put.</summary>
public sealed record PutOptions : WriteCallOptions
{
    /// <summary>The condition for the write.</summary>
    public WriteCondition? Condition { get; init; }

    /// <summary>
    /// The media type of the value. The default is <c>text/plain; charset=utf-8</c> for text, <c>application/json</c>
    /// for JSON and <c>application/octet-stream</c> for bytes.
    /// </summary>
    public string? ContentType { get; init; }

    /// <summary>The expiry of the value.</summary>
    public Expiry Expiry { get; init; }
}

/// <summary>Options of an increment.</summary>
public sealed record IncrementOptions : WriteCallOptions
{
    /// <summary>The condition for the write.</summary>
    public WriteCondition? Condition { get; init; }

    /// <summary>The time to live if the key is created. An existing key keeps its expiry.</summary>
    public TimeSpan? ExpiryIfCreated { get; init; }
}

/// <summary>Options of a transaction.</summary>
public sealed record TransactionOptions : WriteCallOptions;

/// <summary>
/// A condition on the key of a write. The primary evaluates the condition against the result of all earlier writes.
/// </summary>
public sealed record WriteCondition
{
    private WriteCondition(string header, string value)
    {
        HeaderName = header;
        HeaderValue = value;
    }

    /// <summary>The key does not exist.</summary>
    public static WriteCondition IfAbsent { get; } = new("If-None-Match", "*");

    /// <summary>The key exists.</summary>
    public static WriteCondition IfExists { get; } = new("If-Match", "*");

    /// <summary>The name of the HTTP header that states the condition.</summary>
    internal string HeaderName { get; }

    /// <summary>The value of the header <see cref="HeaderName"/>: an entity tag, or <c>*</c> for any version.</summary>
    internal string HeaderValue { get; }

    /// <summary>The key has this version.</summary>
    public static WriteCondition IfVersion(EntryVersion version) => new("If-Match", version.ToEntityTag());

    /// <summary>The key does not have this version.</summary>
    public static WriteCondition IfNotVersion(EntryVersion version) => new("If-None-Match", version.ToEntityTag());
}
