using Diststore.Tests.Common;

namespace Diststore.Client.Tests.Cli;

/// <summary>A node with histories, and a folder to apply.</summary>
public abstract class ConfiguringFixture : IAsyncLifetime
{
    protected const string Prefix = "config/shop/";

    private protected TempDirectory Folder { get; } = new();

    private protected TestTime Time { get; } = new() { Runs = true };

    private protected DiststoreTestNode Node { get; private set; } = null!;

    private protected DiststoreClient Client { get; private set; } = null!;

    public async ValueTask InitializeAsync()
    {
        Node = await DiststoreTestNode.StartWithRedisAsync(time: Time, hasHistory: true);
        Client = Node.CreateClient();
    }

    public async ValueTask DisposeAsync()
    {
        await Node.DisposeAsync();
        Client.Dispose();
        Folder.Dispose();
    }

    private protected async Task UseTokensAsync(params string[] tokens)
    {
        await Node.DisposeAsync();
        Node = await DiststoreTestNode.StartWithRedisAsync(
            options => options.UseTokens(tokens),
            time: Time,
            hasHistory: true
        );
    }

    private protected void Save(string name, string text)
    {
        Directory.CreateDirectory(Path.GetDirectoryName(Folder[name])!);
        File.WriteAllText(Folder[name], text);
    }

    private protected async Task<string[]> EntriesAsync() =>
        await Client
            .ListEntriesAsync(Prefix)
            .Select(static entry => $"{entry.Key[Prefix.Length..]} {entry.ContentType.Split(';')[0]} {entry.GetText()}")
            .ToArrayAsync();

    private protected Task<CliRun> ApplyAsync(int code, params string[] options) =>
        RunAsync(code, ["apply", Folder.Path, "--prefix", Prefix, .. options]);

    private protected async Task<CliRun> RunAsync(int code, params string[] args)
    {
        CliRun run = await new Surroundings
        {
            Environment = { ["PATH"] = Environment.GetEnvironmentVariable("PATH")! },
        }.RunAsync([.. args, "--url", $"{Node.Address}"]);
        Assert.True(run.Code == code, $"{run.Code}: {run.Output}{run.Error}");
        return run;
    }
}
