using System.ComponentModel;
using System.Globalization;

namespace Diststore.Server.Settings.Values;

#pragma warning disable CA1036 // Only RangeAttribute compares sizes.

/// <summary>A size in a setting, such as <c>4096</c> or <c>64 MiB</c>.</summary>
/// <param name="Bytes">The size in bytes.</param>
[TypeConverter(typeof(Converter))]
public readonly record struct ByteSize(long Bytes) : IComparable
{
    // Largest first. The last unit is the byte, which has no suffix.
    private static readonly (string Name, int Shift)[] Units = [("GiB", 30), ("MiB", 20), ("KiB", 10), ("", 0)];

    /// <summary>Creates a size from a number of mebibytes.</summary>
    public static ByteSize FromMiB(long count) => new(count << 20);

    /// <inheritdoc/>
    public int CompareTo(object? obj) => Bytes.CompareTo(((ByteSize)obj!).Bytes);

    /// <summary>Returns the size in the largest unit that divides it.</summary>
    public override string ToString()
    {
        long bytes = Bytes;
        if (bytes == 0)
        {
            return "0";
        }

        (string name, int shift) = Units.First(unit => bytes % (1L << unit.Shift) == 0);
        return $"{bytes >> shift} {name}".TrimEnd();
    }

    /// <exception cref="ConfigurationException">The text is invalid. The message does not quote it.</exception>
    internal static ByteSize Parse(string text)
    {
        text = text.Trim();
        (string name, int shift) = Units.First(unit => text.EndsWith(unit.Name, StringComparison.OrdinalIgnoreCase));
        string digits = text[..^name.Length].Trim();
        long maxCount = long.MaxValue >> shift;
        if (!long.TryParse(digits, NumberStyles.None, provider: null, out long count) || count > maxCount)
        {
            throw new ConfigurationException("It takes a size in bytes, KiB, MiB or GiB.");
        }

        return new ByteSize(count << shift);
    }

    private sealed class Converter() : TextConverter(static text => Parse(text));
}
