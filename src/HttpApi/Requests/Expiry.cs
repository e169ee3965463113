using System.Diagnostics.CodeAnalysis;
using Diststore.Server.Formats;

namespace Diststore.HttpApi.Requests;

/// <summary>The expiry that a request sets. If both members are null, the entry never expires.</summary>
/// <param name="Duration">The time to live, counted from the time of the write.</param>
/// <param name="At">The expiry time, by the clock of the primary.</param>
internal readonly record struct Expiry(TimeSpan? Duration, DateTimeOffset? At)
{
    private const string Never = "none";

    /// <summary>Parses the parameters <c>ttl</c> and <c>expiresAt</c>. At most one may be set.</summary>
    public static bool TryParse(
        string? ttl,
        string? expiresAt,
        out Expiry expiry,
        [NotNullWhen(false)] out string? problem
    )
    {
        expiry = default;
        if (ttl is not null && expiresAt is not null)
        {
            problem = "the parameters ttl and expiresAt cannot be combined";
            return false;
        }

        if (expiresAt is not null)
        {
            expiry = new Expiry(Duration: null, Rfc3339.Parse(expiresAt));
            problem = expiry.At is null ? $"{Rfc3339.InvalidExpiry} (in a query, escape + as %2B)" : null;
            return problem is null;
        }

        bool isValid = TimeToLive.TryParse(ttl, out TimeSpan? timeToLive, out problem);
        expiry = new Expiry(timeToLive, At: null);
        return isValid;
    }

    /// <summary>
    /// Parses the new expiry of an existing entry (<c>PATCH</c>). Unlike <see cref="TryParse"/>, it requires exactly
    /// one of the two parameters, and accepts <c>ttl=none</c>, which removes the expiry.
    /// </summary>
    public static bool TryParseChange(
        string? ttl,
        string? expiresAt,
        out Expiry expiry,
        [NotNullWhen(false)] out string? problem
    )
    {
        expiry = default;
        bool hasTtl = ttl is not null;
        bool hasExpiresAt = expiresAt is not null;
        if (hasTtl == hasExpiresAt)
        {
            problem = $"the request needs one of ttl=SECONDS, ttl={Never} and expiresAt=TIME";
            return false;
        }

        return TryParse(ttl == Never ? null : ttl, expiresAt, out expiry, out problem);
    }
}
