using System.Security.Cryptography;
using System.Text.Json;

namespace Diststore.Client;

/// <summary>
/// The value that a contender (a caller that tries to acquire a lease) writes to the lease's key. The value contains a
/// random id, so no two contenders write the same value. Each renewal writes the value again.
/// </summary>
internal sealed class LeaseValue
{
    public static readonly TimeSpan MinTerm = TimeSpan.FromSeconds(1);
    public static readonly TimeSpan MaxTerm = TimeSpan.FromMinutes(10);

    private const int RandomBytes = 16;
    private const int MaxDeleteAttempts = 3;

    // The key expires this long after the term. So the holder has stopped by then, even if the cluster's clock is fast.
    private static readonly TimeSpan ExpiryMargin = TimeSpan.FromSeconds(10);

    public LeaseValue(string key, TimeSpan term)
    {
        Keys.Check(key);
        if (term < MinTerm || term > MaxTerm)
        {
            throw new ArgumentOutOfRangeException(
                nameof(term),
                term,
                $"The term of a lease must be {MinTerm} to {MaxTerm}."
            );
        }

        Key = key;
        Term = term;
        Bytes = Create(term);
    }

    public string Key { get; }

    public TimeSpan Term { get; }

    public ReadOnlyMemory<byte> Bytes { get; }

    /// <summary>
    /// The timeout of each call for this lease, also of reads. The timeout is a third of the term, so that time remains
    /// for another server if the first server does not respond.
    /// </summary>
    public TimeSpan CallTimeout => Term / 3;

    /// <summary>Returns a new value for a term.</summary>
    public static byte[] Create(TimeSpan term)
    {
        var body = new LeaseBody
        {
            Lease = Convert.ToHexStringLower(RandomNumberGenerator.GetBytes(RandomBytes)),
            TermMs = (long)term.TotalMilliseconds,
            Holder = $"{Environment.MachineName}/{Environment.ProcessId}",
        };
        return JsonSerializer.SerializeToUtf8Bytes(body, ApiJson.Default.LeaseBody);
    }

    /// <summary>
    /// Returns true if the entry has this value, which means that this contender has written the entry.
    /// </summary>
    public bool IsValueOf(DiststoreEntry entry) => entry.Value.Span.SequenceEqual(Bytes.Span);

    /// <summary>Reads the holder's term from the entry of a lease.</summary>
    /// <exception cref="InvalidOperationException">The entry's value is not the JSON of a lease.</exception>
    public static TimeSpan ReadTerm(DiststoreEntry entry)
    {
        try
        {
            return TimeSpan.FromMilliseconds(ApiJson.Parse(entry.Value.Span, ApiJson.Default.LeaseBody).TermMs);
        }
        catch (JsonException e)
        {
            throw new InvalidOperationException(
                $"The key '{entry.Key}' has a value that is not a lease. Use another key, or delete this one.",
                e
            );
        }
    }

    /// <summary>Writes this value to the key, and postpones the key's expiry.</summary>
    public Task<WriteResult> WriteAsync(
        DiststoreClient client,
        WriteCondition condition,
        CancellationToken cancellationToken
    )
    {
        var options = new PutOptions
        {
            Condition = condition,
            ContentType = MediaTypes.Json,
            Expiry = Term + ExpiryMargin,
            Timeout = CallTimeout,
        };
        return client.PutAsync(Key, Bytes, options, cancellationToken);
    }

    /// <summary>
    /// Reads the key, and returns the entry's version if the entry has this value. Returns null if the key does not
    /// exist or has the value of another contender.
    /// </summary>
    public async Task<EntryVersion?> ReadVersionAsync(DiststoreClient client, CancellationToken cancellationToken)
    {
        ReadOptions options = ReadOptions.Strong with { Timeout = CallTimeout };
        DiststoreEntry? entry = await client.GetAsync(Key, options, cancellationToken).ConfigureAwait(false);
        return entry is not null && IsValueOf(entry) ? entry.Version : null;
    }

    /// <summary>
    /// Deletes the key if it has this value, so that another contender can acquire the lease at once.
    /// </summary>
    /// <remarks>
    /// If the cluster does not respond, this does not throw. Another contender can then begin after the term.
    /// </remarks>
    /// <param name="client">The client.</param>
    /// <param name="version">The version of the entry that has this value, or null to read the version first.</param>
    public async Task DeleteIfPossibleAsync(DiststoreClient client, EntryVersion? version)
    {
        try
        {
            // A renewal that was canceled can still be applied, and give the entry a new version. The conditional
            // delete then fails, so the loop reads the version and tries again.
            for (int attempt = 0; attempt < MaxDeleteAttempts; attempt++)
            {
                version ??= await ReadVersionAsync(client, CancellationToken.None).ConfigureAwait(false);
                if (version is not { } ownVersion)
                {
                    return;
                }

                var options = new WriteOptions
                {
                    Condition = WriteCondition.IfVersion(ownVersion),
                    Timeout = CallTimeout,
                };
                WriteResult result = await client.DeleteAsync(Key, options).ConfigureAwait(false);
                if (result.Status != WriteStatus.ConditionFailed)
                {
                    return;
                }

                version = null;
            }
        }
        catch (Exception e) when (e is DiststoreException or ObjectDisposedException)
        {
            // The failure is not reported here: CallRunner has already logged it, or the client was disposed of.
        }
    }
}

/// <summary>The JSON of a lease.</summary>
internal sealed record LeaseBody
{
    /// <summary>A unique text, so that a contender recognizes its own write after an unknown outcome.</summary>
    public string? Lease { get; init; }

    public required long TermMs { get; init; }

    /// <summary>The process that holds the lease, for operators.</summary>
    public string? Holder { get; init; }
}
