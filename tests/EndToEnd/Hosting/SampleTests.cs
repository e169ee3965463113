using System.Text.RegularExpressions;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Hosting;

/// <summary>
/// Runs the commands of <c>samples/README.md</c> and compares their output with the one that it shows.
/// </summary>
[Trait("Category", "nightly")]
public sealed partial class SampleTests
{
    private static readonly string Readme = File.ReadAllText(Path.Combine(Programs.Root(), "samples", "README.md"));

    // Longer than the script's own limits, because a killed script would leave its nodes running.
    private static readonly TimeSpan JobsDeadline = TimeSpan.FromMinutes(15);

    [Fact]
    public async Task The_feature_flags_print_what_the_readme_shows()
    {
        Assert.SkipUnless(Programs.Find("curl") is not null, "curl is not installed");
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 1 });
        await cluster[1].Http.PostUntilDoneAsync("first", "1", cluster.Tails);
        using var directory = new TempDirectory();
        (string[] commands, string output) = Section("FeatureFlags");

        using ChildProcess flags = Start(directory, cluster[1].Http.Url, commands[0]);
        await UntilPrintedAsync(flags, output.Split('\n')[0]);
        using ChildProcess curl = Start(directory, cluster[1].Http.Url, commands[1]);
        Assert.True(await curl.WaitForExitAsync(Eventually.Timeout) == 0, curl.Output);

        await UntilPrintedAsync(flags, output);
        Assert.Equal(output, flags.Output.TrimEnd());
    }

    [Fact]
    public async Task The_jobs_print_what_the_readme_shows()
    {
        Assert.SkipWhen(
            Programs.Find("curl") is null || Programs.Find("sidekiq") is null,
            "curl or sidekiq is not installed"
        );
        using var directory = new TempDirectory();
        (string[] commands, string output) = Section("Jobs");

        (int exitCode, string printed) = await ChildProcess.RunAsync(
            directory.Path,
            ["env", $"DISTSTORE_NODE={Programs.Silo[^1]}", Path.Combine(Programs.Root(), commands[0])],
            JobsDeadline
        );

        Assert.True(exitCode == 0, printed);
        Assert.Equal(VaryingNumber().Replace(output, "N"), VaryingNumber().Replace(printed.TrimEnd(), "N"));
    }

    /// <summary>Starts a command of the page, with the built program and the node under test.</summary>
    private static ChildProcess Start(TempDirectory directory, string node, string command)
    {
        string built = $"dotnet {Programs.Built("samples/FeatureFlags", "FeatureFlags")}";
        string adapted = command
            .Replace("dotnet run --project samples/FeatureFlags -c Release", built, StringComparison.Ordinal)
            .Replace("curl ", "curl --silent --show-error --fail ", StringComparison.Ordinal)
            .Replace("http://127.0.0.1:8181", node, StringComparison.Ordinal);
        string[] arguments = ["env", $"DISTSTORE_URL={node}", "/bin/sh", "-c", $"exec {adapted}"];
        return ChildProcess.Start(directory.Path, Guid.NewGuid().ToString("N"), arguments);
    }

    /// <summary>
    /// Returns the commands of a section, which are its first block, and the output, which is the second one.
    /// </summary>
    private static (string[] Commands, string Output) Section(string sample)
    {
        int start = Readme.IndexOf($"\n## {sample}\n", StringComparison.Ordinal);
        Assert.True(start >= 0, $"samples/README.md has no section {sample}");
        string[] blocks = [.. Block().Matches(Readme, start).Take(2).Select(static block => block.Groups[1].Value)];
        return (blocks[0].Split('\n'), blocks[1]);
    }

    private static Task UntilPrintedAsync(ChildProcess program, string text) =>
        Eventually.TrueAsync(
            () =>
            {
                Assert.False(program.HasExited, $"the sample has exited; output:\n{program.Output}");
                return Task.FromResult(
                    program.Output.Contains(text, StringComparison.Ordinal) ? null : $"\"{text}\" was not printed"
                );
            },
            Eventually.Timeout,
            () => program.Output
        );

    [GeneratedRegex(@"^```\n(.*?)\n```$", RegexOptions.Singleline | RegexOptions.Multiline)]
    private static partial Regex Block();

    [GeneratedRegex(@"(?<=after |and )\d+")]
    private static partial Regex VaryingNumber();
}
