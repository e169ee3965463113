namespace Diststore.Client;

/// <summary>Options of a watch.</summary>
public sealed record WatchOptions
{
    /// <summary>Selects keys with this prefix. Cannot be combined with <see cref="Key"/>.</summary>
    public string? Prefix { get; init; }

    /// <summary>Selects a single key.</summary>
    public string? Key { get; init; }

    /// <summary>The <see cref="Change.Id"/> to resume after. If null, each key's latest change comes first.</summary>
    public string? Since { get; init; }

    /// <summary>Indicates whether changes include the values. The default is true.</summary>
    public bool IncludeValues { get; init; } = true;

    /// <summary>
    /// Indicates whether the watch waits for new changes. If false, the watch ends after the changes that already
    /// exist.
    /// </summary>
    public bool Live { get; init; } = true;

    /// <summary>
    /// Indicates whether the watch also returns items of the kind <see cref="ChangeKind.Position"/>. These items give
    /// the caller a recent <see cref="Change.Id"/> to resume after, even if the selected keys do not change.
    /// </summary>
    public bool ReportPositions { get; init; }

    /// <summary>
    /// Indicates whether the watch also returns items of the kind <see cref="ChangeKind.BatchEnd"/>: at least one at
    /// the start, and one after each series of changes.
    /// </summary>
    public bool ReportBatchEnds { get; init; }
}
