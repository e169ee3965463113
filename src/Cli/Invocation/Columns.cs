namespace Diststore.Cli.Invocation;

/// <summary>Formats a table for people.</summary>
internal static class Columns
{
    /// <summary>Returns a line for each row. The first row has the titles.</summary>
    public static string[] Align(string[][] rows)
    {
        int[] widths = [.. rows[0].Select((_, column) => rows.Max(row => row[column].Length))];
        return Array.ConvertAll(rows, row =>
            string.Join("  ", row.Select((cell, column) => cell.PadRight(widths[column]))).TrimEnd()
        );
    }
}
