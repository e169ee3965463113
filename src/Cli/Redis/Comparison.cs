using Diststore.Cli.Invocation;

namespace Diststore.Cli.Redis;

/// <summary>The keys that are not the same on both sides. Thread-safe.</summary>
internal sealed class Comparison
{
    /// <summary>The keys that a further import would make equal.</summary>
    public KeyFindings Different { get; } = new();

    /// <summary>The keys that only the source has, and that the target cannot take.</summary>
    public KeyFindings Skipped { get; } = new();

    /// <summary>The keys that only the target has, and that the source could not hold.</summary>
    public KeyFindings Kept { get; } = new();

    /// <summary>The keys that both sides have, with a value that the other side could not hold.</summary>
    public KeyFindings Conflicts { get; } = new();

    /// <summary>Writes all findings to standard error.</summary>
    public void Report(Terminal terminal)
    {
        Skipped.Report(terminal, "could not be copied");
        Kept.Report(terminal, "stayed in the target; an import to the source skips such keys");
        Conflicts.Report(terminal, "kept the former value in the target");
        if (Conflicts.Count > 0)
        {
            terminal.Report("no import replaces these values; if you do not need them, delete them in the target");
        }

        Different.Report(terminal, "did not match");
    }
}
