using Diststore.Core.Model.Configuration;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;
using Diststore.Gateway.Settings;
using Diststore.Server.Settings.Values;
using Diststore.Tests.Common;
using Microsoft.Extensions.Configuration;

namespace Diststore.Gateway.Tests;

/// <summary>A gateway without access tokens in front of nodes that have some.</summary>
public sealed class OpenGatewayTests
{
    private static readonly ClusterConfiguration Open = ClusterConfiguration.Empty with { Version = new(1, 1) };
    private static readonly ClusterConfiguration Protected = Open.With(TestConfiguration.Line("ann", "admin", "one"));

    [Theory]
    [InlineData(false, true, false)]
    [InlineData(true, false, false)]
    [InlineData(true, true, true)]
    [InlineData(false, false, true)]
    public void A_gateway_serves_only_if_it_agrees_with_its_cluster(bool requiresTokens, bool isProtected, bool serves)
    {
        IConfiguration settings = new ConfigurationBuilder()
            .AddCommandLine([$"--Diststore:Security:RequireTokens={requiresTokens}"])
            .Build();
        var nodes = new FakeNodes(GatewaySettings.Read(settings), "a");
        Assert.Null(nodes.Pool.Choose(preferred: null));

        nodes.Report("a", configuration: isProtected ? Protected : Open);

        Assert.Equal(serves, nodes.Store.NotReadyReason is null);
        Assert.Equal(serves, nodes.Pool.Choose(preferred: null) is not null);
    }

    [Fact]
    public async Task A_running_gateway_refuses_once_its_cluster_has_access_tokens()
    {
        var nodes = new FakeNodes(new GatewaySettings { LocalCache = { MaxBytes = ByteSize.FromMiB(1) } }, "b", "a");
        ClusterDiststore store = nodes.Store;
        var cached = new ReadOptions(MaxStale: TimeSpan.MaxValue, OnlyIfCached: true);
        nodes.Report("b");
        Assert.Equal(ReadOutcome.NotCached, (await store.GetAsync("key", cached)).Outcome);

        nodes.Report("a", configuration: Protected);
        nodes.Report("b", configuration: Open); // b is behind

        string?[] reasons =
        [
            (await store.GetAsync("key", cached)).Detail,
            (await nodes.Operators.GetLocalAsync("b", "key")).Detail,
            (await nodes.Operators.GetKeysAsync("b", after: null)).Refusal?.Text,
            (await store.WriteAsync(new Write("key", [1]))).Detail,
        ];
        Assert.All(reasons, static reason => Assert.Contains("RequireTokens=true", reason, StringComparison.Ordinal));
        Assert.Empty(nodes.Calls);

        nodes.Drop("a");
        nodes.Report("b");
        Assert.NotNull(store.NotReadyReason);
    }
}
