using System.Diagnostics.CodeAnalysis;
using System.Globalization;
using Diststore.Core.Model.Entries;

namespace Diststore.Server.Http.Requests;

/// <summary>Parses the parameter or field <c>ttl</c>: seconds, with or without decimals.</summary>
internal static class TimeToLive
{
    /// <summary>Parses a time to live. The result is null if the text is null.</summary>
    public static bool TryParse(string? text, out TimeSpan? timeToLive, [NotNullWhen(false)] out string? problem)
    {
        timeToLive = null;
        problem = null;
        if (text is null)
        {
            return true;
        }

        // The parser ignores trailing NULs.
        decimal seconds = 0;
        return (
            !text.Contains('\0', StringComparison.Ordinal)
            && decimal.TryParse(text, NumberStyles.AllowDecimalPoint, CultureInfo.InvariantCulture, out seconds)
        )
            ? TryCreate(seconds, out timeToLive, out problem)
            : TryCreate(0, out timeToLive, out problem);
    }

    /// <summary>Converts a number of seconds. Refuses one that is not positive or too large.</summary>
    public static bool TryCreate(decimal seconds, out TimeSpan? timeToLive, [NotNullWhen(false)] out string? problem)
    {
        timeToLive =
            seconds >= 0 && seconds <= (decimal)Write.MaxTimeToLive.TotalSeconds
                ? TimeSpan.FromTicks((long)(seconds * TimeSpan.TicksPerSecond))
                : null;
        problem =
            timeToLive > TimeSpan.Zero
                ? null
                : $"ttl must be a number of seconds above 0 and up to {Write.MaxTimeToLive.TotalSeconds:F0}";
        return problem is null;
    }
}
