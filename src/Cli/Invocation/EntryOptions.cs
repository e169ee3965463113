using System.CommandLine;

namespace Diststore.Cli.Invocation;

/// <summary>Arguments and options of several commands.</summary>
internal static class EntryOptions
{
    public static Argument<string> Key() =>
        new("key") { Description = "1 to 8,192 bytes of UTF-8. Slashes are allowed.", HelpName = "KEY" };

    /// <summary>The option <c>--if-version</c>, parsed by <see cref="WriteConditions"/>.</summary>
    public static Option<string?> IfVersion() =>
        new("--if-version")
        {
            Description = "Write only if the key has this version. Otherwise exit code 1.",
            HelpName = "VERSION",
        };

    /// <summary>
    /// The option <c>--ttl</c>, parsed by <see cref="Durations"/>. <paramref name="effect"/> begins its help text.
    /// </summary>
    public static Option<string?> TimeToLive(string effect) =>
        new("--ttl") { Description = $"{effect}: seconds, or a number with s, m, h or d.", HelpName = "TIME" };
}
