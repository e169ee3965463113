using System.ComponentModel;
using System.Globalization;

namespace Diststore.Server.Settings.Values;

#pragma warning disable CA1036 // Only RangeAttribute compares durations.

/// <summary>
/// A time in a setting. The text needs a colon, because <see cref="TimeSpan"/> reads <c>5</c> as 5 days.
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
        protected override object Parse(string text)
        {
            if (!text.Contains(':') || !TimeSpan.TryParse(text, CultureInfo.InvariantCulture, out TimeSpan time))
            {
                throw new ConfigurationException("It takes a time as hh:mm:ss or d.hh:mm:ss.");
            }

            return new Duration(time);
        }
    }
}
