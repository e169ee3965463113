using System.Runtime.Versioning;
using Diststore.Core.Model.Configuration;
using Diststore.Server.Settings;
using Diststore.Server.Settings.Cluster;
using Diststore.Tests.Common;
using Microsoft.Extensions.Configuration;

namespace Diststore.Server.Tests.Access;

/// <summary>The file of <c>Security:TokensFile</c>.</summary>
public sealed class TokensFileTests : IDisposable
{
    private readonly TempDirectory _folder = new();
    private readonly List<string> _warnings = [];

    private string FilePath => _folder["tokens"];

    public void Dispose() => _folder.Dispose();

    [Theory]
    [InlineData("600", false)]
    [InlineData("640", false)]
    [InlineData("644", true)]
    [InlineData("660", true)]
    [UnsupportedOSPlatform("windows")]
    public void A_file_that_others_can_access_causes_a_warning(string mode, bool isWarned)
    {
        Needs.Unix("file modes");
        File.WriteAllText(FilePath, TestConfiguration.Line("ann", "read", "one"));
        File.SetUnixFileMode(FilePath, (UnixFileMode)Convert.ToInt32(mode, 8));
        Read(FilePath);
        Assert.Equal(isWarned, _warnings.Count > 0);
    }

    [Theory]
    [InlineData("", "which is empty")]
    [InlineData("# ann read", "has no token")]
    [InlineData("{one}\nann read", "Line 2 is")]
    [InlineData("ann root {hash}", "Line 1 is")]
    [InlineData("ann READ {hash}", "Line 1 is")]
    [InlineData("ann read {hash}00", "Line 1 is")]
    [InlineData("ann read {hash} a b", "Line 1 is")]
    [InlineData("ann read {hash} a%2", "Line 1 is")]
    [InlineData("ann read {hash} %00", "Line 1 is")]
    [InlineData("ann read {hash} %ff", "Line 1 is")]
    [InlineData("ann read {hash} \u00fc", "Line 1 is")]
    [InlineData("ann admin {hash} a", "Line 1 is")]
    [InlineData("ann metrics {hash} a", "Line 1 is")]
    [InlineData("ann read sesame==", "Line 1 is")]
    [InlineData("sesame==", "Line 1 is")]
    [InlineData("ann read sesame", "Line 1 is")]
    [InlineData("\u00e4nn read {hash}", "Line 1 is")]
    [InlineData("nnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnn read {hash}", "Line 1 is")]
    [InlineData(
        "ann read e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855",
        "Line 1 is invalid. This is the SHA-256 of an empty token"
    )]
    [InlineData("{one}\n\nbob admin {hash}", "Line 3 is invalid. It repeats a token")]
    public void Errors_name_the_line_but_not_its_content(string text, string words)
    {
        string one = TestConfiguration.Line("ann", "read", "one");
        string hash = one.Split(' ')[2];
        File.WriteAllText(
            FilePath,
            text.Replace("{one}", one, StringComparison.Ordinal).Replace("{hash}", hash, StringComparison.Ordinal)
        );
        string problem = ProblemOf(FilePath);
        Assert.Contains(words, problem, StringComparison.Ordinal);
        Assert.DoesNotContain("sesame", problem, StringComparison.Ordinal);
    }

    [Fact]
    public void Line_endings_blanks_and_case_do_not_matter()
    {
        string hash = TestConfiguration.Line("", "", "one").Trim();
        File.WriteAllText(FilePath, $"\uFEFF# a comment\r\n\r\n\tann \t write  {hash.ToUpperInvariant()} \r\n");
        Assert.Equal(hash, Assert.Single(Read(FilePath).Tokens).Hash);
    }

    [Theory]
    [InlineData("/nowhere/tokens", "that does not exist")]
    [InlineData("/", "which is a folder")]
    [InlineData("/dev/zero", "which is longer than")]
    [InlineData("a\0b", "that does not exist")]
    public void Unreadable_files_are_reported(string path, string words)
    {
        Needs.Unix("these paths");
        Assert.Contains(words, ProblemOf(path), StringComparison.Ordinal);
    }

    private ConfigurationChange Read(string path) =>
        LocalConfiguration.Read(new ConfigurationBuilder().Build(), new() { TokensFile = path }, _warnings);

    private string ProblemOf(string path) => Assert.Throws<ConfigurationException>(() => Read(path)).Message;
}
