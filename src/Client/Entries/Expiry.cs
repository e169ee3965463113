using System.Globalization;

namespace Diststore.Client;

/// <summary>The expiry of a value. The primary's clock decides when the value has expired and is deleted.</summary>
public readonly record struct Expiry
{
    private static readonly TimeSpan MaxTimeToLive = TimeSpan.FromSeconds(3_153_600_000); // 100 years

    private readonly TimeSpan? _timeToLive;
    private readonly DateTimeOffset? _expiresAt;

    private Expiry(TimeSpan? after, DateTimeOffset? at)
    {
        _timeToLive = after;
        _expiresAt = at;
    }

    /// <summary>The value does not expire.</summary>
    public static Expiry Never => default;

    /// <summary>
    /// Expires a value when a time to live has passed since the write was applied. The maximum is 100 years of 365
    /// days.
    /// </summary>
    public static Expiry After(TimeSpan timeToLive)
    {
        if (timeToLive <= TimeSpan.Zero || timeToLive > MaxTimeToLive)
        {
            throw new ArgumentOutOfRangeException(
                nameof(timeToLive),
                timeToLive,
                "The time to live must be above zero and at most 100 years."
            );
        }

        return new Expiry(after: timeToLive, at: null);
    }

    /// <summary>Expires a value at a time of the primary's clock.</summary>
    public static Expiry At(DateTimeOffset time) => new(after: null, at: time);

    /// <summary>Converts a time to live, like <see cref="After"/>.</summary>
    public static implicit operator Expiry(TimeSpan timeToLive) => After(timeToLive);

    /// <summary>Converts a time to live, like <see cref="After"/>.</summary>
    public static Expiry FromTimeSpan(TimeSpan timeToLive) => After(timeToLive);

    /// <summary>
    /// The time to live in seconds, as the API's <c>ttl</c>. Null unless <see cref="After"/> created this expiry.
    /// </summary>
    internal string? TimeToLiveText =>
        _timeToLive is { } timeToLive
            ? ((decimal)timeToLive.Ticks / TimeSpan.TicksPerSecond).ToString("0.#######", CultureInfo.InvariantCulture)
            : null;

    /// <summary>
    /// The time of expiry, as the API's <c>expiresAt</c>. Null unless <see cref="At"/> created this expiry.
    /// </summary>
    internal string? ExpiresAtText =>
        _expiresAt?.UtcDateTime.ToString("yyyy-MM-dd'T'HH:mm:ss.fff'Z'", CultureInfo.InvariantCulture);
}
