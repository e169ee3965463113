using System.ComponentModel;
using System.Globalization;

namespace Diststore.Server.Settings.Values;

#pragma warning disable CA1036 // Only RangeAttribute compares sizes.

/// <summary>A size in a setting, such as <c>4096</c> or <c>64 MiB</c>.</summary>
/// <param name="Bytes">The size in bytes.</param>
[TypeConverter(typeof(Converter))]
public readonly record struct ByteSize(long Bytes) : IComparable
{
    private static readonly (string Name, int Shift)[] Units = [("GiB", 30), ("MiB", 20), ("KiB", 10), ("", 0)];

    /// <summary>Returns a size of so many mebibytes.</summary>
    public static ByteSize FromMiB(long count) => new(count << 20);

    /// <inheritdoc/>
    public int CompareTo(object? obj) => Bytes.CompareTo(((ByteSize)obj!).Bytes);

    /// <summary>Returns the size in the largest unit that divides it.</summary>
    public override string ToString()
    {
        long bytes = Bytes;
        (string name, int shift) = Units.First(unit => bytes % (1L << unit.Shift) == 0);
        return bytes == 0 ? "0" : $"{bytes >> shift} {name}".TrimEnd();
    }

    private sealed class Converter : TextConverter
    {
        protected override object Parse(string text)
        {
            (string name, int shift) = Units.First(unit =>
                text.EndsWith(unit.Name, StringComparison.OrdinalIgnoreCase)
            );
            string digits = text[..^name.Length].Trim();
            if (!long.TryParse(digits, NumberStyles.None, null, out long count) || count > long.MaxValue >> shift)
            {
                throw new ConfigurationException("It takes a size in bytes, KiB, MiB or GiB.");
            }

            return new ByteSize(count << shift);
        }
    }
}
