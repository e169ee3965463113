using Diststore.Cli.Invocation;
using Diststore.Client;

namespace Diststore.Cli.Configuring;

/// <summary>The deployments that a rollback of a prefix undoes: one, and all after it.</summary>
/// <param name="FirstId">The id of the first.</param>
/// <param name="Time">Its time.</param>
/// <param name="Changes">The number of their changes; null if one of them has keys outside of the prefix too.</param>
internal sealed record UndoneDeployments(string FirstId, DateTimeOffset Time, long? Changes)
{
    /// <summary>Selects the deployments. Returns null if none follows <paramref name="keptId"/>.</summary>
    /// <param name="listed">The deployments that can have changed keys with the prefix.</param>
    /// <param name="history">The histories of these keys.</param>
    /// <param name="prefix">The prefix.</param>
    /// <param name="keptId">The last deployment that stays; null to undo the last one.</param>
    /// <exception cref="CommandFailedException">There is no such deployment, or it has left no whole state.</exception>
    public static UndoneDeployments? Select(
        DeploymentBody[] listed,
        HistoryResponse history,
        string prefix,
        string? keptId
    )
    {
        // A deployment of a wider prefix counts only if it has changed these keys. The token may not be allowed to list it.
        ILookup<string, RecordBody> records = history
            .Keys.SelectMany(static key => key.Records)
            .Where(static record => record.Deployment is not null)
            .ToLookup(static record => record.Deployment!);
        IEnumerable<DeploymentBody> unlisted = records.Select(static own => new DeploymentBody(
            own.Key,
            Prefix: "",
            own.Min(static record => record.Time),
            Token: null,
            Changes: -1,
            Complete: true,
            new()
        ));
        DeploymentBody[] all =
        [
            .. listed
                .Where(one => IsWithin(one) || records.Contains(one.Id) || one.Id == keptId)
                .UnionBy(unlisted, static one => one.Id)
                .OrderByDescending(static one => SequenceOf(one.Id)),
        ];
        DeploymentBody[] undone = keptId is null ? Last(all) : After(all, keptId);
        bool areCounted = Array.TrueForAll(undone, one => IsWithin(one) && one.Changes >= 0);
        return undone is [.., var first]
            ? new(first.Id, first.Time, areCounted ? undone.Sum(static one => one.Changes) : null)
            : null;

        bool IsWithin(DeploymentBody deployment) => deployment.Prefix.StartsWith(prefix, StringComparison.Ordinal);
    }

    /// <summary>Returns whether one of the deployments has made a change.</summary>
    public bool HasMade(RecordBody record) => record.Deployment is { } id && SequenceOf(id) >= SequenceOf(FirstId);

    /// <summary>Returns whether a change is newer than the first deployment.</summary>
    public bool Precedes(RecordBody record) => SequenceOf(record.Version) > SequenceOf(FirstId);

    private static long SequenceOf(string version) => EntryVersion.Parse(version).Position!.Value.Sequence;

    private static DeploymentBody[] Last(DeploymentBody[] all)
    {
        DeploymentBody newest = all.FirstOrDefault() ?? throw Missing("deployment");

        // A rollback that has broken off goes on. Undoing it would bring the bad deployment back.
        if (newest is { Complete: false, Note.Undoes: { } target })
        {
            int index = Array.FindIndex(all, one => one.Id == target);
            return index >= 0 ? all[..(index + 1)] : throw Missing($"deployment {target}");
        }

        // The state before a repeat is the mix that its broken attempts have left.
        return [newest, .. all.Skip(1).TakeWhile(one => !one.Complete && one.Prefix == newest.Prefix)];
    }

    private static DeploymentBody[] After(DeploymentBody[] all, string id)
    {
        int index = Array.FindIndex(all, one => one.Id == id);
        DeploymentBody kept = all.ElementAtOrDefault(index) ?? throw Missing($"deployment {id}");
        return kept.Complete ? all[..index] : throw PastStates.Refusal($"the deployment {id} was never completed");
    }

    private static CommandFailedException Missing(string what) =>
        PastStates.Refusal(
            $"this prefix has no {what}; see 'diststore history --prefix PREFIX --deployments', or give --to a time"
        );
}
