using System.Diagnostics;
using System.Reflection;
using System.Runtime.CompilerServices;
using System.Runtime.Loader;
using Diststore.Tests.Common;

namespace Diststore.Simulation;

/// <summary>
/// Builds a copy of the simulation and its projects once, with all patches of <c>Mutations/</c> applied. A patch that
/// does not apply, or a copy that does not build, fails every test of the fixture.
/// </summary>
public sealed class PatchedCopy : IAsyncLifetime
{
    private static readonly string[] Copied =
    [
        "global.json",
        ".editorconfig",
        "Directory.Build.props",
        "Directory.Packages.props",
        "tests/Directory.Build.targets",
        "src/Client",
        "src/Cluster",
        "src/Core",
        "src/HttpApi",
        "src/Redis",
        "src/RedisApi",
        "src/Server",
        "src/Storage/Files/DurableFiles.cs", // the client compiles it too
        "tests/Simulation",
        "tests/Common",
    ];

    private static readonly TimeSpan BuildTime = TimeSpan.FromMinutes(5);

    /// <summary>The file with the seed that last detected each mutation.</summary>
    internal static readonly string SeedsFile = Path.Combine(ThisFolder(), "Mutations/seeds.txt");

    private static readonly string Root = Path.GetFullPath(Path.Combine(ThisFolder(), "../.."));

    private readonly TempDirectory _folder = new();
    private MethodInfo? _search;

    /// <summary>The patch files, one for each mutation.</summary>
    public static string[] Patches { get; } =
    [.. Directory.GetFiles(Path.Combine(Root, "tests/Simulation/Mutations"), "*.patch").Order(StringComparer.Ordinal)];

    /// <summary>
    /// Enables one mutation and searches for a seed that detects it, <paramref name="knownSeed"/> first.
    /// </summary>
    internal (int Seed, string Message)? Search(string name, int knownSeed, int seeds, TimeSpan timeLimit)
    {
        // .NET finds the type converters of settings by name, and would otherwise take those of the original.
        using var scope = AssemblyLoadContext.EnterContextualReflection(_search!.Module.Assembly);
        return ((int, string)?)_search.Invoke(null, [name, knownSeed, seeds, timeLimit]);
    }

    /// <inheritdoc/>
    public async ValueTask InitializeAsync()
    {
        foreach (string path in Copied)
        {
            Copy(path);
        }

        File.Move(_folder["tests/Simulation/Mutation.cs"], _folder["src/Core/Mutation.cs"]);
        foreach (string patch in Patches)
        {
            await RunAsync("git", ["apply", patch]);
        }

        await RunAsync(
            "dotnet",
            [
                "build",
                "tests/Simulation",
                "-c",
                "Release",
                "--nologo",
                "-v",
                "quiet",
                "-nodeReuse:false",
                "-p:GenerateDocumentationFile=false",
            ]
        );
        string built = _folder["tests/Simulation/bin/Release/net11.0/Diststore.Simulation.dll"];
        var context = new CopyContext(built);
        _search = context
            .LoadFromAssemblyPath(built)
            .GetType(typeof(MutationSearch).FullName!, throwOnError: true)!
            .GetMethod(nameof(MutationSearch.Search), BindingFlags.Public | BindingFlags.Static)!;
    }

    /// <inheritdoc/>
    public ValueTask DisposeAsync()
    {
        _folder.Dispose();
        return ValueTask.CompletedTask;
    }

    private static string ThisFolder([CallerFilePath] string path = "") => Path.GetDirectoryName(path)!;

    private void Copy(string path)
    {
        string from = Path.Combine(Root, path);
        string[] files = File.Exists(from) ? [from] : Directory.GetFiles(from, "*", SearchOption.AllDirectories);
        foreach (string file in files)
        {
            string relative = Path.GetRelativePath(Root, file);
            if (!relative.Split(Path.DirectorySeparatorChar).Any(static part => part is "bin" or "obj"))
            {
                string to = _folder[relative];
                Directory.CreateDirectory(Path.GetDirectoryName(to)!);
                File.Copy(file, to);
            }
        }
    }

    private async Task RunAsync(string program, string[] arguments)
    {
        var start = new ProcessStartInfo(program, arguments)
        {
            WorkingDirectory = _folder.Path,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };

        // Variables of an enclosing git hook or MSBuild run would redirect the child processes.
        foreach (
            string name in start
                .Environment.Keys.Where(static name =>
                    name.StartsWith("GIT_", StringComparison.Ordinal)
                    || name.StartsWith("MSBUILD", StringComparison.OrdinalIgnoreCase)
                )
                .ToArray()
        )
        {
            start.Environment.Remove(name);
        }

        using Process process = Process.Start(start)!;
        using var time = new CancellationTokenSource(BuildTime);
        Task<string> output = process.StandardOutput.ReadToEndAsync(time.Token),
            errors = process.StandardError.ReadToEndAsync(time.Token);
        try
        {
            await process.WaitForExitAsync(time.Token);
        }
        catch (OperationCanceledException)
        {
            process.Kill(entireProcessTree: true);
            throw;
        }

        Assert.True(process.ExitCode == 0, $"{program} {string.Join(' ', arguments)}\n{await output}\n{await errors}");
    }

    // Loads Diststore's assemblies from the copy. All other assemblies are shared with this process.
    private sealed class CopyContext(string path) : AssemblyLoadContext("mutations")
    {
        private readonly AssemblyDependencyResolver _resolver = new(path);

        protected override Assembly? Load(AssemblyName assemblyName) =>
            assemblyName.Name!.StartsWith("Diststore.", StringComparison.Ordinal)
            && _resolver.ResolveAssemblyToPath(assemblyName) is { } path
                ? LoadFromAssemblyPath(path)
                : null;
    }
}
