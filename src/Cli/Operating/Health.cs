using Diststore.Client;

namespace Diststore.Cli.Operating;

/// <summary>Levels of health. The values are the exit codes of monitoring plugins.</summary>
internal enum HealthLevel
{
    /// <summary>No action is needed.</summary>
    Ok = 0,

    /// <summary>The cluster works, but may not survive another failure.</summary>
    Warning = 1,

    /// <summary>The cluster does not work, or its state is unknown.</summary>
    Critical = 2,
}

/// <summary>The size that a healthy cluster has.</summary>
/// <param name="Masters">The number of masters in sync.</param>
/// <param name="Nodes">The number of live nodes. Ignored if <c>NodeNames</c> is not empty.</param>
/// <param name="NodeNames">The names of the nodes that must be live; empty if only their number matters.</param>
/// <param name="Gateways">The number of gateways that are ready.</param>
internal sealed record ExpectedCluster(int Masters, int Nodes, string[] NodeNames, int Gateways = 0);

/// <summary>The health of a cluster.</summary>
/// <param name="Level">The worst level of the findings.</param>
/// <param name="Findings">The findings without final periods, the worst first.</param>
internal sealed record Health(HealthLevel Level, IReadOnlyList<string> Findings)
{
    /// <summary>One sentence that begins with the level.</summary>
    public string Summary =>
        $"{Level.ToString().ToUpperInvariant()}: {string.Join("; ", Findings)}.".ReplaceLineEndings(" ");

    /// <summary>Evaluates the state of a cluster.</summary>
    public static Health Of(ClusterState state, ExpectedCluster expected)
    {
        string[] errors = [.. FindErrors(state)];
        List<string> warnings = [.. FindWarnings(state, expected.Masters), .. FindAbsentNodes(state, expected)];
        int readyGateways = state.Gateways.Count(static gateway => gateway.IsReady);
        if (readyGateways < expected.Gateways)
        {
            warnings.Add($"{readyGateways} of {expected.Gateways} gateways are ready");
        }

        if (errors.Length > 0)
        {
            return new Health(HealthLevel.Critical, [.. errors, .. warnings]);
        }

        if (warnings.Count > 0)
        {
            return new Health(HealthLevel.Warning, warnings);
        }

        List<string> findings = [$"{ClusterText.DescribeMasters(state)}; {DescribeNodes(state.Nodes.Count)}"];
        if (expected.Gateways > 0)
        {
            findings.Add(readyGateways == 1 ? "1 gateway is ready" : $"{readyGateways} gateways are ready");
        }

        return new Health(HealthLevel.Ok, findings);
    }

    private static string DescribeNodes(int nodes) => nodes == 1 ? "1 node answers" : $"all {nodes} nodes answer";

    private static IEnumerable<string> FindErrors(ClusterState state)
    {
        if (state.Masters is null && !IsNewCluster(state))
        {
            yield return "there are no masters";
        }

        if (state.WritesRefusedBecause is { } because)
        {
            yield return $"writes are refused: {because}";
        }
    }

    // True if no node has ever seen a view. Such a cluster is healthy without masters, because its first request elects
    // them.
    private static bool IsNewCluster(ClusterState state) => state.Nodes.All(static node => node.Epoch == 0);

    private static IEnumerable<string> FindWarnings(ClusterState state, int expectedMasters)
    {
        bool lacksFailover = LacksExpectedFailover(state, expectedMasters);

        // If writes are refused for the same reason, FindErrors has reported that reason already.
        if (lacksFailover && !AreWritesRefusedBecauseOf(state, state.NoFailoverBecause!))
        {
            // During a failover or just after it, "no failover is possible" alone would read as if it had failed.
            bool acceptsWrites = state is { Masters: not null, WritesRefusedBecause: null };
            yield return acceptsWrites
                ? $"writes go on, but no failover is possible: {state.NoFailoverBecause}"
                : $"the cluster cannot survive another failure: {state.NoFailoverBecause}";
        }

        if (state.Masters is { } masters)
        {
            foreach (MissingNode missing in masters.Missing)
            {
                yield return $"{missing.Name} is {missing.StateText()}";
            }

            if (masters.Learner is { } learner)
            {
                yield return $"{learner} is still syncing";
            }

            // If lacksFailover is true, the finding about the failover covers this problem already.
            if (!lacksFailover && masters.InSync.Count < expectedMasters)
            {
                yield return masters.InSync.Count == 1
                    ? $"only {masters.InSync[0]} is in sync"
                    : "no master is in sync";
            }
        }

        foreach (NodeState unreachable in state.Nodes.Where(IsSilent))
        {
            yield return $"{unreachable.Name} does not answer";
        }

        foreach (string warning in state.Warnings)
        {
            yield return warning;
        }

        string[] releases =
        [
            .. state
                .Nodes.Where(static node => node.Version is not null)
                .Select(static node => (node.Name, Version: node.Version!))
                .Concat(state.Gateways.Select(static gateway => (Name: $"gateway {gateway.Name}", gateway.Version)))
                .GroupBy(static process => process.Version, static process => process.Name)
                .Select(static release => $"{release.Key} on {string.Join(" and ", release)}"),
        ];
        if (releases.Length > 1)
        {
            yield return $"versions differ, {string.Join(", ", releases)}";
        }

        // Excludes the masters in Masters.Missing, which have a finding of their own.
        bool IsSilent(NodeState node) => !node.IsReachable && !IsMissingMaster(state, node.Name);
    }

    private static bool LacksExpectedFailover(ClusterState state, int expectedMasters)
    {
        if (state.NoFailoverBecause is null)
        {
            return false;
        }

        // An unreachable registry is always reported. Even a cluster that expects only one master needs the registry,
        // because the master could not restart without it.
        if (!state.IsRegistryReachable)
        {
            return true;
        }

        return expectedMasters > 1 && state.Masters is not null;
    }

    private static bool AreWritesRefusedBecauseOf(ClusterState state, string reason) =>
        state.WritesRefusedBecause?.Contains(reason) == true;

    private static bool IsMissingMaster(ClusterState state, string name) =>
        state.Masters?.Missing.Any(node => node.Name == name) == true;

    // True if a warning concerns the named node. Each warning has the form "NAME: text".
    private static bool IsInWarnings(ClusterState state, string name) =>
        state.Warnings.Any(warning => warning.StartsWith($"{name}: ", StringComparison.Ordinal));

    // Reports expected nodes that are not live, unless another finding names them already.
    private static IEnumerable<string> FindAbsentNodes(ClusterState state, ExpectedCluster expected)
    {
        string[] expectedNames = expected.NodeNames;
        string[] live = [.. state.Nodes.Select(static node => node.Name)];
        string[] absent =
        [
            .. expectedNames.Except(live).Where(name => !IsMissingMaster(state, name) && !IsInWarnings(state, name)),
        ];
        if (absent.Length > 0)
        {
            yield return $"{string.Join(" and ", absent)} {(absent.Length == 1 ? "is" : "are")} not live";
        }
        else if (expectedNames.Length == 0 && live.Length < expected.Nodes)
        {
            yield return $"{live.Length} of {expected.Nodes} nodes are live: {string.Join(", ", live)}";
        }
    }
}
