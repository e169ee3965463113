using System.Security.Cryptography.X509Certificates;
using Diststore.Http.Tests;

namespace Diststore.Cli.Tests;

/// <summary>Certificates for trials, and commands over TLS.</summary>
public sealed class CertificatesCommandTests : IDisposable
{
    private readonly TempDirectory _temporary = new();

    private string Folder => _temporary["trial"];

    public void Dispose() => _temporary.Dispose();

    [Fact, Trait("Category", "long")]
    public async Task Servers_accept_the_certificates_and_commands_reach_them()
    {
        CliRun made = await RunAsync("certificates", Folder, "--https", "a=127.0.0.1", "--https", "ann");
        Assert.Equal((0, ""), (made.Code, made.Error));
        Assert.Equal([PathOf("a"), PathOf("ann"), PathOf("ca")], made.Output.Split('\n', StringSplitOptions.RemoveEmptyEntries));
        CertificateFiles files = CertificateFiles.Open(
            new("certificate", PathOf("a")), new("key", PathOf("a-key")), new("ca", PathOf("ca")));
        using X509Certificate2 own = X509CertificateLoader.LoadCertificateFromFile(PathOf("a"));
        Assert.Null(files.FindPeerProblem(own, null));

        string client = PathOf("client");
        await File.WriteAllTextAsync(client, await File.ReadAllTextAsync(PathOf("ann")) + await File.ReadAllTextAsync(PathOf("ann-key")));
        await using TestServer server = await TestServer.StartAsync(certificates: files);
        string[] url = ["--url", $"https://127.0.0.1:{server.Port}"];
        CliRun put = await RunAsync(["put", "greeting", "hello", "--ca-file", PathOf("ca"), "--cert-file", client, .. url]);
        Assert.Equal((0, ""), (put.Code, put.Error));
        Assert.Equal("hello", (await RunAsync(["get", "greeting", "--ca-file", PathOf("ca"), "--cert-file", client, .. url])).Output.Trim());

        CliRun untrusted = await RunAsync(["get", "greeting", "--timeout", "5s", .. url]);
        Assert.Equal(ExitCode.Unavailable, untrusted.Code);
        Assert.Contains("--ca-file names the CAs to trust", untrusted.Error, StringComparison.Ordinal);
        CliRun wrong = await RunAsync(["get", "greeting", "--ca-file", PathOf("ca-key"), .. url]);
        Assert.Equal(ExitCode.Usage, wrong.Code);
        Assert.Contains("which has no certificate in PEM format", wrong.Error, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Keys_are_private_and_no_file_is_replaced()
    {
        Assert.Equal(0, (await RunAsync("certificates", Folder, "--https", "web", "--days", "7")).Code);
        foreach (string key in (string[])["ca-key", "web-key"])
        {
            Assert.Equal(UnixFileMode.UserRead | UnixFileMode.UserWrite, File.GetUnixFileMode(PathOf(key)));
        }

        using X509Certificate2 first = X509CertificateLoader.LoadCertificateFromFile(PathOf("web"));
        Assert.InRange(first.NotAfter, DateTime.Now.AddDays(6), DateTime.Now.AddDays(8));
        string[] before = [.. Directory.GetFiles(Folder).Order().Select(File.ReadAllText)];
        CliRun again = await RunAsync("certificates", Folder, "--https", "b", "--https", "web");
        Assert.Equal(ExitCode.Usage, again.Code);
        Assert.Contains($"{PathOf("web")} exists; nothing was created", again.Error, StringComparison.Ordinal);
        Assert.Equal(before, Directory.GetFiles(Folder).Order().Select(File.ReadAllText));

        // Another certificate comes from the same CA.
        Assert.Equal(0, (await RunAsync("certificates", Folder, "--https", "b")).Code);
        using X509Certificate2 second = X509CertificateLoader.LoadCertificateFromFile(PathOf("b"));
        CertificateFiles files = CertificateFiles.Open(new("", PathOf("web")), new("", PathOf("web-key")), new("", PathOf("ca")));
        Assert.Null(files.FindPeerProblem(second, null));
    }

    [Theory]
    [InlineData]
    [InlineData("--https", "../a")]
    [InlineData("--https", "=10.0.0.1")]
    [InlineData("--https", "ca")]
    [InlineData("--https", "a", "--days", "0")]
    public async Task Invalid_requests_create_nothing(params string[] options)
    {
        Assert.Equal(ExitCode.Usage, (await RunAsync(["certificates", Folder, .. options])).Code);
        Assert.False(Directory.Exists(Folder));
    }

    [Fact]
    public async Task Check_reports_the_warnings_of_nodes_and_gateways()
    {
        const string Warning = "a: the certificate of Https:CertificateFile expires on 2027-01-02";
        await using TestServer server = await TestServer.StartAsync();
        server.Store.Status = static () => FakeCluster.Healthy() with { Warnings = [Warning] };
        CliRun check = await CliRun.OfAsync(server, "check");
        Assert.Equal(((int)HealthLevel.Warning, $"WARNING: {Warning}."), (check.Code, check.Output.Trim()));
    }

    private static Task<CliRun> RunAsync(params string[] arguments) => CliRun.OfAsync([], canAsk: false, arguments);

    private string PathOf(string name) => Path.Combine(Folder, $"{name}.pem");
}
