using System.Text;
using Diststore.Cli.Invocation;
using Diststore.Core.Model;
using Diststore.Tests.Common.Http;

namespace Diststore.Client.Tests.Cli;

public sealed class EventsCommandTests : IAsyncLifetime
{
    private TestServer _server = null!;

    public async ValueTask InitializeAsync()
    {
        _server = await TestServer.StartAsync();
        _server.Store.Events.AddRange([
            Event("2", "took-over", EventLevel.Warning, "b took over from a", "a stopped\nanswering"),
            Event("1", "joined", EventLevel.Good, "a joined"),
        ]);
    }

    public ValueTask DisposeAsync() => _server.DisposeAsync();

    [Fact]
    public async Task The_newest_event_is_the_last_line()
    {
        Assert.Equal(
            """
            2026-01-02T03:04:05.000Z  good     a joined
            2026-01-02T03:04:05.000Z  warning  b took over from a: a stopped\nanswering

            """,
            (await CliRun.OfAsync(_server, "events", "-o", "table")).Output
        );
        Assert.Equal(
            "2026-01-02T03:04:05.000Z\tb\ttook-over\twarning\tb took over from a\ta stopped\\nanswering\n",
            (await CliRun.OfAsync(_server, "events", "--limit", "1")).Output
        );
        Assert.EndsWith(
            """
            {"id":"1","time":"2026-01-02T03:04:05.000Z","node":"b","kind":"joined","level":"good","text":"a joined","detail":null}
            """,
            (await CliRun.OfAsync(_server, "events", "-o", "json")).Output.Split('\n')[0],
            StringComparison.Ordinal
        );
        Assert.Equal(ExitCode.Usage, (await CliRun.OfAsync(_server, "events", "--limit", "1001")).Code);
    }

    [Fact]
    public async Task New_events_follow_until_an_interrupt()
    {
        using var interrupt = new CancellationTokenSource();
        using var output = new MemoryStream();
        _server.Store.OnEventsRead = () =>
        {
            string shown = Encoding.UTF8.GetString(output.ToArray());
            if (shown.Contains("b took over", StringComparison.Ordinal) && _server.Store.Events.Count == 2)
            {
                _server.Store.Events.Insert(1, Event("0", "lost", EventLevel.Bad, "a is lost", null)); // arrives late
            }
            else if (shown.Contains("a is lost", StringComparison.Ordinal))
            {
                interrupt.Cancel();
            }
        };
        CliRun run = await new Surroundings { Interrupt = interrupt.Token, Output = output }.RunAsync(
            _server,
            "events",
            "--follow",
            "--limit",
            "1"
        );
        Assert.Equal(0, run.Code);
        Assert.Equal(
            ["b took over from a", "a is lost"],
            run.Output.Split('\n', StringSplitOptions.RemoveEmptyEntries).Select(static line => line.Split('\t')[4])
        );
    }

    private static Core.Model.ClusterEvent Event(
        string id,
        string kind,
        EventLevel level,
        string text,
        string? detail = null
    ) => new(id, FakeCluster.Since, "b", kind, level, text, detail);
}
