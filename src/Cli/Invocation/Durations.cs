using System.Globalization;

namespace Diststore.Cli.Invocation;

/// <summary>Parses durations: seconds, or a number with s, m, h or d.</summary>
internal static class Durations
{
    /// <exception cref="UsageException">The text is not a valid duration.</exception>
    public static TimeSpan Parse(string text)
    {
        (string number, double unit) = text switch
        {
            [.. var start, 's'] => (start, 1),
            [.. var start, 'm'] => (start, 60),
            [.. var start, 'h'] => (start, 3_600),
            [.. var start, 'd'] => (start, 86_400),
            _ => (text, 1d),
        };
        return
            double.TryParse(number, NumberStyles.AllowDecimalPoint, CultureInfo.InvariantCulture, out double count)
            && count * unit is > 0 and < 3_153_600_000
            ? TimeSpan.FromSeconds(count * unit)
            : throw new UsageException(
                $"'{text}' is not a valid time; use seconds, or a number with s, m, h or d, such as 90 or 1.5h"
            );
    }
}
