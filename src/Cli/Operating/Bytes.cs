using System.Globalization;

namespace Diststore.Cli.Operating;

/// <summary>Formats amounts of data.</summary>
internal static class Bytes
{
    private static readonly string[] Units = ["bytes", "kB", "MB", "GB", "TB"];

    /// <summary>
    /// Returns the amount with at most three digits and a unit that is a power of 1000, such as "1.23 MB".
    /// </summary>
    public static string Text(long bytes)
    {
        int unit = 0;
        double amount = bytes;

        // From 999.5, an amount would round up to 1000, which has four digits.
        while (amount >= 999.5 && unit + 1 < Units.Length)
        {
            amount /= 1_000;
            unit++;
        }

        // From 99.95 and 9.995, an amount rounds up to 100 and 10, and so needs one decimal place less.
        string format = amount switch
        {
            _ when unit == 0 => "F0",
            >= 99.95 => "F0",
            >= 9.995 => "F1",
            _ => "F2",
        };
        return $"{amount.ToString(format, CultureInfo.InvariantCulture)} {Units[unit]}";
    }
}
