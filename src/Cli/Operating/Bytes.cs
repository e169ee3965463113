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
        for (; amount >= 999.5 && unit + 1 < Units.Length; unit++)
        {
            amount /= 1_000;
        }

        string format =
            unit == 0 || amount >= 99.95 ? "F0"
            : amount >= 9.995 ? "F1"
            : "F2";
        return $"{amount.ToString(format, CultureInfo.InvariantCulture)} {Units[unit]}";
    }
}
