using System.Globalization;
using System.Net.Http.Headers;
using Diststore.Client;
using Microsoft.Extensions.Caching.Distributed;

namespace Diststore.Extensions.Caching;

/// <summary>
/// An expiry that moves with each access. The entry's media type contains it, so that the value is only what the caller
/// stored.
/// </summary>
/// <param name="Window">The time for which the entry stays without access.</param>
/// <param name="Deadline">The time at which the entry expires in any case, or null.</param>
internal sealed record SlidingExpiry(TimeSpan Window, DateTimeOffset? Deadline)
{
    private const string MediaType = "application/octet-stream";
    private const string WindowName = "sliding";
    private const string DeadlineName = "deadline";

    // The maximum of the cluster is 100 years.
    private static readonly TimeSpan MaxLife = TimeSpan.FromDays(36_500);

    // The remaining life in a response is rounded up to seconds.
    private static readonly TimeSpan Rounding = TimeSpan.FromSeconds(1);

    // Half of the window more than promised. So an entry is written at most once in half of the window.
    private TimeSpan Life => Window * 1.5;

    // The last extension reaches the deadline, so all earlier ones end clearly before it. Otherwise the rounded life in a response
    // would not show whether the entry still needs one.
    private TimeSpan LastLife => Life + (2 * Rounding);

    /// <summary>Returns the options to store an entry.</summary>
    /// <exception cref="ArgumentOutOfRangeException">The entry has already expired.</exception>
    public static PutOptions ToPutOptions(DistributedCacheEntryOptions options, DateTimeOffset now)
    {
        ArgumentNullException.ThrowIfNull(options);
        TimeSpan? life = options.AbsoluteExpirationRelativeToNow ?? (options.AbsoluteExpiration - now);
        if (life <= TimeSpan.Zero)
        {
            throw new ArgumentOutOfRangeException(nameof(options), options.AbsoluteExpiration, "The absolute expiration must be in the future.");
        }

        life = life > MaxLife ? MaxLife : life;
        if (options.SlidingExpiration is not { } window)
        {
            return new PutOptions { Expiry = life is { } fixedLife ? fixedLife : Expiry.Never };
        }

        var sliding = new SlidingExpiry(window > MaxLife / 2 ? MaxLife / 2 : window, now + life);
        return new PutOptions { Expiry = life <= sliding.LastLife ? life.Value : sliding.Life, ContentType = sliding.ToContentType() };
    }

    /// <summary>Reads the expiry from an entry's media type. Returns null if it does not slide.</summary>
    public static SlidingExpiry? Of(string contentType)
    {
        if (contentType == MediaType || !MediaTypeHeaderValue.TryParse(contentType, out MediaTypeHeaderValue? parsed))
        {
            return null;
        }

        long? Find(string name) => long.TryParse(
            parsed.Parameters.FirstOrDefault(parameter => parameter.Name == name)?.Value, NumberStyles.None, CultureInfo.InvariantCulture, out long value)
            ? value : null;
        return Find(WindowName) is { } window
            ? new SlidingExpiry(TimeSpan.FromMilliseconds(window), Find(DeadlineName) is { } time ? DateTimeOffset.FromUnixTimeMilliseconds(time) : null)
            : null;
    }

    /// <summary>Returns the expiry to set after an access, or null if the entry stays long enough.</summary>
    /// <param name="expiresIn">The remaining life, rounded up to seconds.</param>
    /// <param name="now">The time of this machine. It matters only if there is a deadline.</param>
    public Expiry? AfterAccess(TimeSpan expiresIn, DateTimeOffset now)
    {
        if (expiresIn - Rounding >= Window)
        {
            return null;
        }

        if (Deadline is not { } deadline || deadline - now > LastLife)
        {
            return Life;
        }

        // The entry gets its last extension once, not with each access.
        return deadline - now - expiresIn > Rounding ? Expiry.At(deadline) : null;
    }

    private string ToContentType()
    {
        long window = Math.Max(1, (long)Window.TotalMilliseconds);
        string deadline = Deadline is { } time ? string.Create(CultureInfo.InvariantCulture, $"; {DeadlineName}={time.ToUnixTimeMilliseconds()}") : "";
        return string.Create(CultureInfo.InvariantCulture, $"{MediaType}; {WindowName}={window}{deadline}");
    }
}
