using System.Diagnostics.CodeAnalysis;
using System.Globalization;

namespace Diststore.HttpApi.Requests;

/// <summary>The expiry that a request sets. If both members are null, the entry never expires.</summary>
/// <param name="Duration">The time to live, counted from the time of the write.</param>
/// <param name="At">The expiry time, by the clock of the primary.</param>
internal readonly record struct Expiry(TimeSpan? Duration, DateTimeOffset? At)
{
    private const string Never = "none";
    private const int MaxFractionDigits = 7; // 100 ns

    private static readonly string[] Formats = ["yyyy-MM-dd'T'HH:mm:ssK", "yyyy-MM-dd'T'HH:mm:ss.FFFFFFFK"];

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

        DateTimeOffset? at = null;
        bool isValid =
            TimeToLive.TryParse(ttl, out TimeSpan? timeToLive, out problem)
            && TryParseTime(expiresAt, out at, out problem);
        expiry = new Expiry(timeToLive, at);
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

    /// <summary>Parses a time in the format of RFC 3339. <paramref name="time"/> is null if the text is null.</summary>
    public static bool TryParseTime(string? text, out DateTimeOffset? time, [NotNullWhen(false)] out string? problem)
    {
        time = null;
        problem = null;
        if (text is null)
        {
            return true;
        }

        bool isValid = DateTimeOffset.TryParseExact(
            TrimFraction(text),
            Formats,
            CultureInfo.InvariantCulture,
            DateTimeStyles.None,
            out DateTimeOffset at
        );
        time = at;

        // A time without an offset would be taken as local time.
        if (!isValid || !HasOffset(text))
        {
            problem =
                "expiresAt must be a time as in RFC 3339, like 2030-01-31T12:00:00.000Z "
                + "(in a query, escape + as %2B)";
            return false;
        }

        return true;
    }

    // Returns true if the text ends with "Z", or with an offset like "+01:00".
    private static bool HasOffset(string text)
    {
        if (text.EndsWith('Z'))
        {
            return true;
        }

        bool hasSign = text.Length > 6 && text[^6] is '+' or '-';
        return hasSign && text[^3] == ':';
    }

    // Cuts the fraction of a second to the 7 digits that .NET accepts. RFC 3339 allows any number of digits, and many
    // programs write nanoseconds.
    private static string TrimFraction(string text)
    {
        int fractionStart = text.IndexOf('.', StringComparison.Ordinal) + 1;
        int digits = text.AsSpan(fractionStart).IndexOfAnyExceptInRange('0', '9');
        bool hasFraction = fractionStart > 0;
        if (!hasFraction || digits <= MaxFractionDigits)
        {
            return text;
        }

        return text.Remove(fractionStart + MaxFractionDigits, digits - MaxFractionDigits);
    }
}
