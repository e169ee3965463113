using System.Diagnostics;
using System.Text.Json.Nodes;
using Diststore.Client;

namespace Shop.Tests;

/// <summary>Runs a real node, on free ports and in a temporary folder.</summary>
public sealed class DiststoreFixture : IAsyncLifetime
{
    private static readonly TimeSpan StartTimeout = TimeSpan.FromMinutes(2);

    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("diststore-");
    private Process? _node;

    public string Url { get; private set; } = "";

    public string Redis { get; private set; } = "";

    public DiststoreClient Client { get; private set; } = null!;

    public async ValueTask InitializeAsync()
    {
        string program = AppContext.GetData("Diststored") as string ?? "diststored";
        string[] arguments = ["--name", "test", "--http-port", "0"];
        ProcessStartInfo start =
            Path.GetExtension(program) == ".dll" ? new("dotnet", [program, .. arguments]) : new(program, arguments);

        // The data lands here. In the folder of the tests, the node would also read your appsettings.json.
        start.WorkingDirectory = _folder.FullName;
        start.RedirectStandardOutput = true;
        start.RedirectStandardError = true;
        _node = Process.Start(start)!;

        JsonNode addresses = await ReadAddressesAsync(_node).WaitAsync(StartTimeout);
        Url = (string)addresses["url"]!;
        Redis = (string)addresses["redis"]!;
        Client = new DiststoreClient(Url);
    }

    public async ValueTask DisposeAsync()
    {
        Client?.Dispose();
        if (_node is not null)
        {
            _node.Kill(entireProcessTree: true);
            await _node.WaitForExitAsync();
            _node.Dispose();
        }

        _folder.Delete(recursive: true);
    }

    private static async Task<JsonNode> ReadAddressesAsync(Process node)
    {
        Task<string> errors = node.StandardError.ReadToEndAsync();
        while (await node.StandardOutput.ReadLineAsync() is { } line)
        {
            if (line.StartsWith("{\"url\":", StringComparison.Ordinal))
            {
                // Discards the rest of the log. Otherwise it would fill the pipe.
                _ = node.StandardOutput.BaseStream.CopyToAsync(Stream.Null);
                return JsonNode.Parse(line)!;
            }
        }

        throw new InvalidOperationException($"The node did not start: {await errors}");
    }
}
