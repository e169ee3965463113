using Diststore.Cli.Setup;
using Diststore.Tests.Common;

namespace Diststore.Client.Tests.Cli;

/// <summary>A join file does not expire, so an operator may use one that an earlier release has printed.</summary>
public sealed class FrozenJoinFileTests
{
    private const string Key = "NotASecretClusterKeyNotASecretClusterKey000";
    private const string Token = "NotASecretAdminTokenNotASecretAdminToken000";

    private static readonly string[] Addresses = ["192.0.2.1", "192.0.2.2", "192.0.2.3"];

    [Fact]
    public void The_frozen_file_of_each_role_is_read_whole()
    {
        string path = FrozenFiles.PathOf("join-files.jsonl");
        if (FrozenFiles.IsRecording)
        {
            File.WriteAllLines(path, Enum.GetValues<MachineRole>().Select(static role => Sample(role).ToLine()));
        }

        JoinFile[] files = [.. File.ReadLines(path).Select(JoinFile.Parse)];
        Assert.Equal(Enum.GetValues<MachineRole>(), files.Select(static file => file.Role));
        foreach (JoinFile file in files)
        {
            Assert.Equal(Sample(file.Role).ToLine(), file.ToLine());
        }
    }

    private static JoinFile Sample(MachineRole role)
    {
        string tokens = TokenList.Empty.Add(name: "admin", role: "admin", Token, prefix: null).Text;
        string? adminToken = role == MachineRole.Node ? Token : null;
        return new JoinFile(role, Addresses, Key, tokens, adminToken, RedisPort: 6390, RedisLocalCachePort: 6391);
    }
}
