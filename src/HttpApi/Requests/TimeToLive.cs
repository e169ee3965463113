using System.Diagnostics.CodeAnalysis;
using System.Globalization;
using Diststore.Core.Model.Writes;

namespace Diststore.HttpApi.Requests;

/// <summary>Parses the parameter or field <c>ttl</c>: seconds, with or without decimals.</summary>
internal static class TimeToLive
{
    private static readonly string InvalidMessage =
        $"ttl must be a number of seconds above 0 and up to {Write.MaxTimeToLive.TotalSeconds:F0}";

    /// <summary>Parses a time to live. <paramref name="timeToLive"/> is null if the text is null.</summary>
    public static bool TryParse(string? text, out TimeSpan? timeToLive, [NotNullWhen(false)] out string? problem)
    {
        timeToLive = null;
        problem = null;
        if (text is null)
        {
            return true;
        }

        // decimal.TryParse would ignore trailing NULs.
        bool hasNul = text.Contains('\0');
        if (
            hasNul
            || !decimal.TryParse(
                text,
                NumberStyles.AllowDecimalPoint,
                CultureInfo.InvariantCulture,
                out decimal seconds
            )
        )
        {
            problem = InvalidMessage;
            return false;
        }

        return TryCreate(seconds, out timeToLive, out problem);
    }

    /// <summary>Converts a number of seconds. Refuses zero, negative numbers, and numbers above the maximum.</summary>
    public static bool TryCreate(decimal seconds, out TimeSpan? timeToLive, [NotNullWhen(false)] out string? problem)
    {
        timeToLive = null;
        if (seconds >= 0 && seconds <= (decimal)Write.MaxTimeToLive.TotalSeconds)
        {
            timeToLive = TimeSpan.FromTicks((long)(seconds * TimeSpan.TicksPerSecond));
        }

        // timeToLive is still null if the number is out of range, and then the comparison is false. The comparison uses
        // timeToLive and not seconds, because a tiny positive number of seconds is rounded down to zero ticks.
        problem = timeToLive > TimeSpan.Zero ? null : InvalidMessage;
        return problem is null;
    }
}
