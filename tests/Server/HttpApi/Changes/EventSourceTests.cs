using Diststore.Core.Model;
using Diststore.Core.Model.Reads;
using Diststore.Tests.Common.Http;

namespace Diststore.Server.Tests.HttpApi.Changes;

/// <summary>An <c>EventSource</c> connects again after the end of a stream, but never after an error.</summary>
public sealed class EventSourceTests
{
    private const string Accept = "Accept: text/event-stream\r\n";
    private const string Reason = "no primary\ndata: answers";

    [Theory]
    [InlineData(null)]
    [InlineData(Reason)]
    public async Task A_passing_failure_is_an_empty_stream(string? outage)
    {
        await using TestServer server = await TestServer.StartAsync(outage: outage);
        server.Store.Changes = static _ => new(null, new Refusal(RefusalCode.Unavailable, Reason), "n1");

        Answer answer = await server.SendAsync("GET", "/v1/changes?prefix=a", Accept);

        Assert.Equal((200, "text/event-stream"), (answer.Status, answer.Header("Content-Type")));
        Assert.Equal("no-store", answer.Header("Cache-Control"));
        Assert.Matches("^: .*no primary data: answers.*\n\n$", answer.Body);

        // These clients would take an empty stream for a result.
        Assert.Equal(503, (await server.SendAsync("GET", "/v1/changes?live=false", Accept)).Status);
        Assert.Equal(503, (await server.SendAsync("HEAD", "/v1/changes", Accept)).Status);
        Assert.Equal(503, (await server.SendAsync("GET", "/v1/changes")).Status);
    }

    [Fact]
    public async Task A_lasting_failure_is_an_error()
    {
        await using TestServer server = await TestServer.StartAsync();
        server.Store.Changes = static _ => new Reply<ChangesResult>(null, new Refusal(RefusalCode.Gone, "old"), "n1");

        Assert.Equal(410, (await server.SendAsync("GET", "/v1/changes?since=1-1", Accept)).Status);
    }
}
