using System.Globalization;

namespace Diststore.Cli.Operating;

/// <summary>Formats amounts of data.</summary>
internal static class Bytes
{
    private static readonly string[] Units = ["bytes", "kB", "MB", "GB", "TB"];

    /// <summary>Returns three digits and a decimal unit.</summary>
    public static string Text(long bytes)
    {
        int unit = 0;
        double amount = bytes;

        // The thresholds are the amounts that round up to 1000, 100 and 10.
        while (amount >= 999.5 && unit + 1 < Units.Length)
        {
            amount /= 1_000;
            unit++;
        }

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
