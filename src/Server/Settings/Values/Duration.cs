using System.ComponentModel;
using System.Globalization;

namespace Diststore.Server.Settings.Values;

#pragma warning disable CA1036 // Only RangeAttribute compares durations.

/// <summary>
/// A time in a setting. The text must have one of the documented forms, because <see cref="TimeSpan"/> reads <c>5</c>
/// as 5 days, <c>05:00</c> as 5 hours, and <c>24:00:00</c> as 24 days.
/// </summary>
/// <param name="Value">The time.</param>
[TypeConverter(typeof(Converter))]
public readonly record struct Duration(TimeSpan Value) : IComparable
{
    /// <inheritdoc/>
    public int CompareTo(object? obj) => Value.CompareTo(((Duration)obj!).Value);

    /// <inheritdoc/>
    public override string ToString() => Value.ToString();

    private sealed class Converter : TextConverter
    {
        private static readonly string[] Formats =
        [
            @"h\:m\:s",
            @"h\:m\:s\.FFFFFFF",
            @"d\.h\:m\:s",
            @"d\.h\:m\:s\.FFFFFFF",
        ];

        protected override object Parse(string text)
        {
            if (!TimeSpan.TryParseExact(text.Trim(), Formats, CultureInfo.InvariantCulture, out TimeSpan time))
            {
                throw new ConfigurationException("It takes a time as hh:mm:ss, or from 24 hours on as d.hh:mm:ss.");
            }

            return new Duration(time);
        }
    }
}
