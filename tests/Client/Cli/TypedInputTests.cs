using System.Text;
using Diststore.Cli.Invocation;
using Diststore.Cli.Setup;
using Diststore.Core.Model.Entries;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;

namespace Diststore.Client.Tests.Cli;

/// <summary>Command lines as people type them, and files as Windows saves them.</summary>
public sealed class TypedInputTests : IAsyncLifetime
{
    private readonly TempDirectory _folder = new();

    private TestServer _server = null!;

    public async ValueTask InitializeAsync() => _server = await TestServer.StartAsync();

    public async ValueTask DisposeAsync()
    {
        await _server.DisposeAsync();
        _folder.Dispose();
    }

    [Fact]
    public async Task A_switch_does_not_take_the_next_word()
    {
        Assert.Equal(0, (await CliRun.OfAsync(_server, "put", "flag", "--if-absent", "true")).Code);
        Assert.Equal(1, (await CliRun.OfAsync(_server, "put", "flag", "--if-absent", "false")).Code);
        Assert.Equal("true"u8, _server.Store.Replicated["flag"].Value!);
    }

    [Theory]
    [InlineData("token create x --read a/*", "--literal")]
    [InlineData("token create x --read a/ --write b/,c/", "--literal")]
    [InlineData("token create x --role read --prefix a/*/b", "--literal")]
    [InlineData("token create x --role read --write a/", "--role cannot be combined with --read or --write")]
    [InlineData("token create x --prefix b/ --write a/", "--prefix needs --role")]
    [InlineData("delete --yes --prefix ", "--prefix must not be empty")]
    public async Task A_likely_mistake_is_refused_with_its_cause(string line, string cause)
    {
        CliRun run = await CliRun.OfAsync(_server, line.Split(' '));
        Assert.Equal(ExitCode.Usage, run.Code);
        Assert.Contains(cause, run.Error);
    }

    [Theory]
    [InlineData("put", "flag", "--if-absent=false")]
    [InlineData("put", "flag", "--if-absent:false")]
    [InlineData("delete", "--prefix", "a", "--yes=false")]
    public async Task A_switch_with_a_value_is_refused(params string[] arguments)
    {
        CliRun run = await CliRun.OfAsync(_server, arguments);
        Assert.Equal(ExitCode.Usage, run.Code);
        Assert.Contains("takes no value", run.Error);
        Assert.Empty(_server.Store.Replicated);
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

    [Theory]
    [InlineData("utf-8")]
    [InlineData("utf-16")]
    [InlineData("utf-16BE")]
    public async Task An_import_may_have_a_byte_order_mark(string encoding)
    {
        // So long that some reads end within a surrogate pair.
        string text = string.Concat(Enumerable.Repeat("ä😀", 200_000));
        string lines = $$"""{"key":"a","text":"{{text}}"}{{"\n"}}{"key":"b","text":""}""";
        CliRun run = await CliRun.WithInputAsync(_server, Saved(lines, encoding), "import");
        Assert.Equal(("2\t0\n", ""), (run.Output, run.Error));
        Assert.Equal(text, Encoding.UTF8.GetString(_server.Store.Replicated["a"].Value!));
    }

    [Fact]
    public async Task An_import_in_a_code_page_is_refused()
    {
        byte[] line = Encoding.Latin1.GetBytes("""{"key":"a","text":"ä"}""");
        CliRun run = await CliRun.WithInputAsync(_server, line, "import");
        Assert.Equal(ExitCode.Usage, run.Code);
        Assert.Contains("not UTF-8", run.Error);
    }

    [Theory]
    [InlineData("null", 0, "")]
    [InlineData("\"2300-01-02T03:04:05\"", 2, "like 2030-01-31T12:00:00.000Z")]
    [InlineData("\"2300-01-02\"", 2, "like 2030-01-31T12:00:00.000Z")]
    [InlineData("1900000000", 2, "like 2030-01-31T12:00:00.000Z")]
    public async Task An_imported_expiry_has_an_offset_or_is_null(string json, int code, string says)
    {
        byte[] line = Encoding.UTF8.GetBytes($$"""{"key":"a","text":"","expiresAt":{{json}}}""");
        CliRun run = await CliRun.WithInputAsync(_server, line, "import");
        Assert.Equal(code, run.Code);
        Assert.Contains(says, run.Error);
        Assert.Equal(code == 0, _server.Store.Replicated.ContainsKey("a"));
    }

    [Fact, Trait("Category", "long")]
    public async Task A_watch_ends_with_the_reader_of_its_pipe()
    {
        Needs.Unix("a shell");
        _server.Store.Change(new Entry("k", [], null, new LogPosition(1, 1)));
        const string Script = "diststore watch --since 0 | head -1 | cut -f 4; echo ${PIPESTATUS[0]}";
        CliRun run = await Shell.RunAsync(_server, Script);
        Assert.Equal(($"k\n{ExitCode.BrokenPipe}\n", ""), (run.Output, run.Error));
    }

    private static byte[] Saved(string text, string encoding) =>
        Encoding.GetEncoding(encoding).GetBytes($"\uFEFF{text}\n".ReplaceLineEndings("\r\n"));
}
