using Diststore.Core.Model;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;

namespace Diststore.Server.Tests.HttpApi.Endpoints;

/// <summary><c>GET /v1/events</c>, and the requests of operators that become events.</summary>
public sealed class EventRoutesTests : IAsyncLifetime
{
    private static readonly DateTimeOffset At = new(2026, 12, 21, 10, 32, 4, 120, TimeSpan.Zero);

    private static readonly string[] Tokens = [TestConfiguration.Line("ann", "admin", "token-one")];
    private TestServer _server = null!;

    public async ValueTask InitializeAsync() =>
        _server = await TestServer.StartAsync(options => options.UseTokens(Tokens));

    public async ValueTask DisposeAsync() => await _server.DisposeAsync();

    [Fact]
    public async Task Events_are_shown_as_described()
    {
        _server.Store.Events.AddRange([
            new ClusterEvent(
                "b-1",
                At,
                "b",
                "took-over",
                EventLevel.Warning,
                "b took over from a",
                "a stopped answering"
            ),
            new ClusterEvent("a-1", At, "a", "joined", EventLevel.Good, "a joined the cluster"),
        ]);
        Answer all = await SendAsync("GET", "/v1/events");
        Assert.Equal(
            """
            {"node":"n1","events":[{"id":"b-1","time":"2026-12-21T10:32:04.120Z","node":"b","kind":"took-over","level":"warning","text":"b took over from a",
            "detail":"a stopped answering"},{"id":"a-1","time":"2026-12-21T10:32:04.120Z","node":"a","kind":"joined","level":"good",
            "text":"a joined the cluster","detail":null}],"lastBackup":null}
            """.ReplaceLineEndings(""),
            all.Body
        );
        Assert.Null(
            new Description((await SendAsync("GET", "/openapi/v1.json")).Body).ProblemWith("GET", "/v1/events", all)
        );
        Assert.DoesNotContain("a-1", (await SendAsync("GET", "/v1/events?limit=1")).Body, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Without_a_node_the_events_are_unavailable()
    {
        _server.Store.IsSilent = true;
        Assert.Equal(503, (await SendAsync("GET", "/v1/events")).Status);
    }

    [Theory]
    [InlineData("?limit=0")]
    [InlineData("?limit=1001")]
    [InlineData("?limit=-1")]
    [InlineData("?limit=")]
    [InlineData("?limit=all")]
    [InlineData("?since=1")]
    public async Task Invalid_parameters_are_refused(string query) =>
        Assert.Equal(400, (await SendAsync("GET", $"/v1/events{query}")).Status);

    [Fact]
    public async Task Requests_of_operators_are_reported_with_the_name_of_the_token()
    {
        await SendAsync("POST", "/v1/cluster/step-down");
        await SendAsync("POST", "/v1/cluster/maintenance?node=n1&for=60");
        await SendAsync("POST", "/v1/cluster/force-election?node=n1");
        _server.Store.RoleAnswer = new RoleResult(new Refusal(RefusalCode.NotAllowed, "refused"), Node: "n1");
        await SendAsync("POST", "/v1/cluster/step-down");
        Assert.Equal(
            [
                new OperatorRequest(OperatorAction.StepDown, "n1", "ann"),
                new OperatorRequest(OperatorAction.Maintenance, "n1", "ann", TimeSpan.FromMinutes(1)),
                new OperatorRequest(OperatorAction.ForceElection, "n1", "ann"),
            ],
            _server.Store.Reported
        );
    }

    private Task<Answer> SendAsync(string method, string target) =>
        _server.SendAsync(method, target, "Authorization: Bearer token-one\r\n");
}
