using System.Text.RegularExpressions;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Runbooks;

/// <summary>
/// Runs every command of docs/runbooks as written, as root on machines with the addresses of the documentation. A
/// <i>part</i> is a section of the second level, named by its anchor. Each part continues with the cluster that the
/// part before it left. <c>Runbooks/run.sh</c> has the machines.
/// </summary>
[Trait("Part", "runbooks")]
public sealed partial class RunbookTests
{
    // This page of docs/guides runs on the same machines, as one part.
    private const string Guide = "move-from-redis";

    // These parts begin with empty machines.
    private const string SingleNode = "a-single-node";
    private const string Unattended = "with-cloud-init-or-ansible";

    // This part begins with a cluster of its own, which has no TLS.
    private const string TlsByHand = "turn-on-tls";

    private static readonly string[] Growth = [SingleNode, "grow"];

    // In the order of the run. The last parts leave fewer nodes.
    private static readonly string[] Lifetime =
    [
        "first-cluster",
        Guide,
        "connect-programs",
        "replace-a-dead-machine",
        "rotate-secrets",
        "back-up-and-restore",
        "acknowledged-writes-were-lost",
        "upgrade",
        "change-an-address",
        "remove-a-node",
        "most-voters-are-lost",
        "both-masters-are-lost",
    ];

    // Options that confirm what an operator types.
    private static readonly (string Command, string Confirmed)[] Questions =
    [
        ("diststore restore ", "diststore restore --yes "),
        ("diststore force-election ", "diststore force-election --accept-data-loss "),
        ("diststore voters new", "diststore voters new --yes"),
    ];

    private static readonly string Folder = Path.Combine(Programs.Root(), "docs/runbooks");

    [Fact]
    public void Every_part_with_commands_is_run()
    {
        string[] parts = [.. Lifetime, .. Growth, Unattended, TlsByHand];
        IEnumerable<string> written = Block.All().Select(static block => block.Part).Distinct();
        Assert.Equal(parts.Order(StringComparer.Ordinal), written.Order(StringComparer.Ordinal));
    }

    [Fact, Trait("Category", "nightly")]
    public Task Every_command_works_as_written() => RunAsync(Lifetime);

    [Fact, Trait("Category", "nightly")]
    public Task A_single_node_with_data_grows_while_a_client_counts() => RunAsync(Growth);

    [Fact, Trait("Category", "nightly")]
    public Task Restarts_and_backups_work_while_TLS_is_turned_on_by_hand() => RunAsync([TlsByHand]);

    [Fact, Trait("Category", "nightly")]
    public Task The_traffic_between_the_machines_shows_no_key_name_value_or_token()
    {
        Assert.SkipWhen(Programs.Find("tcpdump") is null, "tcpdump is not installed");
        Assert.SkipWhen(Programs.Find("socat") is null, "socat is not installed");
        return RunAsync(["first-cluster"], "captured");
    }

    [Theory, Trait("Category", "nightly")]
    [InlineData("at-once")]
    [InlineData("reversed")]
    public Task Machines_join_from_printed_files_in_any_order(string order) => RunAsync([Unattended], order);

    // Runs parts on empty machines.
    private static async Task RunAsync(string[] parts, string order = "as-written")
    {
        Needs.NothingMissing(NetworkNamespace.Missing);
        Assert.SkipWhen(Programs.Find("dpkg-deb") is null, "the runbooks are for Debian");
        Assert.SkipWhen(Programs.Find("redis-server") is null, "redis-server is not installed");
        Assert.SkipWhen(Programs.Find("haproxy") is null, "haproxy is not installed");
        using var directory = new TempDirectory();
        string steps = Directory.CreateDirectory(Path.Combine(directory.Path, "steps")).FullName;
        var shown = new List<(string Step, Block Block)>();
        foreach (
            (Block block, string machine) in parts
                .SelectMany(Block.Of)
                .SelectMany(static block => block.Machines.Select(machine => (block, machine)))
        )
        {
            string step = Path.Combine(steps, $"{shown.Count:000}.{block.Part}.{machine}");
            await File.WriteAllTextAsync(
                step,
                Questions.Aggregate(block.Commands, static (text, question) =>
                    text.Replace(question.Command, question.Confirmed, StringComparison.Ordinal)
                )
            );
            shown.Add((step, block));
        }

        string script = Path.Combine(Programs.Root(), "tests/EndToEnd/Runbooks/run.sh");
        using ChildProcess run = ChildProcess.Start(
            directory.Path,
            "runbooks",
            [
                "unshare",
                "--mount",
                "--pid",
                "--fork",
                "--kill-child",
                "--mount-proc",
                "bash",
                script,
                Programs.Configuration,
                steps,
                order,
            ]
        );
        Assert.True(await run.WaitForExitAsync(TimeSpan.FromMinutes(35)) == 0, run.Tail(150));

        var wrong = shown
            .Select(static step => (step.Block, Output: File.ReadAllText($"{step.Step}.out")))
            .Where(static step => !step.Block.Shows(step.Output))
            .Select(static step =>
                $"{step.Block.Place} shows\n{step.Block.Output}\nbut the commands print\n{step.Output}"
            );
        Assert.True(!wrong.Any(), string.Join('\n', wrong));
    }

    /// <summary>A block of commands, and the output that the page shows below it.</summary>
    /// <param name="Part">The anchor of the section, or the name of the guide.</param>
    /// <param name="Place">The file and the line.</param>
    /// <param name="Machines">The machines that the first line names.</param>
    /// <param name="Commands">The commands.</param>
    /// <param name="Output">The last lines of the output, or an empty string.</param>
    private sealed partial record Block(string Part, string Place, string[] Machines, string Commands, string Output)
    {
        public static IEnumerable<Block> All() =>
            Directory
                .EnumerateFiles(Folder, "*.md")
                .Select(static file => Path.GetFileNameWithoutExtension(file))
                .Append(Guide)
                .SelectMany(OfPage);

        public static Block[] Of(string part) => [.. All().Where(block => block.Part == part)];

        /// <summary>
        /// Returns whether the output ends as shown, except for numbers, the width of columns, and <c>...</c>.
        /// </summary>
        public bool Shows(string output)
        {
            IEnumerable<string> words = Output
                .Split((char[]?)null, StringSplitOptions.RemoveEmptyEntries)
                .Select(static word =>
                    Digits().Replace(Regex.Escape(word).Replace(@"\.\.\.", ".*?", StringComparison.Ordinal), @"\d+")
                );

            // A slow command shows its progress, and erases that line with a carriage return.
            return Regex.IsMatch(output, $@"(^|[\r\n])\s*{string.Join(@"\s+", words)}\s*$");
        }

        private static Block[] OfPage(string page)
        {
            string file = page == Guide ? $"docs/guides/{page}.md" : $"docs/runbooks/{page}.md";
            string text = File.ReadAllText(Path.Combine(Programs.Root(), file));
            var blocks = Fences()
                .Matches(text)
                .Select(match =>
                {
                    string indent = match.Groups["indent"].Value;
                    string place = $"{file}:{text.AsSpan(0, match.Index).Count('\n') + 1}";
                    string commands = match
                        .Groups["commands"]
                        .Value.Replace($"\n{indent}", "\n", StringComparison.Ordinal)[indent.Length..];
                    Match machines = FirstLine().Match(commands);
                    Assert.True(machines.Success, $"{place} does not begin with '# on' and the names of machines");
                    string heading = Headings().Matches(text[..match.Index]).LastOrDefault()?.Groups[1].Value ?? "";
                    string anchor = heading.Replace(' ', '-').ToLowerInvariant();
                    return new Block(
                        page == Guide ? Guide : anchor,
                        place,
                        Between().Split(machines.Groups[1].Value),
                        commands,
                        match.Groups["output"].Value
                    );
                })
                .ToArray();

            // Otherwise a block with a misspelled language would never run.
            Assert.Equal(text.Split("```").Length - 1, blocks.Sum(static block => block.Output.Length > 0 ? 4 : 2));
            return blocks;
        }

        [GeneratedRegex(
            @"^(?<indent> *)```sh\n(?<commands>.*?)^ *```\n(\s*```text\n(?<output>.*?)^ *```\n)?",
            RegexOptions.Multiline | RegexOptions.Singleline
        )]
        private static partial Regex Fences();

        [GeneratedRegex("^## (.*)$", RegexOptions.Multiline)]
        private static partial Regex Headings();

        [GeneratedRegex("^# on (.*)\n")]
        private static partial Regex FirstLine();

        [GeneratedRegex(", | and ")]
        private static partial Regex Between();

        [GeneratedRegex(@"\d+")]
        private static partial Regex Digits();
    }
}
