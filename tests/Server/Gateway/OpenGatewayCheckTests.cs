using System.Collections.Concurrent;
using Diststore.Core.Model;
using Diststore.Core.Model.Health;
using Diststore.Gateway;
using Diststore.Gateway.Settings;
using Microsoft.Extensions.Logging;

namespace Diststore.Server.Tests.Gateway;

/// <summary>The warning of a gateway without access tokens in front of nodes that have some.</summary>
public sealed class OpenGatewayCheckTests
{
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(20);

    [Theory]
    [InlineData(false, true, true)]
    [InlineData(true, true, false)]
    [InlineData(false, false, false)]
    public async Task A_gateway_that_is_more_open_than_its_nodes_warns(bool hasTokens, bool nodesHaveTokens, bool warns)
    {
        var nodes = new FakeNodes("a");
        nodes["a"].Answer = (method, _) =>
            method != "GetStatusAsync"
                ? null
                : new ClusterStatus(
                    null,
                    [new NodeStatus("a", NodeRole.Cache, true, 0, default, default, 0, RequiresToken: nodesHaveTokens)],
                    "a",
                    Availability.Joined
                );
        var log = new Messages();
        var settings = new GatewaySettings { Security = { Tokens = hasTokens ? ["t"] : null } };
        using var check = new OpenGatewayCheck(settings, nodes.Store, nodes.Time, log);
        await check.StartAsync(CancellationToken.None);
        await check.ExecuteTask!.WaitAsync(Deadline);
        Assert.Equal(
            warns,
            log.Written.Any(static message => message.Contains("these nodes do: a.", StringComparison.Ordinal))
        );
    }

    private sealed class Messages : ILogger<OpenGatewayCheck>
    {
        public ConcurrentQueue<string> Written { get; } = new();

        public void Log<TState>(
            LogLevel logLevel,
            EventId eventId,
            TState state,
            Exception? exception,
            Func<TState, Exception?, string> formatter
        ) => Written.Enqueue(formatter(state, exception));

        public bool IsEnabled(LogLevel logLevel) => true;

        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => null;
    }
}
