using Diststore.Cli.Invocation;
using Diststore.Cli.Setup;
using Diststore.Tests.Common;

namespace Diststore.Client.Tests.Cli;

/// <summary>A join file does not expire, so an operator may use one that an earlier release has printed.</summary>
public sealed class FrozenJoinFileTests
{
    private const string Key = "NotASecretClusterKeyNotASecretClusterKey000";
    private const string Token = "NotASecretAdminTokenNotASecretAdminToken000";

    private static readonly string[] Addresses = ["192.0.2.1", "192.0.2.2", "192.0.2.3"];

    [Theory]
    [MemberData(nameof(FrozenFiles.Releases), MemberType = typeof(FrozenFiles))]
    public void The_frozen_file_of_each_role_is_read_whole(string release)
    {
        string path = FrozenFiles.PathOf("join-files.jsonl", release);
        if (FrozenFiles.IsRecording && release == FrozenFiles.Release)
        {
            File.WriteAllLines(path, Enum.GetValues<MachineRole>().Select(static role => Sample(role).ToLine()));
        }

        string[] lines = File.ReadAllLines(path);
        Assert.Equal(Enum.GetValues<MachineRole>().Length, lines.Length);
        foreach ((string line, MachineRole role) in lines.Zip(Enum.GetValues<MachineRole>()))
        {
            Assert.Equal(Sample(role).ToLine(), JoinFile.Parse(line).ToLine());
        }
    }

    [Fact]
    public void A_file_of_the_first_candidate_is_refused_with_advice()
    {
        foreach (string line in File.ReadLines(FrozenFiles.PathOf("join-files.jsonl", FrozenFiles.FirstCandidate)))
        {
            string refusal = Assert.Throws<UsageException>(() => JoinFile.Parse(line)).Message;
            Assert.Contains("get a new file with 'diststore join-file'", refusal, StringComparison.Ordinal);
        }
    }

    private static JoinFile Sample(MachineRole role)
    {
        string? adminToken = role == MachineRole.Node ? Token : null;
        return new JoinFile(role, Addresses, Key, adminToken, RedisPort: 6390, RedisLocalCachePort: 6391);
    }
}
