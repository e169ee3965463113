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
}
