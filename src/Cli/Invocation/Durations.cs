using System.Globalization;

namespace Diststore.Cli.Invocation;

/// <summary>Parses durations: seconds, or a number with s, m, h or d.</summary>
internal static class Durations
{
    private const double MaxSeconds = 3_153_600_000; // 100 years

    /// <exception cref="UsageException">The text is not a valid duration.</exception>
    public static TimeSpan Parse(string text)
    {
        int? unitSeconds = text.LastOrDefault() switch
        {
            's' => 1,
            'm' => 60,
            'h' => 3_600,
            'd' => 86_400,
            _ => null,
        };
        string number = unitSeconds is null ? text : text[..^1];
        if (double.TryParse(number, NumberStyles.AllowDecimalPoint, CultureInfo.InvariantCulture, out double count))
        {
            double seconds = count * (unitSeconds ?? 1);
            if (seconds is > 0 and < MaxSeconds)
            {
                return TimeSpan.FromSeconds(seconds);
            }
        }

        throw new UsageException(
            $"'{text}' is not a valid time; use seconds, or a number with s, m, h or d, such as 90 or 1.5h"
        );
    }
}
