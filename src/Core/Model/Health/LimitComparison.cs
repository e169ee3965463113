namespace Diststore.Core.Model.Health;

/// <summary>Compares the limits that each process takes from its own settings, but that must be equal.</summary>
public static class LimitComparison
{
    // These limits keep a warning short.
    private const int MaxValues = 3;
    private const int MaxNamesOfValue = 5;

    /// <summary>Returns a warning for each limit that differs. The rarest value comes first.</summary>
    public static IEnumerable<string> FindWarnings(IEnumerable<NodeStatus> nodes, IEnumerable<GatewayStatus> gateways)
    {
        var ofNodes = nodes.SelectMany(static node => LimitsOf(node.Name, node.Limits));
        var ofGateways = gateways.SelectMany(static gateway => LimitsOf($"gateway {gateway.Name}", gateway.Limits));
        foreach (IGrouping<string, Limit> setting in ofNodes.Concat(ofGateways).GroupBy(static limit => limit.Name))
        {
            var values = setting.GroupBy(static limit => limit.Value).OrderBy(Enumerable.Count).ToArray();
            if (values.Length > 1)
            {
                var others = values.Take(1..MaxValues).Select(static value => $"{value.Key} at {NamesOf(value)}");
                yield return $"{NamesOf(values[0])}: {setting.Key} is {values[0].Key}, "
                    + $"but {string.Join(" and ", others)}; give all processes the same value";
            }
        }
    }

    private static IEnumerable<Limit> LimitsOf(string process, Dictionary<string, string>? limits) =>
        limits?.Select(limit => new Limit(process, limit.Key, limit.Value)) ?? [];

    private static string NamesOf(IGrouping<string, Limit> value)
    {
        string names = string.Join(", ", value.Take(MaxNamesOfValue).Select(static limit => limit.Process));
        int unnamed = value.Count() - MaxNamesOfValue;
        return unnamed > 0 ? $"{names} and {unnamed} more" : names;
    }

    private sealed record Limit(string Process, string Name, string Value);
}
