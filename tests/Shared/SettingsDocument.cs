using Diststore.Settings;
using Xunit;

namespace Diststore.Testing;

/// <summary>Compares the tables of docs/settings.md with the settings that the programs take.</summary>
internal static class SettingsDocument
{
    // If set, the test writes the table before it compares.
    private const string Record = "DISTSTORE_RECORD_SETTINGS";

    /// <summary>Checks the first table below a heading.</summary>
    public static void Check<T>(string heading, IEnumerable<Setting<T>> settings)
        where T : new()
    {
        string file = Find();
        List<string> lines = [.. File.ReadAllLines(file)];
        int start = lines.FindIndex(lines.IndexOf($"## {heading}"), IsRow);
        int count = lines.Skip(start).TakeWhile(IsRow).Count();
        string[] table =
        [
            "| setting | default | value | |",
            "| --- | --- | --- | --- |",
            .. settings.Select(Row),
        ];
        if (!string.IsNullOrEmpty(Environment.GetEnvironmentVariable(Record)))
        {
            File.WriteAllLines(file, [.. lines[..start], .. table, .. lines[(start + count)..]]);
            return;
        }

        Assert.True(table.SequenceEqual(lines[start..(start + count)]), $"{file} is outdated. Run this test with {Record}=1 and commit the file.");
    }

    private static bool IsRow(string line) => line.StartsWith('|');

    private static string Row<T>(Setting<T> setting)
        where T : new() =>
        $"| `{setting.Name}` | {setting.Default} | {setting.Declared.Takes.Replace("|", "\\|", StringComparison.Ordinal)} | {setting.Declared.Text} |";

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
