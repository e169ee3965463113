using System.ComponentModel;
using System.Globalization;

namespace Diststore.Server.Settings.Values;

#pragma warning disable CA1036 // Only RangeAttribute compares durations.

/// <summary>
/// A time in a setting or an option. The text must have a documented form, because <see cref="TimeSpan"/> reads
/// <c>5</c> as 5 days, <c>05:00</c> as 5 hours, and <c>24:00:00</c> as 24 days.
/// </summary>
/// <param name="Value">The time.</param>
[TypeConverter(typeof(Converter))]
public readonly record struct Duration(TimeSpan Value) : IComparable
{
    private const double MaxSeconds = 3_153_600_000; // 100 years

    private static readonly string[] Formats = [@"h\:m\:s", @"h\:m\:s\.FFFFFFF", @"d\.h\:m\:s", @"d\.h\:m\:s\.FFFFFFF"];

    /// <summary>Parses a number with s, m, h or d, or <c>[d.]hh:mm:ss</c>. Returns null for any other text.</summary>
    public static TimeSpan? TryParse(string text)
    {
        text = text.Trim();
        int unitSeconds = text switch
        {
            [.., 's'] => 1,
            [.., 'm'] => 60,
            [.., 'h'] => 3_600,
            [.., 'd'] => 86_400,
            _ => 0,
        };
        if (unitSeconds == 0)
        {
            return TimeSpan.TryParseExact(text, Formats, CultureInfo.InvariantCulture, out TimeSpan time) ? time : null;
        }

        bool isNumber = double.TryParse(
            text[..^1],
            NumberStyles.AllowDecimalPoint,
            CultureInfo.InvariantCulture,
            out double count
        );
        double seconds = count * unitSeconds;
        return isNumber && seconds is >= 0 and < MaxSeconds ? TimeSpan.FromSeconds(seconds) : null;
    }

    /// <inheritdoc/>
    public int CompareTo(object? obj) => Value.CompareTo(((Duration)obj!).Value);

    /// <inheritdoc/>
    public override string ToString() => Value.ToString();

    /// <exception cref="ConfigurationException">The text is invalid. The message does not quote it.</exception>
    internal static Duration Parse(string text) =>
        new(
            TryParse(text)
                ?? throw new ConfigurationException(
                    "It takes a number with s, m, h or d, or a time as hh:mm:ss, or from 24 hours on as d.hh:mm:ss."
                )
        );

    private sealed class Converter() : TextConverter(static text => Parse(text));
}
