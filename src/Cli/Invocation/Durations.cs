using Diststore.Server.Settings.Values;

namespace Diststore.Cli.Invocation;

/// <summary>Parses the durations of options: seconds, or any form of a <see cref="Duration"/>.</summary>
internal static class Durations
{
    /// <exception cref="UsageException">The text is not a duration above zero.</exception>
    public static TimeSpan Parse(string text) =>
        (Duration.TryParse(text) ?? Duration.TryParse($"{text}s")) is { Ticks: > 0 } time
            ? time
            : throw new UsageException(
                $"'{text}' is not a valid time; use seconds, or a number with s, m, h or d, such as 90 or 1.5h"
            );
}
