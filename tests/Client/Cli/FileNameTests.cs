using System.Security.Cryptography;
using System.Text;
using Diststore.Core.Model.Entries;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;

namespace Diststore.Client.Tests.Cli;

/// <summary>Devices, pipes and links as file names.</summary>
public sealed class FileNameTests : IAsyncLifetime
{
    private const string Line = """{"key":"k","contentType":"text/plain","text":"v"}""" + "\n";

    private readonly TempDirectory _folder = new();
    private TestServer _server = null!;

    public async ValueTask InitializeAsync()
    {
        _server = await TestServer.StartAsync();
        _server.Store.Change(new Entry("k", "v"u8.ToArray(), "text/plain", new LogPosition(1, 1)));
        _server.Store.BackupParts = new([new byte[10], SHA256.HashData(new byte[10])]);
    }

    public async ValueTask DisposeAsync()
    {
        await _server.DisposeAsync();
        _folder.Dispose();
    }

    [Theory]
    [InlineData("-")]
    [InlineData("/dev/stdin")]
    public async Task A_dash_is_standard_input(string name)
    {
        if (name != "-")
        {
            Needs.Unix(name);
        }

        Assert.Equal(0, (await CliRun.WithInputAsync(_server, "bytes"u8.ToArray(), "put", "p", "--file", name)).Code);
        Assert.Equal("bytes"u8.ToArray(), _server.Store.Replicated["p"].Value);
        Assert.Equal(
            "1\t0\n",
            (await CliRun.WithInputAsync(_server, Encoding.UTF8.GetBytes(Line), "import", name)).Output
        );
    }

    [Theory]
    [InlineData("-")]
    [InlineData("/dev/stdout")]
    public async Task A_dash_is_standard_output(string name)
    {
        if (name != "-")
        {
            Needs.Unix(name);
        }

        Assert.Equal((0, Line, ""), Ended(await CliRun.OfAsync(_server, "export", name)));
        CliRun backup = await CliRun.OfAsync(_server, "backup", name);
        Assert.Equal((0, 42, ""), (backup.Code, backup.Bytes.Length, backup.Error));
        Assert.Equal(2, (await CliRun.OfAsync(_server, "backup", name, "--keep", "2")).Code);
        _server.Store.BackupParts = new([new byte[100]]);
        Assert.Equal(
            (3, "diststore: the backup is incomplete: its end is missing\n"),
            Failed(await CliRun.OfAsync(_server, "backup", name))
        );
    }

    [Fact, Trait("Category", "long")]
    public async Task An_open_file_is_appended_to_and_not_replaced()
    {
        CliRun run = await Shell.RunAsync(
            _server,
            """
            { echo one; diststore export /dev/stdout; diststore backup - | wc -c; diststore export /dev/fd/3 3>>out >/dev/null; } >out || exit
            diststore export >(cat >piped) >/dev/null; diststore export /dev/null -o plain | cut -f 1
            ls
            """,
            _folder.Path
        );
        Assert.Equal((0, "1\nout\npiped\n", ""), Ended(run));
        string[] lines = await File.ReadAllLinesAsync(_folder["out"]);
        Assert.Equal(["one", Line.TrimEnd(), "42", Line.TrimEnd()], lines[..4]);
    }

    private static (int Code, string Output, string Error) Ended(CliRun run) => (run.Code, run.Output, run.Error);

    private static (int Code, string Error) Failed(CliRun run) => (run.Code, run.Error);
}
