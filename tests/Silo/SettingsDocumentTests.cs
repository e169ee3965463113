using System.Collections.Concurrent;
using System.ComponentModel.DataAnnotations;
using System.Reflection;
using System.Text;
using System.Text.RegularExpressions;
using System.Xml.Linq;
using Diststore.Gateway.Settings;
using Diststore.Server.Hosting;
using Diststore.Server.Settings.Cluster;
using Diststore.Silo.Settings;
using Diststore.Tests.Common;

namespace Diststore.Silo.Tests;

/// <summary>
/// Makes the table of docs/reference/settings.md and the example file from the options and their XML comments.
/// </summary>
[Collection("environment")] // shared by the process
public sealed class SettingsDocumentTests
{
    // If set, the tests write the files instead of comparing them.
    private const string Record = "DISTSTORE_RECORD_SETTINGS";

    private static readonly Setting[] Node = SettingsOf(new SiloSettings());
    private static readonly Setting[] Gateway = SettingsOf(new GatewaySettings());
    private static readonly string Example = Path.Combine(
        Programs.Root(),
        "docs",
        "reference",
        "settings.example.json"
    );

    [Fact]
    public void The_documentation_lists_every_setting()
    {
        Assert.Empty(Gateway.ExceptBy(Node.Select(static one => one.Name), static one => one.Name));
        var table = new StringBuilder();
        foreach (Setting setting in Node)
        {
            string gateway = Array.Find(Gateway, one => one.Name == setting.Name)?.Default ?? "–";
            gateway = gateway == setting.Default ? "same" : gateway;
            string takes = setting.Takes.Replace("|", "\\|", StringComparison.Ordinal);
            table.Append($"| `{setting.Name}` | {setting.Default} | {gateway} | {takes} | {setting.Purpose} |\n");
        }

        string file = Path.Combine(Programs.Root(), "docs", "reference", "settings.md");
        Compare(file, Regex.Replace(File.ReadAllText(file), @"(?m)(^\| `.*\n)+", _ => table.ToString()));
    }

    [Fact]
    public void The_example_file_lists_every_setting()
    {
        var text = new StringBuilder(
            "// All settings of a node, for --config. Remove the slashes before one to set it.\n"
                + "// Once a cluster is founded, change its cluster-wide settings with 'diststore config set'.\n"
        );
        text.Append("{\n  \"Diststore\": {\n");
        foreach (IGrouping<string, Setting> section in Node.GroupBy(static setting => setting.Section))
        {
            text.Append($"    \"{section.Key}\": {{\n");
            text.AppendJoin(
                '\n',
                section.Select(static setting =>
                    $"""
                              // {setting.Purpose}
                              // Takes {setting.Takes}. Default: {setting.Default}.
                              // "{setting.Property.Name}": "{setting.Value}",

                        """
                )
            );
            text.Append("    },\n");
        }

        Compare(Example, $"{text}  }},\n}}\n");
    }

    [Fact]
    public void The_defaults_of_the_example_file_are_valid()
    {
        using var folder = new TempDirectory();
        string text = Regex.Replace(File.ReadAllText(Example), "// (\"\\w+\": \".+\",)", "$1");
        File.WriteAllText(folder["settings.json"], text);
        Assert.Equal(Node, SettingsOf(Startup.Read(["--config", folder["settings.json"]]).Nodes[0]));
    }

    /// <summary>Other tests start processes with these values.</summary>
    [Fact]
    public void The_table_of_bounds_has_every_range()
    {
        Assert.Equal(SettingBounds.Gateway.Order(), RangesOf(Gateway).Order());
        Assert.Subset(SettingBounds.Silo.ToHashSet(), RangesOf(Node).Except(RangesOf(Gateway)).ToHashSet());

        static IEnumerable<(string, string, string)> RangesOf(Setting[] settings) =>
            settings
                .Where(static one => one.Range is not null)
                .Select(static one => (one.Name, $"{one.Range!.Minimum}", $"{one.Range.Maximum}"));
    }

    private static void Compare(string file, string expected)
    {
        if (Environment.GetEnvironmentVariable(Record) is { Length: > 0 })
        {
            File.WriteAllText(file, expected);
        }

        Assert.True(File.ReadAllText(file) == expected, $"{file} is outdated. Run this test with {Record}=1.");
    }

    private static Setting[] SettingsOf(CommonSettings settings) =>
        [
            .. from section in settings.Sections
            from property in section.Value.GetType().GetProperties()
            select new Setting(section.Key, property, $"{property.GetValue(section.Value)}"),
        ];

    private sealed record Setting(string Section, PropertyInfo Property, string Text)
    {
        private static readonly ConcurrentDictionary<string, XDocument> Comments = new(); // by the name of their file

        public string Name => $"{Section}:{Property.Name}";

        public RangeAttribute? Range => Property.GetCustomAttribute<RangeAttribute>();

        public string Purpose => (IsClusterWide ? "Cluster-wide. " : "") + Comment("summary");

        public string Takes => Comment("value") ?? (IsFlag ? "true or false" : $"{Range!.Minimum} to {Range.Maximum}");

        public string Default => Comment("default") ?? (Value.Length > 0 ? Value : "none");

        /// <summary>The default as a file has it. Empty if it depends on the machine or on other settings.</summary>
        public string Value =>
            Text switch
            {
                _ when Comment("default") is not null => "",
                _ when IsFlag => Text.ToLowerInvariant(),
                _ => Text,
            };

        private bool IsClusterWide => ClusterSettings.Default.Values.ContainsKey(Name);

        private bool IsFlag => Property.PropertyType == typeof(bool);

        private string? Comment(string tag)
        {
            Type type = Property.DeclaringType!;
            XElement member = Comments
                .GetOrAdd(Path.ChangeExtension(type.Assembly.Location, "xml"), XDocument.Load)
                .Descendants("member")
                .Single(one => one.Attribute("name")!.Value == $"P:{type.FullName}.{Property.Name}");
            return member.Element(tag) is { } element ? Regex.Replace(element.Value.Trim(), @"\s+", " ") : null;
        }
    }
}
