using System.Diagnostics;
using System.Reflection;

namespace Diststore.Tests.Common;

/// <summary>Finds the programs under test and the tools that they need.</summary>
internal static class Programs
{
    /// <summary>The configuration of the built programs, such as <c>Release</c>.</summary>
    public static string Configuration { get; } =
        typeof(Programs)
            .Assembly.GetCustomAttributes<AssemblyMetadataAttribute>()
            .Single(static metadata => metadata.Key == "Configuration")
            .Value!;

    /// <summary>The command that starts a node, without its arguments.</summary>
    public static IReadOnlyList<string> Silo { get; } = ["dotnet", Built("src/Silo", "Diststore.Silo")];

    /// <summary>The command that starts the stand-alone gateway, without its arguments.</summary>
    public static IReadOnlyList<string> Gateway { get; } = ["dotnet", Built("src/Gateway", "Diststore.Gateway")];

    /// <summary>The command that starts the command line, without its arguments.</summary>
    public static IReadOnlyList<string> Cli { get; } = ["dotnet", Built("src/Cli", "diststore")];

    /// <summary>Returns the file that starts one of these programs without "dotnet" in front.</summary>
    public static string Launcher(IReadOnlyList<string> command) => command[^1][..^".dll".Length];

    /// <summary>Returns the full path of an installed program, or <see langword="null"/>.</summary>
    public static string? Find(string program) =>
        (Environment.GetEnvironmentVariable("PATH") ?? "")
            .Split(Path.PathSeparator)
            .Concat(["/usr/sbin", "/sbin"])
            .Select(directory => Path.Combine(directory, program))
            .FirstOrDefault(File.Exists);

    /// <summary>Runs an installed program and returns its output. Throws if it fails.</summary>
    public static string Run(string program, params string[] arguments)
    {
        var start = new ProcessStartInfo(Find(program)!, arguments)
        {
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        using Process process = Process.Start(start)!;
        string output = process.StandardOutput.ReadToEnd();
        string error = process.StandardError.ReadToEnd();
        process.WaitForExit();
        return process.ExitCode == 0
            ? output
            : throw new IOException($"{program} {string.Join(' ', arguments)}: {error}");
    }

    /// <summary>
    /// Returns the path of a program. It is the published one if the folder <c>DISTSTORE_PROGRAMS</c> has it, below the
    /// project's path. Otherwise it is in the project's output directory.
    /// </summary>
    public static string Built(string project, string assembly) =>
        Path.Combine(
            Environment.GetEnvironmentVariable("DISTSTORE_PROGRAMS") is { } published
            && Directory.Exists(Path.Combine(published, project))
                ? Path.Combine(published, project)
                : Path.Combine(Root(), project, "bin", Configuration, "net11.0"),
            assembly + ".dll"
        );

    /// <summary>Returns the root directory of the repository.</summary>
    public static string Root()
    {
        string? directory = AppContext.BaseDirectory;
        while (directory is not null && !File.Exists(Path.Combine(directory, "Diststore.Orleans.sln")))
        {
            directory = Path.GetDirectoryName(directory);
        }

        return directory ?? throw new InvalidOperationException("the tests run from a folder outside the repository");
    }
}
