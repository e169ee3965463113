using System.Text.Unicode;

namespace Diststore.Cli.Invocation;

/// <summary>Checks the raw arguments. .NET replaces invalid UTF-8, so that two keys could become equal.</summary>
internal static class ArgumentBytes
{
    private const char Replacement = '\uFFFD'; // also valid in a key
    private const string File = "/proc/self/cmdline";

    /// <summary>Returns the error in the arguments, or null. Works only on Linux.</summary>
    public static string? Problem(string[] args) =>
        args.Any(static arg => arg.Contains(Replacement, StringComparison.Ordinal))
        && System.IO.File.Exists(File)
        && !Utf8.IsValid(System.IO.File.ReadAllBytes(File))
            ? "an argument is not valid UTF-8; pass binary values by file or standard input"
            : null;
}
