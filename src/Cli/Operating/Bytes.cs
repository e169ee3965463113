using System.Globalization;

namespace Diststore.Cli.Operating;

/// <summary>Formats amounts of data.</summary>
internal static class Bytes
{
    private static readonly string[] Units = ["bytes", "kB", "MB", "GB", "TB"];

    /// <summary>
    /// Returns a text such as "1.23 MB", with at most three digits. The units are powers of 1000.
    /// </summary>
    public static string Text(long bytes)
    {
        int unit = 0;
        double amount = bytes;

        // An amount of 999.5 or more would round up to 1000, which has four digits.
        while (amount >= 999.5 && unit + 1 < Units.Length)
        {
            amount /= 1_000;
            unit++;
        }

        // The thresholds allow for rounding: 99.95 is shown as "100", and 9.995 as "10.0".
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
