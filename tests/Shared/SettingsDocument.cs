using Diststore.Settings;
using Xunit;

namespace Diststore.Testing;

/// <summary>
/// Compares the table of docs/settings.md with the settings that the programs take. No test project sees the settings
/// of both programs, so the gateway's tests check one column, and the node's tests check the others.
/// </summary>
internal static class SettingsDocument
{
    // If set, the test writes the table instead of comparing it.
    private const string Record = "DISTSTORE_RECORD_SETTINGS";
    private const string Heading = "| setting | default | on a gateway | value | purpose |";
    private const string Missing = "–";
    private const int NameColumn = 0;
    private const int DefaultColumn = 1;
    private const int GatewayColumn = 2;

    /// <summary>Checks that each setting of a node has its row, and that there are no other rows.</summary>
    public static void CheckNode<T>(IReadOnlyList<Setting<T>> settings)
        where T : new() =>
        Check(rows => settings.Select(setting =>
        {
            string name = $"`{setting.Name}`";
            string gateway = Array.Find(rows, row => row[NameColumn] == name)?[GatewayColumn] ?? Missing;
            return new[] { name, setting.Default, gateway, ValueOf(setting.Declared), setting.Declared.Text };
        }));

    /// <summary>Checks the column with the defaults of a gateway.</summary>
    public static void CheckGateway<T>(IReadOnlyList<Setting<T>> settings)
        where T : new() =>
        Check(rows =>
        {
            Dictionary<string, string> defaults = settings.ToDictionary(static setting => $"`{setting.Name}`", static setting => setting.Default);
            Assert.Empty(defaults.Keys.Except(rows.Select(static row => row[NameColumn])));
            foreach (string[] row in rows)
            {
                string value = defaults.GetValueOrDefault(row[NameColumn], Missing);
                row[GatewayColumn] = value == row[DefaultColumn] ? "same" : value;
            }

            return rows;
        });

    private static void Check(Func<string[][], IEnumerable<string[]>> update)
    {
        string file = Find();
        string[] lines = File.ReadAllLines(file);
        Assert.Contains(Heading, lines);
        int start = Array.IndexOf(lines, Heading) + 2;
        string[] listed = [.. lines.Skip(start).TakeWhile(static line => line.StartsWith('|'))];
        string[][] rows = [.. listed.Select(static line => line[2..^2].Split(" | "))];
        string[] table = [.. update(rows).Select(static row => $"| {string.Join(" | ", row)} |")];
        if (!string.IsNullOrEmpty(Environment.GetEnvironmentVariable(Record)))
        {
            File.WriteAllLines(file, [.. lines[..start], .. table, .. lines[(start + listed.Length)..]]);
            return;
        }

        Assert.True(table.SequenceEqual(listed), $"{file} is outdated. Run this test with {Record}=1 and commit the file.");
    }

    // The page explains the formats of sizes and times once.
    private static string ValueOf(SettingDeclarationAttribute declared) => declared.FileOf is not null
        ? $"a file that holds only {declared.FileOf}"
        : declared.Takes
            .Replace("a size in bytes, KiB, MiB or GiB, from ", "", StringComparison.Ordinal)
            .Replace(" in bytes, KiB, MiB or GiB", "", StringComparison.Ordinal)
            .Replace("a time as hh:mm:ss or d.hh:mm:ss, from ", "", StringComparison.Ordinal)
            .Replace("a port from 1 to 65535", "a port", StringComparison.Ordinal)
            .Replace("|", "\\|", StringComparison.Ordinal);

    private static string Find()
    {
        for (string? folder = AppContext.BaseDirectory; folder is not null; folder = Path.GetDirectoryName(folder))
        {
            if (Path.Combine(folder, "docs", "settings.md") is var file && File.Exists(file))
            {
                return file;
            }
        }

        throw new InvalidOperationException("docs/settings.md is in no folder above the tests");
    }
}
