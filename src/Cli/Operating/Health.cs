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

/// <summary>The health of a cluster.</summary>
/// <param name="Level">The worst level of the findings.</param>
/// <param name="Findings">The findings without final periods, the worst first.</param>
internal sealed record Health(HealthLevel Level, IReadOnlyList<string> Findings)
{
    /// <summary>One sentence that begins with the level.</summary>
    public string Summary =>
        $"{Level.ToString().ToUpperInvariant()}: {string.Join("; ", Findings)}.".ReplaceLineEndings(" ");

    /// <summary>Evaluates the state of a cluster.</summary>
    /// <param name="state">The state.</param>
    /// <param name="masters">The expected number of masters in sync.</param>
    /// <param name="nodes">The expected number of live nodes.</param>
    /// <param name="names">The expected names of the nodes, if given.</param>
    public static Health Of(ClusterState state, int masters, int nodes, string[] names)
    {
        string[] broken = [.. FindErrors(state)];
        string[] weak = [.. FindWarnings(state, masters), .. FindLostNodes(state, nodes, names)];
        return broken.Length > 0 ? new Health(HealthLevel.Critical, [.. broken, .. weak])
            : weak.Length > 0 ? new Health(HealthLevel.Warning, weak)
            : new Health(HealthLevel.Ok, [$"{ClusterText.Masters(state)}; {Count(state.Nodes.Count)}"]);
    }

    private static string Count(int nodes) => nodes == 1 ? "1 node answers" : $"all {nodes} nodes answer";

    private static IEnumerable<string> FindErrors(ClusterState state)
    {
        if (state.Masters is null && !IsNew(state))
        {
            yield return "there are no masters";
        }

        if (state.WritesRefusedBecause is { } because)
        {
            yield return $"writes are refused: {because}";
        }
    }

    // No node knows of any masters.
    private static bool IsNew(ClusterState state) => state.Nodes.All(static node => node.Epoch == 0);

    private static IEnumerable<string> FindWarnings(ClusterState state, int masters)
    {
        // A lone node has no failover. Without the registry it could not even restart.
        bool isFailoverMissed =
            state.NoFailoverBecause is not null
            && (!state.IsRegistryReachable || (masters > 1 && state.Masters is not null));
        if (
            isFailoverMissed
            && state.WritesRefusedBecause?.Contains(state.NoFailoverBecause!, StringComparison.Ordinal) != true
        )
        {
            yield return $"no failover is possible: {state.NoFailoverBecause}";
        }

        if (state.Masters is { } elected)
        {
            foreach (MissingNode missing in elected.Missing)
            {
                yield return $"{missing.Name} is {missing.StateText()}";
            }

            if (elected.Learner is { } learner)
            {
                yield return $"{learner} is still syncing";
            }

            if (!isFailoverMissed && elected.InSync.Count < masters)
            {
                yield return $"{(elected.InSync is [var master] ? $"only {master}" : "no master")} is in sync";
            }
        }

        foreach (NodeState silent in state.Nodes.Where(node => !node.IsReachable && !IsMissing(state, node.Name)))
        {
            yield return $"{silent.Name} does not answer";
        }

        foreach (string warning in state.Warnings)
        {
            yield return warning;
        }

        string[] releases =
        [
            .. state
                .Nodes.Where(static node => node.Version is not null)
                .GroupBy(static node => node.Version, static node => node.Name)
                .Select(static release => $"{release.Key} on {string.Join(" and ", release)}"),
        ];
        if (releases.Length > 1)
        {
            yield return $"versions differ, {string.Join(", ", releases)}";
        }
    }

    private static bool IsMissing(ClusterState state, string name) =>
        state.Masters?.Missing.Any(node => node.Name == name) == true;

    private static bool IsInWarnings(ClusterState state, string name) =>
        state.Warnings.Any(warning => warning.StartsWith($"{name}: ", StringComparison.Ordinal));

    private static IEnumerable<string> FindLostNodes(ClusterState state, int nodes, string[] names)
    {
        string[] live = [.. state.Nodes.Select(static node => node.Name)];
        string[] lost = [.. names.Except(live).Where(name => !IsMissing(state, name) && !IsInWarnings(state, name))];
        if (lost.Length > 0)
        {
            yield return $"{string.Join(" and ", lost)} {(lost.Length == 1 ? "is" : "are")} not live";
        }
        else if (names.Length == 0 && live.Length < nodes)
        {
            yield return $"{live.Length} of {nodes} nodes are live: {string.Join(", ", live)}";
        }
    }
}
