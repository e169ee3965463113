using System.Text;
using System.Text.Unicode;

namespace Diststore.Cli.Invocation;

/// <summary>
/// Rejects arguments that are not valid UTF-8. .NET replaces invalid bytes with U+FFFD, so two different keys on the
/// command line could become the same key.
/// </summary>
internal static class ArgumentBytes
{
    private const char ReplacementCharacter = '\uFFFD';
    private const string RawArgumentsFile = "/proc/self/cmdline";
    private const string RawVariablesFile = "/proc/self/environ";

    /// <summary>Returns the error in the arguments, or null. Works only on Linux.</summary>
    public static string? FindError(string[] args)
    {
        bool hasReplacement = args.Any(static arg => arg.Contains(ReplacementCharacter));
        if (!hasReplacement || !File.Exists(RawArgumentsFile))
        {
            return null;
        }

        // The replacement character is valid in a key, so only the raw bytes show whether .NET has inserted the
        // character.
        if (Utf8.IsValid(File.ReadAllBytes(RawArgumentsFile)))
        {
            return null;
        }

        return "an argument is not valid UTF-8; for a binary key, use a Redis client; "
            + "for a binary value, use --file or standard input";
    }

    /// <summary>Names the variables that are not valid UTF-8, which .NET cannot pass on to a command as they are.</summary>
    public static void ReportInvalidVariables(Terminal terminal)
    {
        byte[] raw =
            terminal.IsProcessConsole && File.Exists(RawVariablesFile) ? File.ReadAllBytes(RawVariablesFile) : [];
        foreach (Range variable in raw.AsSpan().Split((byte)0))
        {
            if (!Utf8.IsValid(raw.AsSpan(variable)))
            {
                string name = Encoding.UTF8.GetString(raw.AsSpan(variable)).Split('=')[0];
                terminal.Report(
                    $"the variable {name} is not valid UTF-8, so the command gets U+FFFD for its invalid bytes"
                );
            }
        }
    }
}
