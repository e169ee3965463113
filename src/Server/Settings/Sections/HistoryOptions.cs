using Diststore.Server.Settings.Values;

namespace Diststore.Server.Settings.Sections;

/// <summary>The section <c>History</c>.</summary>
public sealed record HistoryOptions
{
    /// <summary>
    /// Keys that begin with one of these keep their last 20 changes for 30 days, with the time, the writer's token and
    /// the former value.
    /// </summary>
    /// <value>prefixes, separated by commas; empty for none</value>
    public CommaList Prefixes { get; set; } = ["config/", "flags/"];
}
