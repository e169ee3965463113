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

    /// <summary>Combines the server's findings with those that depend on the expected size.</summary>
    public static Health Of(ClusterState state, ExpectedCluster expected)
    {
        IReadOnlyList<Finding> reported = state.Findings
            ?? [new("the server is too old for this check", Critical: true)];
        Finding[] found =
        [
            .. reported.Where(finding =>
                finding.ExpectedMasters is null || finding.ExpectedMasters == expected.Masters
            ),
        ];
        List<string> problems = [.. found.Select(static finding => finding.Text), .. FindAbsentNodes(state, expected)];
        int readyGateways = state.Gateways.Count(static gateway => gateway.IsReady);
        if (readyGateways < expected.Gateways)
        {
            problems.Add($"{readyGateways} of {expected.Gateways} gateways are ready");
        }

        if (problems.Count > 0)
        {
            bool isCritical = found.Any(static finding => finding.Critical);
            return new Health(isCritical ? HealthLevel.Critical : HealthLevel.Warning, problems);
        }

        List<string> findings = [$"{ClusterText.DescribeMasters(state)}; {DescribeNodes(state.Nodes.Count)}"];
        if (expected.Gateways > 0)
        {
            findings.Add(readyGateways == 1 ? "1 gateway is ready" : $"{readyGateways} gateways are ready");
        }

        return new Health(HealthLevel.Ok, findings);
    }

    public Health WithWarning(string finding) =>
        Level == HealthLevel.Ok ? new(HealthLevel.Warning, [finding]) : new(Level, [.. Findings, finding]);

    private static string DescribeNodes(int nodes) => nodes == 1 ? "1 node answers" : $"all {nodes} nodes answer";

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
