using System.Globalization;

namespace Diststore.HttpApi.Responses;

/// <summary>Formats times for JSON: RFC 3339, UTC, milliseconds.</summary>
internal static class Rfc3339
{
    public static string Format(DateTimeOffset time) =>
        time.UtcDateTime.ToString("yyyy-MM-dd'T'HH:mm:ss.fffK", CultureInfo.InvariantCulture);
}
