using System.CommandLine;

namespace Diststore.Cli.Invocation;

/// <summary>The option <c>--max-stale</c>.</summary>
internal sealed class MaxStaleOption : Option<string?>
{
    public MaxStaleOption()
        : base("--max-stale")
    {
        Description = "If no master responds, accept a copy that is at most this old, such as 1h.";
        HelpName = "TIME";
    }

    /// <summary>Returns the time; null without the option.</summary>
    public TimeSpan? TimeOf(ParseResult parsed) => parsed.GetValue(this) is { } text ? Durations.Parse(text) : null;
}
