using Diststore.Core.Model.Health;
using Diststore.Server.Formats;

namespace Diststore.HttpApi.Responses;

/// <summary>Finds the problems of a cluster. Both <c>diststore check</c> and the dashboard show them.</summary>
internal static class ClusterFindings
{
    /// <summary>Returns the findings, the worst first.</summary>
    public static FindingBody[] Of(ClusterResponse cluster) =>
        [.. OfWrites(cluster), .. OfFailover(cluster), .. OfMasters(cluster), .. OfProcesses(cluster)];

    private static bool IsAboutOpenTime(string warning) => warning.Contains(RefusalText.TimeIsOpen);

    private static IEnumerable<FindingBody> OfWrites(ClusterResponse cluster)
    {
        // A new cluster is healthy without masters, because its first request elects them.
        bool isNew = cluster.Nodes.All(static node => node.Epoch == 0);
        if (cluster.Masters is null && !isNew)
        {
            yield return new("there are no masters", Critical: true);
        }

        if (cluster.WritesRefusedBecause is { } reason)
        {
            yield return new($"writes are refused: {reason}", Critical: true);
        }

        foreach (string warning in cluster.Warnings.Where(IsAboutOpenTime))
        {
            yield return new(warning);
        }
    }

    private static IEnumerable<FindingBody> OfFailover(ClusterResponse cluster)
    {
        // If writes are refused for the same reason, OfWrites has reported that reason already.
        if (cluster.NoFailoverBecause is not { } reason || cluster.WritesRefusedBecause?.Contains(reason) == true)
        {
            yield break;
        }

        // During a failover or just after it, "no failover is possible" alone would read as if it had failed.
        bool acceptsWrites = cluster is { Masters: not null, WritesRefusedBecause: null };
        string assurance = cluster.Warnings.Any(IsAboutOpenTime) ? "" : "writes go on, but ";
        string text = acceptsWrites
            ? $"{assurance}no failover is possible: {reason}"
            : $"the cluster cannot survive another failure: {reason}";
        if (!cluster.RegistryReachable)
        {
            // Even a cluster with only one master needs the registry, because the master could not restart without it.
            yield return new(text);
        }
        else if (cluster.Masters is not null)
        {
            yield return new(text, ExpectedMasters: 2);
        }
    }

    private static IEnumerable<FindingBody> OfMasters(ClusterResponse cluster)
    {
        if (cluster.Masters is not { } masters)
        {
            yield break;
        }

        if (masters is { Writable: true, Witness: { } witness })
        {
            string recovery = masters.FormerMaster is { } former
                ? $"from which {former} can recover if it keeps its disk"
                : $"but only {masters.Primary} has the older data";
            yield return new($"each write is on two disks: {witness} is the witness, {recovery}", ExpectedMasters: 2);
        }
        else if (masters is { Writable: true, Secondary: null })
        {
            yield return new("writes are on one disk", ExpectedMasters: 2);
        }

        foreach (MissingBody missing in masters.Missing)
        {
            string state = missing.Maintenance ? "in maintenance" : "missing";
            yield return new($"{missing.Name} is {state} since {Rfc3339.Format(missing.Since)}");
        }

        // The reason for the refused writes describes a recovery.
        if (masters is { Learner: { } learner, Recovering: false })
        {
            yield return new($"{learner} is still syncing");
        }

        // These conditions leave out the cases that the finding of OfFailover covers.
        if (masters.InSync is [string only] && cluster.FailoverPossible)
        {
            yield return new($"only {only} is in sync", ExpectedMasters: 2);
        }

        if (masters.InSync is [] && (cluster.FailoverPossible || cluster.RegistryReachable))
        {
            yield return new("no master is in sync", ExpectedMasters: cluster.FailoverPossible ? null : 1);
        }
    }

    private static IEnumerable<FindingBody> OfProcesses(ClusterResponse cluster)
    {
        // A missing master has a finding of its own.
        IEnumerable<string> missing = cluster.Masters?.Missing.Select(static master => master.Name) ?? [];
        foreach (NodeBody silent in cluster.Nodes.Where(node => !node.Reachable && !missing.Contains(node.Name)))
        {
            yield return new($"{silent.Name} does not answer");
        }

        foreach (string warning in cluster.Warnings.Where(static warning => !IsAboutOpenTime(warning)))
        {
            yield return new(warning);
        }

        string[] releases =
        [
            .. cluster
                .Nodes.Where(static node => node.Version is not null)
                .Select(static node => (node.Name, Version: node.Version!))
                .Concat(cluster.Gateways.Select(static gateway => (Name: $"gateway {gateway.Name}", gateway.Version)))
                .GroupBy(static process => process.Version, static process => process.Name)
                .Select(static release => $"{release.Key} on {string.Join(" and ", release)}"),
        ];
        if (releases.Length > 1)
        {
            yield return new($"versions differ, {string.Join(", ", releases)}");
        }
    }
}
