using System.Text;
using System.Text.RegularExpressions;
using Diststore.Settings;
using Diststore.Silo;
using Microsoft.Extensions.Configuration;

namespace Diststore.Cluster.Tests;

/// <summary>The settings file that the package installs.</summary>
public sealed partial class ExampleFileTests
{
    [Fact]
    public void It_contains_every_setting_with_its_description()
    {
        string text = Text();
        Assert.All(SettingsReader.Table.All, setting =>
        {
            Assert.Contains(setting.Declared.Text, text, StringComparison.Ordinal);
            Assert.Contains($"\"{setting.Name.Split(':', 2)[1]}\": ", text, StringComparison.Ordinal);
        });
    }

    [Fact]
    public void It_sets_only_the_given_values()
    {
        IConfiguration configuration = Parse(Text("--Diststore:Data:Path=/var/lib/x"));
        Assert.Equal(["Diststore:Data:Path"], Given(configuration));
        Assert.Equal("/var/lib/x", Assert.Single(SettingsReader.Read(configuration, null)).DataPath);
    }

    [Fact]
    public void Each_commented_default_is_valid()
    {
        string all = CommentedOut().Replace(Text(), "$1");
        IConfiguration configuration = Parse(all);
        Assert.InRange(Given(configuration).Count(), 25, SettingsReader.Table.All.Count);
        SiloSettings node = Assert.Single(SettingsReader.Read(configuration, null));
        Assert.Equal(new SiloSettings { AllowedHosts = node.AllowedHosts, Tokens = node.Tokens, DataPath = node.DataPath }, node);
    }

    [Fact]
    public void An_unknown_argument_is_refused() =>
        Assert.Contains("Unknown argument", Assert.Throws<ConfigurationException>(() => Text("--Distore:Data:Path=x")).Message, StringComparison.Ordinal);

    [Fact]
    public void An_unknown_argument_is_refused_with_the_short_forms() =>
        Assert.Contains(
            "Use --name, --address, --join, --data, --http-port, --key-file, ",
            Assert.Throws<ConfigurationException>(() => SettingsReader.Read(["--nmae", "x"])).Message,
            StringComparison.Ordinal);

    [Fact]
    public void A_node_prints_its_name_and_URL() =>
        Assert.Equal(
            "a http://127.1.2.3:81",
            Print("--where", "--Diststore:Node:Name=a", "--Diststore:Node:Address=127.1.2.3", "--Diststore:Http:Port=81"));

    private static string Text(params string[] given) => Print([ExampleFile.Argument, .. given])!;

    private static string? Print(params string[] arguments) =>
        Printout.Of(arguments, SettingsReader.Table.All, static rest => SettingsReader.Read(rest).Nodes[0]);

    private static IEnumerable<string> Given(IConfiguration configuration) =>
        configuration.AsEnumerable().Where(static pair => pair.Value is { Length: > 0 }).Select(static pair => pair.Key);

    private static IConfiguration Parse(string text) =>
        new ConfigurationBuilder().AddJsonStream(new MemoryStream(Encoding.UTF8.GetBytes(text))).Build();

    [GeneratedRegex("""// ("[\w:]+": ".+",)$""", RegexOptions.Multiline)]
    private static partial Regex CommentedOut();
}
