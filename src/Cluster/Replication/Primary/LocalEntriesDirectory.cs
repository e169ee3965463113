using Diststore.Core.Model.Protocol;

namespace Diststore.Cluster.Replication.Primary;

/// <summary>
/// A primary's list of the nodes that may have local-only entries, for one view: all nodes except those that have
/// recently reported that they have none. Each reply to a poll carries a timestamp (<see cref="Now"/>), and the node
/// repeats that timestamp in its next report. A report of "none" counts only if it repeats a timestamp of this
/// directory, and only until that timestamp is <c>reportLifetime</c> old. So a node with entries is never left out
/// because of a report that was delayed, came from an earlier incarnation of the node, or was meant for another
/// primary. Node scheduler only.
/// </summary>
/// <param name="id">A random id, by which this directory recognizes its own timestamps.</param>
/// <param name="time">The clock.</param>
/// <param name="reportLifetime">How long a report of "none" counts.</param>
internal sealed class LocalEntriesDirectory(long id, TimeProvider time, TimeSpan reportLifetime)
{
    /// <summary>
    /// The maximum number of possible holders that are listed. If there are more, a read must ask all nodes.
    /// </summary>
    public const int MaxListedHolders = 1024;

    /// <summary>
    /// The maximum number of nodes whose report is kept. A node without a kept report counts as a possible holder.
    /// </summary>
    public const int MaxReports = 2 * MaxListedHolders;

    private readonly Dictionary<string, Report> _reports = [];

    /// <summary>The timestamp that the next report of a node must repeat.</summary>
    public PrimaryTimestamp Now => new(id, time.GetTimestamp());

    /// <summary>Records a node's report. Ignores reports that arrive out of order.</summary>
    public void OnReport(LocalEntriesReport report)
    {
        bool isKnownIncarnation =
            _reports.TryGetValue(report.Node, out Report previous) && previous.IncarnationId == report.IncarnationId;
        if (isKnownIncarnation && report.Number <= previous.Number)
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
    /// <see langword="null"/> if there are more than <see cref="MaxListedHolders"/>.
    /// </summary>
    public string[]? GetPossibleHolders(IReadOnlyList<string> members, string self, bool selfHoldsAny)
    {
        var holders = new List<string>();
        foreach (string member in members)
        {
            bool mayHoldAny = member == self ? selfHoldsAny : !HasNone(member);
            if (mayHoldAny)
            {
                holders.Add(member);
            }
        }

        holders.AddRange(
            _reports
                .Where(report => report.Value.HasAny && IsRecent(report.Value) && !members.Contains(report.Key))
                .Select(static report => report.Key)
        );
        return holders.Count <= MaxListedHolders ? [.. holders] : null;
    }

    private bool HasNone(string node) =>
        _reports.TryGetValue(node, out Report report)
        && report.NoneSince is { } since
        && time.GetElapsedTime(since) <= reportLifetime;

    private bool IsRecent(in Report report) => time.GetElapsedTime(report.ReceivedAt) <= reportLifetime;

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

    // The latest report of a node. Number rises with each report of an incarnation. NoneSince is the timestamp that a
    // report of "none" has repeated. It is null if the node has entries, or did not repeat a timestamp of this
    // directory.
    private readonly record struct Report(
        Guid IncarnationId,
        long Number,
        bool HasAny,
        long? NoneSince,
        long ReceivedAt
    );
}
