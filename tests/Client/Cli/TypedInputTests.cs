using System.Text;
using Diststore.Cli.Invocation;
using Diststore.Cli.Setup;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;

namespace Diststore.Client.Tests.Cli;

/// <summary>Command lines as people type them, and files as Windows saves them.</summary>
public sealed class TypedInputTests : IAsyncLifetime
{
    private readonly TempDirectory _folder = new();

    private TestServer _server = null!;

    public async Task InitializeAsync() => _server = await TestServer.StartAsync();

    public async Task DisposeAsync()
    {
        await _server.DisposeAsync();
        _folder.Dispose();
    }

    [Theory]
    [InlineData("""{ "Diststore": { "Https": { "CertificateFile": null } } }""", "http://127.0.0.1:8181")]
    [InlineData("""{ "Diststore": { "Node": { "Address": null }, "Later": { "A": 1 } } }""", "http://127.0.0.1:8181")]
    [InlineData(
        """{ "Diststore:Node:Address": "10.0.0.1", "Diststore:Security:Tokens": null }""",
        "http://127.0.0.1:8181"
    )]
    [InlineData(
        """{ "Diststore:Node:Address": "10.0.0.1", "Diststore:Security:Tokens:0": "a" }""",
        "http://10.0.0.1:8181"
    )]
    public void Commands_find_the_server_where_it_listens(string json, string url)
    {
        File.WriteAllText(_folder["diststore.json"], json, Encoding.Unicode);
        Assert.Equal(url, Assert.Single(new SettingsFolder(_folder.Path).ReadSettings()!.Urls));
    }

    [Theory]
    [InlineData("\"trial\"")]
    [InlineData("~/trial")]
    [InlineData("trial\r")]
    public async Task A_folder_with_the_remains_of_an_env_file_is_refused(string folder)
    {
        var around = new Surroundings { Environment = { ["DISTSTORE_DIRECTORY"] = folder } };
        CliRun run = await around.RunAsync(_server, "get", "k");
        Assert.Equal(ExitCode.Usage, run.Code);
        Assert.Contains("DISTSTORE_DIRECTORY", run.Error);
    }

    [Theory]
    [InlineData("utf-8")]
    [InlineData("utf-16")]
    public async Task A_join_file_and_a_configuration_may_have_a_byte_order_mark(string encoding)
    {
        string line = JoinFile.ForNewCluster(["127.3.1.1"]).ToLine();
        CliRun converted = await CliRun.OfAsync(Saved(line, encoding), canAsk: false, "join-file", "-");
        Assert.Equal(($"{line}\n", ""), (converted.Output, converted.Error));

        // The test's server cannot change its configuration, but it parses the file.
        byte[] file = Saved("# ä\nRedis:Scripts=false\nRedis:Scripts=true", encoding);
        CliRun applied = await CliRun.WithInputAsync(_server, file, "config", "apply", "-");
        Assert.Contains("Line 3 is invalid. It repeats a setting", applied.Error);
    }

    private static byte[] Saved(string text, string encoding) =>
        Encoding.GetEncoding(encoding).GetBytes($"\uFEFF{text}\n".ReplaceLineEndings("\r\n"));
}
