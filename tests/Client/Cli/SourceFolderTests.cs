using System.Text;
using Diststore.Cli.Configuring;
using Diststore.Tests.Common;

namespace Diststore.Client.Tests.Cli;

/// <summary>The folders that <c>apply</c> reads, and what it prints before it writes.</summary>
public sealed class SourceFolderTests : ConfiguringFixture
{
    [Theory]
    [InlineData("../../secret", null)]
    [InlineData("../.git/config", null)]
    [InlineData("../.env", null)]
    [InlineData("../out/../secret", null)] // out is a link, so its parent is outside
    [InlineData("../..", null)]
    [InlineData("link", null)]
    [InlineData("missing", null)]
    [InlineData("../common", "shared")]
    [InlineData("..data/file", "mounted")]
    public async Task A_link_may_not_leave_the_checkout(string target, string? value)
    {
        Needs.Unix("symbolic links");
        Array.ForEach(["secret", "outside/file", "checkout/.git/config", "checkout/.env"], name =>
            Save(name, "password")
        );
        Save("checkout/secret", "a decoy");
        Save("checkout/common", "shared");
        Save("checkout/shop/..data/file", "mounted");
        File.CreateSymbolicLink(Folder["checkout/out"], "../outside");
        File.CreateSymbolicLink(Folder["checkout/shop/link"], target);

        CliRun run = await RunAsync(
            value is null ? 2 : 0,
            "apply",
            Folder["checkout/shop"],
            "--prefix",
            Prefix,
            "--diff"
        );

        Assert.DoesNotContain("password", run.Output + run.Error);
        Assert.Equal(value is null ? [] : [$"link text/plain {value}"], await EntriesAsync());
    }

    [Fact]
    public async Task Neither_a_linked_folder_nor_a_typo_prints_a_secret()
    {
        Needs.Unix("symbolic links");
        Array.ForEach(["outside/file", "checkout/.git/config"], name => Save(name, "password"));
        File.CreateSymbolicLink(Folder["checkout/shop"], "../outside");
        Save("typo/a.json", "{\n \"debug\": flase,\n \"key\": \"password\"\n}");

        CliRun link = await RunAsync(2, "apply", Folder["checkout/shop"], "--prefix", Prefix, "--diff");
        CliRun typo = await RunAsync(2, "apply", Folder["typo"], "--prefix", Prefix);

        Assert.Contains("outside of", link.Error);
        Assert.Contains("see line 2", typo.Error);
        Assert.DoesNotContain("password", link.Output + typo.Error);
    }

    [Theory]
    [InlineData("a\nb\n", "a\nb", "@@ -1,2 +1,2 @@\n a\n-b\n+b\n\\ No newline at end of file")]
    [InlineData("on", "off", "@@ -1,1 +1,1 @@\n-on\n+off")]
    public void A_missing_line_feed_is_marked_only_if_it_is_a_change(string before, string after, string hunk) =>
        Assert.Equal(
            $"--- k\n+++ k\n{hunk}",
            ValueDiff.Of(
                "k",
                new("k", Encoding.UTF8.GetBytes(before), null, null),
                new("k", Encoding.UTF8.GetBytes(after), null, null)
            )
        );

    [Fact]
    public async Task Pruning_spares_empty_folders_and_names_that_are_skipped()
    {
        string[] kept = [".htaccess", "deep/er/a", "module/a", "module/b/c", "sub/.lock"];
        await Task.WhenAll(kept.Append("sub/old").Append("gone/a").Select(key => Client.PutAsync(Prefix + key, "1")));
        Directory.CreateDirectory(Folder["module"]);
        Save("deep/er/.gitkeep", "");
        Save("sub/z", "1");

        CliRun run = await ApplyAsync(0, "--prune");

        Assert.Equal([.. kept, "sub/z"], (await EntriesAsync()).Select(static entry => entry.Split(' ')[0]));
        Assert.Contains($"are skipped: {Folder["deep/er/.gitkeep"]}", run.Error.Replace(@"\\", @"\"));
        Assert.Contains($"submodule is: {Prefix}deep/er/a, {Prefix}module/a,", run.Error);
    }

    [Theory]
    [InlineData("--yes")]
    [InlineData("--dry-run")]
    public async Task A_file_that_the_server_would_refuse_is_refused_before_any_write(string option)
    {
        Save("a", "1");
        Save("b", new string('b', 4_500_000));
        Save("c", "1");

        CliRun run = await ApplyAsync(2, option);

        Assert.Contains($"{Prefix}b has 4500000 bytes", run.Error);
        Assert.Empty(await EntriesAsync());
    }

    [Fact]
    public async Task Changes_that_cannot_be_undone_are_named()
    {
        await Client.PutAsync(Prefix + "long", new string('l', (1 << 20) + 1));
        Save("long", "1");
        Save("short", "1");

        Assert.EndsWith($"above 1 MiB: {Prefix}long\n", (await ApplyAsync(1, "--dry-run")).Error);
        Assert.EndsWith(
            "cover them: app/long, app/short\n",
            (await RunAsync(0, "apply", Folder.Path, "--prefix", "app/")).Error
        );
    }

    [Fact]
    public async Task Values_are_printed_only_on_request_and_with_each_changed_line()
    {
        string[] lines = [.. Enumerable.Range(1, 40).Select(static i => $"line {i}\n")];
        Save("file", string.Concat(lines));
        await ApplyAsync(0);
        lines[2] = "three\r\n";
        lines[37] = "\e[2Jpassword\n";
        Save("file", string.Concat(lines));

        string[][] commands =
        [
            ["apply", Folder.Path, "--prefix", Prefix],
            ["history", Prefix + "file"],
            ["rollback", Prefix + "file", "--dry-run"],
        ];
        string hunks = (await ApplyAsync(1, "--dry-run", "--diff")).Output;
        foreach (string[] command in commands)
        {
            CliRun run = await RunAsync(command[0] == "rollback" ? 1 : 0, command);
            Assert.DoesNotMatch("password|line", run.Output + run.Error);
        }

        Assert.Equal(
            $"--- {Prefix}file\n+++ {Prefix}file\n@@ -1,6 +1,6 @@\n line 1\n line 2\n-line 3\n+three\\r\n line 4\n line 5\n line 6\n"
                + "@@ -35,6 +35,6 @@\n line 35\n line 36\n line 37\n-line 38\n+\\x1B[2Jpassword\n line 39\n line 40\n",
            hunks
        );
        Assert.Contains(hunks, (await RunAsync(0, [.. commands[1], "--diff"])).Output);
        CliRun atTerminal = await new Surroundings { IsOutputTerminal = true }.RunAsync([
            .. commands[2],
            "--url",
            $"{Node.Address}",
        ]);
        Assert.Contains("-three\\r\n+line 3\n", atTerminal.Output);
    }
}
