using System.Security.Cryptography;
using System.Text;
using System.Text.RegularExpressions;
using Diststore.Cli;
using Diststore.Cli.Invocation;
using Diststore.Core.Model.Entries;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;

namespace Diststore.Client.Tests.Cli;

/// <summary>The examples in the documentation and in the help.</summary>
public sealed partial class DocumentationTests
{
    // These programs may not be installed.
    private const string Before = "set -o pipefail; jq() { cat; }; rclone() { cat >/dev/null; }";

    // The examples assume these entries.
    private static readonly (string Key, string Value)[] Entries =
    [
        ("greeting", "hello"),
        ("images/logo.png", "png"),
        ("sessions/ann", "1"),
        ("old/1", "1"),
        ("old/2", "2"),
    ];

    [Fact]
    public async Task Every_example_can_be_parsed()
    {
        Needs.Unix("bash");
        using Terminal terminal = Nowhere();
        DocumentedLine[] lines = [.. DocumentedLine.OfFiles(), .. DocumentedLine.OfHelp(terminal)];
        IReadOnlyList<(int Line, string[] Arguments)> commands = await ShellWords.OfAsync(
            lines.Select(static line => line.Text)
        );
        var wrong = lines
            .Where((_, i) => commands.All(command => command.Line != i))
            .Select(static line => $"{line}: runs no diststore")
            .ToList();
        foreach ((int line, string[] arguments) in commands)
        {
            if (CommandLine.FindError(CommandLine.Parse(arguments, terminal), arguments) is { } error)
            {
                wrong.Add($"{lines[line]}: {error}");
            }
        }

        Assert.True(wrong.Count == 0, string.Join('\n', wrong));
        foreach (string file in (string[])["README.md", "docs/reference/cli.md", "docs/reference/operations.md"])
        {
            Assert.Contains(lines, line => line.Place.StartsWith($"{file}:", StringComparison.Ordinal));
        }
    }

    [Fact, Trait("Category", "nightly")]
    public async Task Every_example_works()
    {
        using var temporary = new TempDirectory();
        string folder = temporary.Path;
        using var daemon = new FakeDaemon();
        using Terminal terminal = Nowhere();
        var wrong = new List<string>();
        foreach (string inside in (string[])["backups", ".config/fish/completions"])
        {
            Directory.CreateDirectory(Path.Combine(folder, inside));
        }

        await File.WriteAllTextAsync(Path.Combine(folder, "logo.png"), "png");
        DocumentedLine[] lines = [.. DocumentedLine.OfFiles(), .. DocumentedLine.OfHelp(terminal)];
        foreach (DocumentedLine line in lines.DistinctBy(static line => (line.Text, line.Shown)))
        {
            // They never end or need Redis, and have their own tests.
            string[] skipped = ["cluster --watch", "--follow", "redis://", "--match", " -- ./"];
            if (Array.Exists(skipped, part => Has(line.Text, part)))
            {
                continue;
            }

            // They set up this machine, or need a real cluster. The runbooks' test runs them.
            if (SetupCommand().IsMatch(line.Text))
            {
                continue;
            }

            CliRun run = await RunAsync(line, folder, daemon);
            int expected = Has(line.Text, "--nodes 5") ? 1 : 0; // there are three nodes
            if (run.Code != expected || (Has(line.Text, "diststore get") && !Has(run.Output, line.Shown)))
            {
                wrong.Add($"{line}: {run.Code}\n{run.Output}{run.Error}");
            }
        }

        Assert.True(wrong.Count == 0, string.Join('\n', wrong));
    }

    // Uses a new cluster for each example, because some delete all data.
    private static async Task<CliRun> RunAsync(DocumentedLine line, string folder, FakeDaemon daemon)
    {
        await using TestServer server = await TestServer.StartAsync();
        server.Store.Status = FakeCluster.Healthy;
        server.Configuration.Change("Masters:MinInSync=2"); // a backup into a folder exports the configuration
        for (int i = 0; i < Entries.Length; i++)
        {
            server.Store.Change(
                new Entry(Entries[i].Key, Encoding.UTF8.GetBytes(Entries[i].Value), null, new LogPosition(1, i + 1))
            );
        }

        server.Store.BackupParts = new([
            [1],
            SHA256.HashData([1]),
        ]);
        string text = Addresses()
            .Replace(line.Text, $"http://127.0.0.1:{server.Port}")
            .Replace("/var/backups/diststore", $"{folder}/backups", StringComparison.Ordinal)
            .Replace("/etc/", $"{folder}/etc/", StringComparison.Ordinal);
        text = text switch
        {
            // Confirms prompts and ends watches.
            _ when Has(text, "diststore restore") => BeforeComment().Replace(text, "$1 --yes"),
            _ when Has(text, "diststore force-election") => $"{text} --accept-data-loss",
            _ when Has(text, "diststore voters new") => $"{text} --yes",
            _ when Has(text, "diststore watch") && !Has(text, "--since") => text.Replace(
                "diststore watch",
                "diststore watch --since 0 --once",
                StringComparison.Ordinal
            ),
            _ => text,
        };
        foreach (string backup in (string[])["monday.backup", "FILE"])
        {
            string file = Path.Combine(folder, backup);
            File.Delete(file);
            if (!Has(text, "diststore backup") || Has(text, "--verify"))
            {
                File.Copy(FrozenFiles.PathOf("primary.backup"), file);
            }
        }

        return await Shell.RunAsync(
            server,
            $"{Before}\n{text}",
            folder,
            [("HOME", folder), ("DISTSTORED", daemon.Program)]
        );
    }

    private static bool Has(string text, string part) => text.Contains(part, StringComparison.Ordinal);

    private static Terminal Nowhere() => new(Stream.Null, Stream.Null, TextWriter.Null, TextWriter.Null);

    [GeneratedRegex("diststore (init|join|token|config|apply|history|rollback|lock)")]
    private static partial Regex SetupCommand();

    // Matches every host and port. Otherwise an example would call a machine in the tester's network.
    [GeneratedRegex(@"https?://[\w.:-]+")]
    private static partial Regex Addresses();

    [GeneratedRegex(@"^([^#]*[^ #])")]
    private static partial Regex BeforeComment();
}
