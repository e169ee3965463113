using System.Diagnostics.CodeAnalysis;
using System.Globalization;

namespace Diststore.Server.Http.Requests;

/// <summary>The expiry that a request sets. A value without time to live and expiry time never expires.</summary>
/// <param name="Duration">The time to live, from the write on.</param>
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

    /// <summary>Like <see cref="TryParse"/>, but requires one parameter. <c>ttl=none</c> removes the expiry.</summary>
    public static bool TryParseChange(
        string? ttl,
        string? expiresAt,
        out Expiry expiry,
        [NotNullWhen(false)] out string? problem
    )
    {
        expiry = default;
        problem =
            ttl is null == expiresAt is null
                ? $"the request needs one of ttl=SECONDS, ttl={Never} and expiresAt=TIME"
                : null;
        return problem is null && TryParse(ttl == Never ? null : ttl, expiresAt, out expiry, out problem);
    }

    /// <summary>Parses a time in the format of RFC 3339. The result is null if the text is null.</summary>
    public static bool TryParseTime(string? text, out DateTimeOffset? time, [NotNullWhen(false)] out string? problem)
    {
        time = null;
        problem = null;
        if (text is null)
        {
            return true;
        }

        // Without an offset, the time would be taken as local time.
        bool hasOffset = text.EndsWith('Z') || (text.Length > 6 && text[^6] is '+' or '-' && text[^3] == ':');
        bool isValid = DateTimeOffset.TryParseExact(
            TrimFraction(text),
            Formats,
            CultureInfo.InvariantCulture,
            DateTimeStyles.None,
            out DateTimeOffset at
        );
        time = at;
        problem =
            hasOffset && isValid
                ? null
                : "expiresAt must be a time as in RFC 3339, like 2030-01-31T12:00:00.000Z (in a query, escape + as %2B)";
        return problem is null;
    }

    // RFC 3339 allows any number of digits, and many programs write nanoseconds. .NET accepts 7.
    private static string TrimFraction(string text)
    {
        int start = text.IndexOf('.', StringComparison.Ordinal) + 1;
        int digits = text.AsSpan(start).IndexOfAnyExceptInRange('0', '9');
        return start > 0 && digits > MaxFractionDigits
            ? text.Remove(start + MaxFractionDigits, digits - MaxFractionDigits)
            : text;
    }
}
