using System.Net;
using System.Net.Sockets;
using System.Runtime.Versioning;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Security;

/// <summary>A node and a gateway that serve TLS only.</summary>
[UnsupportedOSPlatform("windows")]
public sealed class HttpsTests
{
    [Fact, Trait("Category", "nightly")]
    public async Task Programs_and_scripts_work_without_clear_text()
    {
        using var directory = new TempDirectory();
        string Pem(string name) => Path.Combine(directory.Path, $"{name}.pem");
        int[] ports = Ports.Free(6, [IPAddress.Loopback]);
        (int node, int gateway, int silo, int silosGateway, int[] clear) = (
            ports[0],
            ports[1],
            ports[2],
            ports[3],
            ports[4..]
        );
        DateTimeOffset now = DateTimeOffset.UtcNow;
        using var authority = TrialAuthority.Create("a CA for tests", now.AddDays(-1), now.AddYears(1));
        await File.WriteAllTextAsync(Pem("ca"), authority.Own.Certificate);
        foreach (string name in (string[])["a", "web"])
        {
            IssuedCertificate issued = authority.Issue(name, ["127.0.0.1"], now, now.AddDays(10));
            await File.WriteAllTextAsync(Pem(name), issued.Certificate);
            await File.WriteAllTextAsync(Pem($"{name}-key"), issued.Key);
            File.SetUnixFileMode(Pem($"{name}-key"), UnixFileMode.UserRead);
        }

        using ChildProcess first = ChildProcess.Start(
            directory.Path,
            "node",
            [
                .. Programs.Silo,
                .. Https("a", node, clear[0]),
                $"--Diststore:Silo:Port={silo}",
                $"--Diststore:Silo:GatewayPort={silosGateway}",
                "--Diststore:Multicast:Enabled=false",
            ]
        );
        using ChildProcess second = ChildProcess.Start(
            directory.Path,
            "gateway",
            [
                .. Programs.Gateway,
                .. Https("web", gateway, clear[1]),
                $"--Diststore:Cluster:Join=127.0.0.1:{silosGateway}",
            ]
        );
        foreach (
            (int port, string name, ChildProcess process) in new[] { (node, "a", first), (gateway, "web", second) }
        )
        {
            string[] healthy =
            [
                "env",
                "Diststore__Security__PlainClients=Nowhere",
                $"Diststore__Https__Port={port}",
                "bash",
                Path.Combine(Programs.Root(), "docker", "healthy.sh"),
            ];
            await Eventually.TrueAsync(
                () => RunProgramAsync($"healthy-{name}", healthy),
                Eventually.Timeout,
                () => process.Tail()
            );
        }

        Assert.Equal("", await RunAsync("put", "greeting", "hello", "--url", $"https://127.0.0.1:{node}"));
        Assert.Equal("", await RunAsync("get", "greeting", "--url", $"https://127.0.0.1:{gateway}"));
        string checkedByGateway = (await RunAsync("check", "--masters", "1", "--url", $"https://127.0.0.1:{gateway}"))!;
        Assert.Contains(
            "WARNING: a: the certificate of Https:CertificateFile expires on",
            checkedByGateway,
            StringComparison.Ordinal
        );
        Assert.Contains(
            "gateway web: the certificate of Https:CertificateFile expires on",
            checkedByGateway,
            StringComparison.Ordinal
        );
        foreach (int port in clear)
        {
            using var client = new TcpClient();
            await Assert.ThrowsAsync<SocketException>(() => client.ConnectAsync(IPAddress.Loopback, port));
        }

        string[] Https(string name, int port, int clearPort) =>
            [
                $"--Diststore:Node:Name={name}",
                "--Diststore:Security:PlainClients=Nowhere",
                $"--Diststore:Http:Port={clearPort}",
                $"--Diststore:Https:Port={port}",
                $"--Diststore:Https:CertificateFile={Pem(name)}",
                $"--Diststore:Https:KeyFile={Pem($"{name}-key")}",
            ];

        // Returns an empty text for success, or else the output.
        Task<string?> RunAsync(params string[] arguments) =>
            RunToEndAsync(
                $"cli-{Guid.NewGuid():N}",
                ["env", $"DISTSTORE_CA_FILE={Pem("ca")}", .. Programs.Cli, .. arguments]
            );

        async Task<string?> RunProgramAsync(string name, string[] command) =>
            await RunToEndAsync(name, command) is { Length: > 0 } problem ? problem : null;

        async Task<string?> RunToEndAsync(string name, string[] command)
        {
            using ChildProcess process = ChildProcess.Start(directory.Path, name, command);
            int code = await process.WaitForExitAsync(Eventually.Timeout);
            return code == 0 ? "" : $"exit code {code}: {process.Output}";
        }
    }
}
