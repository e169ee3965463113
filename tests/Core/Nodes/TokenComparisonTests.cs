using Diststore.Core.Model;
using Diststore.Core.Model.Health;

namespace Diststore.Core.Tests.Nodes;

/// <summary>The warning about processes with different access tokens.</summary>
public sealed class TokenComparisonTests
{
    private const string Differ = ": the access tokens differ from those of ";

    // Each character is one process: a digit is its digest, '-' means no tokens, and '?' means no reply.
    [Theory]
    [InlineData("111", "1", null)]
    [InlineData("---", "-", null)]
    [InlineData("1?1", "", null)]
    [InlineData("111", "-", null)] // an open gateway has a warning of its own
    [InlineData("---", "11", null)]
    [InlineData("112", "1", $"n2{Differ}n0, n1, gateway g0")]
    [InlineData("11", "12", $"gateway g1{Differ}n0, n1, gateway g0")]
    [InlineData("1-1", "", $"n1 (no tokens){Differ}n0, n2")]
    [InlineData("--", "12", $"gateway g0{Differ}gateway g1")]
    [InlineData("1123", "", $"n2{Differ}n3 and from those of n0, n1")]
    [InlineData("111112", "", $"n5{Differ}n0, n1, n2, n3, n4")]
    public void Processes_with_different_tokens_are_named(string nodes, string gateways, string? expected) =>
        Assert.Equal(expected, Finding(nodes, gateways));

    [Fact]
    public void The_warning_stays_short_with_a_hundred_nodes()
    {
        Assert.Equal($"n99{Differ}n0, n1, n2, n3, n4 and 94 more", Finding(new string('1', 99) + "2", ""));
        Assert.Equal(
            $"n0, n10, n20, n30, n40 and 5 more{Differ}n1, n11, n21, n31, n41 and 5 more "
                + "and from those of n2, n12, n22, n32, n42 and 5 more (10 different sets in all)",
            Finding(string.Concat(Enumerable.Repeat("0123456789", 10)), "")
        );
    }

    // Returns the warning without its consequence and its advice.
    private static string? Finding(string nodes, string gateways) =>
        TokenComparison.FindWarning(nodes.Select(Node), gateways.Select(Gateway))?.Split(", so")[0];

    private static NodeStatus Node(char state, int number) =>
        new($"n{number}", NodeRole.Cache, state != '?', 0, default, default, 0, TokensDigest: DigestOf(state));

    private static GatewayStatus Gateway(char state, int number) =>
        new($"g{number}", "", "", [], RequiresToken: state != '-', [], IsReady: true, DigestOf(state));

    private static ulong? DigestOf(char state) => char.IsAsciiDigit(state) ? state : null;
}
