using System.Globalization;
using System.Text.RegularExpressions;

namespace Diststore.Server.Formats;

/// <summary>Times in the format of RFC 3339, for the API and the command line.</summary>
public static partial class Rfc3339
{
    /// <summary>The error for an expiry time that <see cref="Parse"/> refuses.</summary>
    public const string InvalidExpiry = "expiresAt must be a time as in RFC 3339, like 2030-01-31T12:00:00.000Z";

    /// <summary>Returns a time in UTC, with milliseconds.</summary>
    public static string Format(DateTimeOffset time) =>
        time.UtcDateTime.ToString("yyyy-MM-dd'T'HH:mm:ss.fffK", CultureInfo.InvariantCulture);

    /// <summary>Returns null for any other format. Without an offset, .NET would take a time as local.</summary>
    public static DateTimeOffset? Parse(string text)
    {
        // Many programs write nanoseconds. The digits beyond the seven of .NET are cut off, and not rounded.
        Match match = Pattern().Match(text);
        return
            match.Success
            && DateTimeOffset.TryParse(match.Result("${time}${offset}"), CultureInfo.InvariantCulture, out var time)
            ? time
            : null;
    }

    [GeneratedRegex(
        @"^(?<time>\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d{1,7})?)((?<=\.\d{7})\d+)?(?<offset>Z|[+-]\d\d:\d\d)\z",
        RegexOptions.ExplicitCapture
    )]
    private static partial Regex Pattern();
}
