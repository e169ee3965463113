using System.Net;
using Diststore.Core.Model;
using Diststore.Server.Calls;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;

namespace Diststore.Server.Tests.HttpApi.Endpoints;

/// <summary>Changes of the masters by an operator.</summary>
public sealed class RoleTests : IAsyncLifetime
{
    private TestServer _server = null!;

    public async ValueTask InitializeAsync() => _server = await TestServer.StartAsync();

    public async ValueTask DisposeAsync() => await _server.DisposeAsync();

    [Theory]
    [InlineData("/v1/cluster/step-down", "step-down ")]
    [InlineData("/v1/cluster/step-down?node=n2", "step-down n2")]
    [InlineData("/v1/cluster/maintenance?node=n2&for=600", "maintain n2 600")]
    [InlineData("/v1/cluster/maintenance?node=n2&for=0", "maintain n2 0")]
    [InlineData("/v1/cluster/maintenance?node=n2&for=86400", "maintain n2 86400")]
    [InlineData("/v1/cluster/force-election?node=n2", "force n2 False")]
    [InlineData("/v1/cluster/force-election?node=n2&accept-data-loss=yes", "force n2 True")]
    public async Task A_successful_change_returns_the_clusters_state(string target, string wish)
    {
        HttpResponseMessage answer = await _server.Client.PostAsync(new Uri(target, UriKind.Relative), null);

        Assert.Equal(HttpStatusCode.OK, answer.StatusCode);
        Assert.Equal([wish], _server.Store.RoleWishes);
        Assert.Contains("\"primary\"", await answer.Content.ReadAsStringAsync(), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(RefusalCode.NotAllowed, HttpStatusCode.Conflict)]
    [InlineData(RefusalCode.UnknownNode, HttpStatusCode.NotFound)]
    [InlineData(null, HttpStatusCode.ServiceUnavailable)]
    public async Task A_rejected_change_returns_the_reason(RefusalCode? code, HttpStatusCode status)
    {
        _server.Store.RoleAnswer = code is { } refused
            ? RoleResult.Refused(refused, "not now")
            : new RoleResult(Doubt: "not now");
        foreach (
            string target in new[]
            {
                "/v1/cluster/step-down?node=n2",
                "/v1/cluster/maintenance?node=n2&for=1",
                "/v1/cluster/force-election?node=n2",
            }
        )
        {
            HttpResponseMessage answer = await _server.Client.PostAsync(new Uri(target, UriKind.Relative), null);
            Assert.Equal(status, answer.StatusCode);
            Assert.Equal("application/problem+json", answer.Content.Headers.ContentType?.MediaType);
            string expected = code == RefusalCode.UnknownNode ? "n2" : "not now";
            Assert.Contains(expected, await answer.Content.ReadAsStringAsync(), StringComparison.Ordinal);
        }

        Assert.Equal(3, _server.Store.RoleWishes.Count);
    }

    [Theory]
    [InlineData(true, HttpStatusCode.OK)]
    [InlineData(false, HttpStatusCode.Conflict)]
    public async Task A_step_down_waits_a_limited_time_for_a_master_that_syncs(bool syncEnds, HttpStatusCode status)
    {
        var time = new TestTime();
        await using TestServer server = await TestServer.StartAsync(time: time);
        server.Store.RoleAnswer = RoleResult.Refused(RefusalCode.Busy, "n2 still syncs");

        Task<Answer> answer = server.SendAsync("POST", "/v1/cluster/step-down");
        await Eventually.TrueAsync(() => time.HasTimer(WaitTimes.RetryPause) || answer.IsCompleted);
        if (syncEnds)
        {
            server.Store.RoleAnswer = null;
        }

        await time.AdvanceUntilAsync(() => Task.FromResult(answer.IsCompleted));
        Assert.Equal((int)status, (await answer).Status);
        Assert.True(server.Store.RoleWishes.Count > 1);
    }

    [Theory]
    [InlineData("POST", "/v1/cluster/force-election", HttpStatusCode.BadRequest)]
    [InlineData("POST", "/v1/cluster/force-election?accept-data-loss=yes", HttpStatusCode.BadRequest)]
    [InlineData("POST", "/v1/cluster/force-election?node=n2&accept-data-loss=true", HttpStatusCode.BadRequest)]
    [InlineData("POST", "/v1/cluster/step-down?node=", HttpStatusCode.BadRequest)]
    [InlineData("POST", "/v1/cluster/maintenance?for=1", HttpStatusCode.BadRequest)]
    [InlineData("POST", "/v1/cluster/maintenance?node=n2", HttpStatusCode.BadRequest)]
    [InlineData("POST", "/v1/cluster/maintenance?node=n2&for=86401", HttpStatusCode.BadRequest)]
    [InlineData("POST", "/v1/cluster/maintenance?node=n2&for=-1", HttpStatusCode.BadRequest)]
    [InlineData("POST", "/v1/cluster/maintenance?node=n2&for=1.5", HttpStatusCode.BadRequest)]
    [InlineData("POST", "/v1/cluster/maintenance?node=n2&for=99999999999999", HttpStatusCode.BadRequest)]
    [InlineData("GET", "/v1/cluster/maintenance?node=n2&for=1", HttpStatusCode.MethodNotAllowed)]
    [InlineData("POST", "/local/key?node=", HttpStatusCode.BadRequest)]
    [InlineData("GET", "/list?node=", HttpStatusCode.BadRequest)]
    [InlineData("POST", "/v1/cluster/step-down?nodes=n2", HttpStatusCode.BadRequest)]
    [InlineData("GET", "/v1/cluster/step-down?node=n2", HttpStatusCode.MethodNotAllowed)]
    [InlineData("GET", "/v1/cluster/force-election?node=n2", HttpStatusCode.MethodNotAllowed)]
    public async Task Invalid_requests_change_nothing(string method, string target, HttpStatusCode status)
    {
        using var request = new HttpRequestMessage(new HttpMethod(method), target);
        HttpResponseMessage answer = await _server.Client.SendAsync(request);

        Assert.Equal(status, answer.StatusCode);
        Assert.Empty(_server.Store.RoleWishes);
    }
}
