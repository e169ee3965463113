using System.Diagnostics;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Monitoring;

/// <summary>Traces of requests, as a receiver gets them by OTLP.</summary>
public sealed class TraceTests
{
    [Fact, Trait("Category", "nightly")]
    public async Task A_put_and_a_cold_get_show_each_step_at_each_node()
    {
        await using var receiver = new TraceReceiver();
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(
            new ClusterShape
            {
                Nodes = 4,
                Settings = ["Multicast:TimeoutMilliseconds=10000"], // otherwise a busy machine asks the primary
                Prefix = _ =>
                    [
                        "env",
                        $"OTEL_EXPORTER_OTLP_ENDPOINT={receiver.Url}",
                        "OTEL_EXPORTER_OTLP_PROTOCOL=http/protobuf",
                        "OTEL_BSP_SCHEDULE_DELAY=100",
                    ],
            }
        );
        await cluster[1].Http.PutUntilDoneAsync("first", "value", cluster.Tails);
        ClusterView view = await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout);
        SiloProcess[] others = [.. cluster.Nodes.Where(node => !view.Masters.Contains(node.Name))];

        Span[] put = await TraceAsync(HttpMethod.Put, "/v1/kv/key", others[0], 201, "apply");
        Span request = put.Single(static span => span.Name == "PUT /v1/kv/{**key}");
        Assert.Equal(others[0].Name, request.Process);
        Span commit = put.Single(static span => span.Name == "commit");
        Assert.Equal(
            [view.Primary!, view.Secondary!],
            put.Where(span => span.Name == "persist" && span.Parent == commit.Id).Select(static span => span.Node)
        );
        Assert.All(put.Where(static span => span.Name is "order" or "commit" or "apply"), span =>
            Assert.Equal(view.Primary, span.Process)
        );

        // The masters have the key, and the node that wrote it.
        Span[] get = await TraceAsync(HttpMethod.Get, "/v1/kv/key", others[1], 200, "GET /v1/kv/{**key}");
        Span search = get.Single(static span => span.Name == "who-has");
        Span fetch = get.Single(static span => span.Name == "fetch");
        Assert.Equal((others[1].Name, search.Id), (fetch.Process, fetch.Parent));
        await Eventually.TrueAsync( // the call arrived there; that node sends its spans on its own
            () =>
                Task.FromResult(
                    receiver.Spans.Any(span => span.Trace == fetch.Trace && span.Process == fetch.Node)
                        ? null
                        : $"no span of {fetch.Node} among {string.Join<Span>('\n', get)}"
                ),
            Eventually.Timeout
        );

        Span[] missing = await TraceAsync(HttpMethod.Get, "/v1/kv/missing", others[1], 404, "GET /v1/kv/{**key}");
        Assert.Equal(view.Primary, missing.Single(static span => span.Name == "ask primary").Node);

        // The name of a key can be a secret.
        await TraceAsync(HttpMethod.Put, "/v1/kv/session/SECRET", others[0], 201, "apply");
        await TraceAsync(HttpMethod.Get, "/get/session/SECRET", others[1], 200, "GET /get/{**key}");
        await TraceAsync(HttpMethod.Get, "/v1/kv?prefix=SECRET", others[1], 200, "GET /v1/kv");
        await TraceAsync(HttpMethod.Get, "/v1/kv?SECRET", others[1], 400, "GET /v1/kv");
        Assert.False(receiver.Contains("SECRET"));
        Assert.False(receiver.Contains("client.address"));

        // Tracing must not fail on a name that is invalid as an international one.
        using var http = new HttpClient { DefaultRequestHeaders = { Host = "xn--" } };
        Assert.Equal(421, (int)(await http.GetAsync(others[0].Http.Url + "/v1/kv/key")).StatusCode);

        // The client's decision not to record holds at all nodes.
        var quiet = ActivityTraceId.CreateRandom();
        Assert.Equal(
            200,
            await SendAsync(HttpMethod.Get, "/v1/kv/first", others[0], $"00-{quiet}-{ActivitySpanId.CreateRandom()}-00")
        );
        await TraceAsync(HttpMethod.Get, "/v1/kv/first", others[1], 200, "GET /v1/kv/{**key}");
        Assert.DoesNotContain(receiver.Spans, span => span.Trace == quiet.ToString());

        // A request can cause a poll or a sync. But a loop that it has started leaves its trace when it ends.
        Span[] all = receiver.Spans;
        Assert.DoesNotContain(all, call =>
            call.Name.EndsWith("Async", StringComparison.Ordinal)
            && all.Any(parent =>
                parent.Id == call.Parent
                && parent.Process == call.Process
                && call.Start > parent.End + TimeSpan.FromSeconds(1)
            )
        );

        // Logs of the host, and those from before its start.
        foreach (string message in (string[])["Opened the store in ", $"{others[0].Name} joined the cluster"])
        {
            await Eventually.TrueAsync(
                () =>
                    Task.FromResult(
                        receiver.Logs.Any(log =>
                            log.Process == others[0].Name && log.Message.StartsWith(message, StringComparison.Ordinal)
                        )
                            ? null
                            : $"no log '{message}' of {others[0].Name} among {string.Join('\n', receiver.Logs)}"
                    ),
                Eventually.Timeout
            );
        }

        // Sends a request with the context of a client, and returns its trace when it is complete.
        async Task<Span[]> TraceAsync(HttpMethod method, string target, SiloProcess node, int status, string last)
        {
            var trace = ActivityTraceId.CreateRandom();
            var client = ActivitySpanId.CreateRandom();
            Assert.Equal(status, await SendAsync(method, target, node, $"00-{trace}-{client}-01"));
            return await Eventually.GetAsync<Span[]>(
                () =>
                {
                    Span[] spans = [.. receiver.Spans.Where(span => span.Trace == trace.ToString())];
                    string[] known = [client.ToString(), .. spans.Select(static span => span.Id)];
                    bool isComplete =
                        spans.Any(span => span.Name == last)
                        && spans.All(span => known.Contains(span.Parent))
                        && spans.Any(span => span.Parent == client.ToString());
                    return Task.FromResult<(Span[]?, string?)>(
                        isComplete ? (spans, null) : (null, string.Join<Span>('\n', spans))
                    );
                },
                Eventually.Timeout,
                cluster.Tails
            );
        }
    }

    private static async Task<int> SendAsync(HttpMethod method, string target, SiloProcess node, string context)
    {
        using var http = new HttpClient(new SocketsHttpHandler { UseProxy = false, ActivityHeadersPropagator = null });
        using var request = new HttpRequestMessage(method, node.Http.Url + target)
        {
            Content = method == HttpMethod.Put ? new StringContent("value") : null,
        };
        request.Headers.Add("traceparent", context);
        using HttpResponseMessage response = await http.SendAsync(request);
        return (int)response.StatusCode;
    }
}
