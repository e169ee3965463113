using Diststore.Core.Model;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;
using Diststore.Gateway.Settings;
using Diststore.Server.Settings.Values;

namespace Diststore.Gateway.Tests;

/// <summary>A gateway without access tokens in front of nodes that have some.</summary>
public sealed class OpenGatewayCheckTests
{
    [Theory]
    [InlineData(false, false, true, false)]
    [InlineData(false, true, true, true)]
    [InlineData(true, false, true, true)]
    [InlineData(false, false, false, true)]
    public void A_gateway_is_not_more_open_than_its_nodes_unless_that_is_allowed(
        bool hasTokens,
        bool isAllowed,
        bool nodesHaveTokens,
        bool serves
    )
    {
        var nodes = new FakeNodes(
            new GatewaySettings { Security = { Tokens = hasTokens ? ["t"] : null, AllowOpenGateway = isAllowed } },
            "a"
        );
        Assert.Null(nodes.Pool.Choose(preferred: null));

        nodes.Report("a", state => state with { NodesWithTokens = nodesHaveTokens ? ["a"] : [] });

        Assert.Equal(serves, nodes.Store.NotReadyReason is null);
        Assert.Equal(serves, nodes.Pool.Choose(preferred: null) is not null);
    }

    [Fact]
    public async Task A_running_gateway_refuses_while_a_node_has_access_tokens()
    {
        var nodes = new FakeNodes(new GatewaySettings { LocalCache = { MaxBytes = ByteSize.FromMiB(1) } }, "b", "a");
        ClusterDiststore store = nodes.Store;
        var cached = new ReadOptions(MaxStale: TimeSpan.MaxValue, OnlyIfCached: true);
        nodes.Report("b");
        Assert.Equal(ReadOutcome.NotCached, (await store.GetAsync("key", cached)).Outcome);

        nodes.Report("a", static state => state with { NodesWithTokens = ["a"] });
        nodes.Report("b"); // b knows nothing of the tokens of a

        string?[] reasons =
        [
            (await store.GetAsync("key", cached)).Detail,
            (await nodes.Operators.GetLocalAsync("b", "key")).Detail,
            (await nodes.Operators.GetKeysAsync("b", after: null)).Refusal?.Text,
            (await store.WriteAsync(new Write("key", [1]))).Detail,
        ];
        Assert.All(reasons, static reason => Assert.Contains("Security:TokensFile", reason, StringComparison.Ordinal));
        Assert.Empty(nodes.Calls);

        nodes.Drop("a");
        nodes.Report("b");
        Assert.Null(store.NotReadyReason);
    }
}
