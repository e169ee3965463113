using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;

namespace Diststore.Cluster.Replication.Primary.Evaluation;

/// <summary>
/// Builds the <see cref="KeyReport"/> of the pipelines of one batch or one query. A key gets only one version in a
/// batch, so the reporter also notes which pipeline has changed it. One thread at a time.
/// </summary>
/// <param name="keys">The key space. Its changes so far count as those of other pipelines.</param>
internal sealed class KeyReporter(KeySpace keys)
{
    // For each changed key, the only pipeline that has changed it; null if there is no such pipeline.
    private readonly Dictionary<string, Command[]?> _writers = keys.PendingKeys.ToDictionary(
        static key => key,
        static Command[]? (_) => null
    );

    // The keys of the pipelines that get a report, without their new versions.
    private readonly Dictionary<Command[], List<ReportedKey>> _reports = [];
    private int _expiredCount; // the number of KeySpace.ExpiredKeys that are in _writers

    /// <summary>Notes the changes of the command that has just run. Call it for each command.</summary>
    public void OnExecuted(Command[] pipeline, int index, bool needsReport)
    {
        HashSet<string> changed = keys.ChangedKeys!;
        foreach (string key in changed)
        {
            bool isOnlyWriter = _writers.GetValueOrDefault(key, pipeline) == pipeline;
            _writers[key] = isOnlyWriter ? pipeline : null;
        }

        for (; _expiredCount < keys.ExpiredKeys.Count; _expiredCount++)
        {
            _writers[keys.ExpiredKeys[_expiredCount]] = null;
        }

        if (!needsReport)
        {
            return;
        }

        if (index == 0)
        {
            _reports[pipeline] = [];
        }

        // One key beyond the limit shows that the report is incomplete.
        List<ReportedKey> report = _reports[pipeline];
        IEnumerable<string> used = pipeline[index].AllKeys.Union(changed).Union(keys.QueriedKeys ?? []);
        foreach (string key in used.Take(Command.MaxKeys + 1 - report.Count))
        {
            bool isQueried = keys.QueriedKeys?.Contains(key) == true;
            report.Add(
                new ReportedKey(
                    index,
                    key,
                    changed.Contains(key),
                    Version: default,
                    keys.StoredVersionOf(key),
                    isQueried
                )
            );
        }
    }

    /// <summary>
    /// Returns the report on the first commands of a pipeline, after the versions are assigned. Returns null if the
    /// pipeline has not run in this batch, needs no report, or has too many keys.
    /// </summary>
    public KeyReport? ReportOf(Command[] pipeline, int commandCount)
    {
        if (!_reports.TryGetValue(pipeline, out List<ReportedKey>? report) || report.Count > Command.MaxKeys)
        {
            return null;
        }

        IEnumerable<ReportedKey> answered = report.TakeWhile(key => key.CommandIndex < commandCount);
        return new KeyReport(keys.Timeline, [.. answered.Select(key => Complete(key, pipeline))]);
    }

    private ReportedKey Complete(ReportedKey key, Command[] pipeline)
    {
        LogPosition version = keys.StoredVersionOf(key.Key);
        bool hasOtherWriter = _writers.GetValueOrDefault(key.Key, pipeline) != pipeline;
        return key with
        {
            IsChanged = key.IsChanged && version != key.Previous, // a command that fails rolls its changes back
            Version = version,
            Previous = hasOtherWriter ? null : key.Previous,
        };
    }
}
