using Diststore.Cluster.Registry;
using Microsoft.Extensions.Logging;

namespace Diststore.Core.Tests.Cluster.Registry;

/// <content>The registry's log while its storage refuses views.</content>
public sealed partial class RegistryTests
{
    [Fact, Trait("Category", "long")]
    public async Task A_storage_that_refuses_views_is_logged_once_per_reason_and_at_the_end()
    {
        var log = new Lines();
        MasterRegistry registry = Begin(log: log);
        _nodes.Add("a", keys: 1);
        _nodes.Add("b").IsSilent = true;
        _nodes.Store(_nodes["a"], _nodes["b"], inSync: true);
        foreach (string reason in (string[])["out of memory", "read only"])
        {
            _nodes.RefusalReason = reason;
            for (int i = 0; i < 20; i++)
            {
                _time.Advance(MasterRegistry.TickPeriod);
                await registry.TickAsync();
            }
        }

        _nodes.RefusalReason = null;
        await registry.TickAsync();
        Assert.Equal([103, 103, 105, 100], log.Events.Where(static id => id != 104)); // 104: a node did not answer
    }

    private sealed class Lines : ILogger<MasterRegistry>
    {
        public List<int> Events { get; } = [];

        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) => true;

        public void Log<TState>(
            LogLevel logLevel,
            EventId eventId,
            TState state,
            Exception? exception,
            Func<TState, Exception?, string> formatter
        ) => Events.Add(eventId.Id);
    }
}
