using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Hosting;

/// <summary>How <c>init</c> finds this machine's address.</summary>
public sealed class OwnAddressTests
{
    [Fact]
    public async Task A_machine_that_may_bind_any_address_owns_only_those_of_its_interfaces()
    {
        Needs.NothingMissing(NetworkNamespace.Missing);
        using NetworkNamespace network = NetworkNamespace.Create();
        using var directory = new TempDirectory();
        const string Script =
            "echo 1 >/proc/sys/net/ipv4/ip_nonlocal_bind; ip address add 10.9.0.1/24 dev lo; ip address add 10.9.0.2/24 dev lo; exec \"$@\"";

        (_, string output) = await ChildProcess.RunAsync(
            directory.Path,
            network.Wrap([
                "sh",
                "-c",
                Script,
                "sh",
                .. Programs.Cli,
                "init",
                "10.9.0.1",
                "10.9.0.2",
                "10.8.0.3",
                "--directory",
                "a",
            ])
        );

        Assert.Contains("10.9.0.1 and 10.9.0.2 are all addresses of this machine", output);
    }
}
