using System.Reflection;
using Diststore.Http.Tests;

namespace Diststore.Cli.Tests;

/// <summary>The package for <c>dotnet tool install</c>.</summary>
public sealed class ToolPackageTests : IDisposable
{
    private readonly TempDirectory _folder = new();

    public void Dispose() => _folder.Dispose();

    [Fact, Trait("Category", "nightly")]
    public async Task A_tool_is_packed_installed_and_runs()
    {
        string project = Path.Combine(Repository.Root, "src/Cli");
        await RunAsync("dotnet", "pack", project, "-c", Repository.Configuration, "--no-build", "-nodeReuse:false", "-o", _folder.Path);

        // Uses only this folder as a package source.
        string sources = _folder["nuget.config"];
        await File.WriteAllTextAsync(sources, $"""
            <configuration><packageSources><clear /><add key="here" value="{_folder.Path}" /></packageSources></configuration>
            """);
        string tools = _folder["tools"];
        await RunAsync("dotnet", "tool", "install", "Diststore.Cli", "--tool-path", tools, "--configfile", sources);

        string diststore = Path.Combine(tools, "diststore");
        string version = typeof(CommandLine).Assembly.GetCustomAttribute<AssemblyInformationalVersionAttribute>()!.InformationalVersion;
        Assert.Equal($"{version}\n", await RunAsync(diststore, "--version"));
        await using TestServer server = await TestServer.StartAsync();
        string url = $"http://127.0.0.1:{server.Port}";
        Assert.Equal("1-1\n", await RunAsync(diststore, "put", "greeting", "hello", "--url", url));
        Assert.Equal("hello", await RunAsync(diststore, "get", "greeting", "--url", url));
    }

    private async Task<string> RunAsync(string program, params string[] arguments)
    {
        CliRun run = await Shell.RunAsync(program, arguments, _folder.Path, ("DOTNET_NOLOGO", "1"), ("DOTNET_CLI_TELEMETRY_OPTOUT", "1"));
        Assert.True(run.Code == 0, $"{program} {string.Join(' ', arguments)} ended with {run.Code}:\n{run.Output}\n{run.Error}");
        return run.Output;
    }
}
