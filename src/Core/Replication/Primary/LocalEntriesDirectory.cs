using Diststore.Core.Model.Protocol;

namespace Diststore.Core.Replication.Primary;

/// <summary>
/// A primary's list of the nodes that may have local-only entries, for one view: all nodes except those that have
/// recently reported that they have none. Such a report counts only if it repeats a timestamp of this directory, and
/// for a limited time from that timestamp. Therefore delayed reports, and those of an earlier incarnation or to another
/// primary, cannot hide a holder. Node scheduler only.
/// </summary>
/// <param name="id">A random id.</param>
/// <param name="time">The clock.</param>
/// <param name="bound">How long a report of "none" counts.</param>
internal sealed class LocalEntriesDirectory(long id, TimeProvider time, TimeSpan bound)
{
    /// <summary>The maximum number of nodes in a response. If there are more, the reader must ask all nodes.</summary>
    public const int MaxNamed = 1024;

    /// <summary>The maximum number of nodes with a report. All others may have local-only entries.</summary>
    public const int MaxReports = 2 * MaxNamed;

    private readonly Dictionary<string, Report> _reports = new(StringComparer.Ordinal);

    /// <summary>The timestamp that the next report of a node must repeat.</summary>
    public PrimaryTimestamp Now => new(id, time.GetTimestamp());

    /// <summary>Records a node's report. Ignores reports that arrive out of order.</summary>
    public void OnReport(LocalEntriesReport report)
    {
        bool isKnownIncarnation =
            _reports.TryGetValue(report.Node, out Report last) && last.IncarnationId == report.IncarnationId;
        if (isKnownIncarnation && report.Number <= last.Number)
        {
            return;
        }

        if (!TryMakeRoomFor(report.Node))
        {
            return;
        }

        bool repeatsOwnTimestamp = isKnownIncarnation && report.LastTimestamp.DirectoryId == id;
        long? noneSince = !report.HasAny && repeatsOwnTimestamp ? report.LastTimestamp.At : null;
        _reports[report.Node] = new Report(
            report.IncarnationId,
            report.Number,
            report.HasAny,
            noneSince,
            time.GetTimestamp()
        );
    }

    /// <summary>
    /// Returns the nodes that may have local-only entries, including reported holders that are not members yet;
    /// <see langword="null"/> if there are more than <see cref="MaxNamed"/>.
    /// </summary>
    public string[]? GetPossibleHolders(IReadOnlyList<string> members, string self, bool selfHoldsAny)
    {
        var named = new List<string>();
        foreach (string member in members)
        {
            bool mayHoldAny = member == self ? selfHoldsAny : !HasNone(member);
            if (mayHoldAny)
            {
                named.Add(member);
            }
        }

        named.AddRange(
            _reports
                .Where(report => report.Value.HasAny && IsRecent(report.Value) && !members.Contains(report.Key))
                .Select(static report => report.Key)
        );
        return named.Count <= MaxNamed ? [.. named] : null;
    }

    private bool HasNone(string node) =>
        _reports.TryGetValue(node, out Report report)
        && report.NoneSince is { } since
        && time.GetElapsedTime(since) <= bound;

    private bool IsRecent(in Report report) => time.GetElapsedTime(report.ReceivedAt) <= bound;

    private bool TryMakeRoomFor(string node)
    {
        if (_reports.Count < MaxReports || _reports.ContainsKey(node))
        {
            return true;
        }

        foreach ((string name, Report report) in _reports)
        {
            if (!IsRecent(report))
            {
                _reports.Remove(name);
            }
        }

        return _reports.Count < MaxReports;
    }

    private readonly record struct Report(
        Guid IncarnationId,
        long Number,
        bool HasAny,
        long? NoneSince,
        long ReceivedAt
    );
}
