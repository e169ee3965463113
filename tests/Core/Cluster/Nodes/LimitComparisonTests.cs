using Diststore.Core.Model;
using Diststore.Core.Model.Health;

namespace Diststore.Core.Tests.Cluster.Nodes;

/// <summary>The warning about processes with different limits.</summary>
public sealed class LimitComparisonTests
{
    // Each character is one process: a digit is its limit, and '?' means that it reports none.
    [Theory]
    [InlineData("111", "1", null)]
    [InlineData("1?1", "?", null)]
    [InlineData("112", "1", "n2: Size is 2, but 1 at n0, n1, gateway g0")]
    [InlineData("11", "12", "gateway g1: Size is 2, but 1 at n0, n1, gateway g0")]
    [InlineData("1123", "", "n2: Size is 2, but 3 at n3 and 1 at n0, n1")]
    [InlineData("111112", "", "n5: Size is 2, but 1 at n0, n1, n2, n3, n4")]
    public void Processes_with_different_limits_are_named(string nodes, string gateways, string? expected) =>
        Assert.Equal(expected, Finding(nodes, gateways));

    [Fact]
    public void The_warning_stays_short_with_a_hundred_nodes() =>
        Assert.Equal(
            "n0, n10, n20, n30, n40 and 5 more: Size is 0, but 1 at n1, n11, n21, n31, n41 and 5 more "
                + "and 2 at n2, n12, n22, n32, n42 and 5 more",
            Finding(string.Concat(Enumerable.Repeat("0123456789", 10)), "")
        );

    // Returns the warning without its advice.
    private static string? Finding(string nodes, string gateways) =>
        LimitComparison.FindWarnings(nodes.Select(Node), gateways.Select(Gateway)).SingleOrDefault()?.Split(';')[0];

    private static NodeStatus Node(char limit, int number) =>
        new($"n{number}", NodeRole.Cache, limit != '?', 0, default, default, 0, Limits: LimitsOf(limit));

    private static GatewayStatus Gateway(char limit, int number) =>
        new($"g{number}", "", "", [], [], IsReady: true, LimitsOf(limit));

    private static Dictionary<string, string>? LimitsOf(char limit) =>
        limit == '?' ? null : new() { ["Size"] = $"{limit}", ["Time"] = "the same everywhere" };
}
