using System.Collections.Concurrent;
using System.Diagnostics;
using System.Net;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Requests;

/// <summary>Calls to a node that dies, and the gateway's search for its cluster.</summary>
public sealed class GatewayTests
{
    private static readonly TimeSpan AfterDeclaration = TimeSpan.FromSeconds(0.3);
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(60);

    /// <summary>
    /// Pauses a node, calls it through the gateway and through another node, and kills it. Each call must end soon
    /// after the cluster has declared the node dead. Health checks of the others measure how slow the machine is, and
    /// the limit allows for it.
    /// </summary>
    [Fact, Trait("Category", "nightly")]
    public async Task Calls_to_a_killed_node_end_when_it_is_declared_dead()
    {
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 3 });
        using GatewayProcess gateway = await cluster.StartGatewayAsync();
        await gateway.Http.PostUntilDoneAsync("key", "1", cluster.Tails);
        ClusterView view = await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout);
        SiloProcess doomed = cluster.Nodes.First(node => node.Name != view.Primary && node.Name != view.Secondary);
        SiloProcess witness = cluster[view.Primary!];

        var clock = Stopwatch.StartNew();
        doomed.Process.Pause();
        var calls = new List<Task<(string What, Answer Answer, TimeSpan Ended)>>();
        foreach ((string where, HttpCalls http) in new[] { ("gateway", gateway.Http), (witness.Name, witness.Http) })
        {
            foreach (
                (HttpMethod method, string target) in new[]
                {
                    (HttpMethod.Get, $"/getlocal/key?node={doomed.Name}"),
                    (HttpMethod.Post, $"/local/mine?node={doomed.Name}"),
                    (HttpMethod.Get, $"/list?node={doomed.Name}"),
                    (HttpMethod.Post, $"/v1/cluster/step-down?node={doomed.Name}"),
                }
            )
            {
                calls.Add(
                    TimedAsync($"{method} {target} at the {where}", () =>
                        http.SendAsync(method, target, new ByteArrayContent([1]))
                    )
                );
            }
        }

        // Some of these go through the paused node.
        for (int i = 0; i < 12; i++)
        {
            string key = $"{i}";
            calls.Add(TimedAsync($"PUT {key} at the gateway", () => gateway.Http.PutAsync(key, "1")));
        }

        Assert.Equal(200, (await gateway.Http.FetchAsync("/health/live")).Status);
        doomed.Kill();
        (TimeSpan declared, TimeSpan slowBy) = await UntilDeclaredDeadAsync(
            doomed.Name,
            [.. cluster.Running],
            gateway,
            clock,
            Task.WhenAll(calls)
        );

        foreach ((string what, Answer answer, TimeSpan ended) in await Task.WhenAll(calls).WaitAsync(Deadline))
        {
            string details =
                $"{what}: {answer} at {ended}; declared dead at {declared}, slow by {slowBy}\n{cluster.Tails()}";
            Assert.True(answer.Status == (what.StartsWith("PUT", StringComparison.Ordinal) ? 201 : 503), details);
            bool wrote = what.StartsWith("POST /local", StringComparison.Ordinal);
            Assert.True(!wrote || answer.Text.Contains("outcome is unknown", StringComparison.Ordinal), details);
            Assert.True(ended < declared + AfterDeclaration + slowBy, details);
        }

        // The gateway may ask a node that has not yet learned of the death.
        Assert.Equal(
            404,
            (
                await HttpCalls.UntilKnownAsync(
                    () => gateway.Http.FetchAsync($"/getlocal/key?node={doomed.Name}"),
                    cluster.Tails
                )
            ).Status
        );
        Assert.Equal(
            404,
            (
                await HttpCalls.UntilKnownAsync(
                    () => witness.Http.FetchAsync($"/list?node={doomed.Name}"),
                    cluster.Tails
                )
            ).Status
        );
        await gateway.Http.PostUntilDoneAsync("key", "2", cluster.Tails);

        async Task<(string What, Answer Answer, TimeSpan Ended)> TimedAsync(string what, Func<Task<Answer>> send)
        {
            Answer answer = await send();
            return (what, answer, clock.Elapsed);
        }
    }

    /// <summary>
    /// The silo starts after the gateway. On many machines <c>localhost</c> also has an IPv6 address, where no program
    /// listens.
    /// </summary>
    [Fact, Trait("Category", "long")]
    public async Task A_gateway_tries_all_addresses_of_a_name_and_says_what_it_tries()
    {
        using var directory = new TempDirectory();
        int[] ports = Ports.Free(5, [IPAddress.Loopback]);
        using ChildProcess gateway = ChildProcess.Start(
            directory.Path,
            "gateway",
            [
                .. Programs.Gateway,
                $"--Diststore:Http:Port={ports[4]}",
                $"--Diststore:Cluster:Join=localhost:{ports[2]}",
                $"--Diststore:{HttpCalls.ShortWait}",
            ]
        );
        using var http = new HttpCalls(IPAddress.Loopback, ports[4]);
        await Eventually.TrueAsync(
            () =>
                Task.FromResult(
                    gateway.Output.Contains($"Join is localhost:{ports[2]} (127.0.0.1", StringComparison.Ordinal)
                        ? null
                        : "it did not log its attempts"
                ),
            Eventually.Timeout,
            () => gateway.Tail()
        );
        Assert.Equal(503, (await http.ReadAsync("key")).Status);

        using ChildProcess silo = ChildProcess.Start(
            directory.Path,
            "silo",
            [
                .. Programs.Silo,
                $"--Diststore:Http:Port={ports[0]}",
                $"--Diststore:Silo:Port={ports[1]}",
                $"--Diststore:Silo:GatewayPort={ports[2]}",
                $"--Diststore:Multicast:Port={ports[3]}",
            ]
        );
        await Readiness.WaitAsync("the gateway", http, gateway);
        await http.PostUntilDoneAsync("key", "1", () => $"{gateway.Tail()}\n{silo.Tail()}");
        await Eventually.TrueAsync(
            () =>
                Task.FromResult(
                    gateway.Output.Contains("The cluster answers.", StringComparison.Ordinal)
                        ? null
                        : "it did not log that the cluster answers"
                ),
            Eventually.Timeout,
            () => gateway.Tail()
        );
    }

    // Returns the time when another node first omitted the dead one, and the slowest round of health checks until the
    // end. A poll may itself wait for the dead node, so the polls run concurrently.
    private static async Task<(TimeSpan Declared, TimeSpan SlowBy)> UntilDeclaredDeadAsync(
        string dead,
        SiloProcess[] others,
        GatewayProcess gateway,
        Stopwatch clock,
        Task calls
    )
    {
        var declared = new ConcurrentBag<TimeSpan>();
        TimeSpan slowBy = TimeSpan.Zero;
        var polls = new List<Task>();
        while (declared.IsEmpty || !calls.IsCompleted)
        {
            Assert.True(clock.Elapsed < Deadline, $"{dead} was not declared dead");
            if (declared.IsEmpty)
            {
                polls.AddRange(others.Select(PollAsync));
            }

            TimeSpan before = clock.Elapsed;
            IEnumerable<HttpCalls> servers = others.Select(static node => node.Http).Append(gateway.Http);
            Answer[] lives = await Task.WhenAll(servers.Select(static http => http.FetchAsync("/health/live")));
            Assert.All(lives, static live => Assert.Equal(200, live.Status));
            await Task.Delay(TimeSpan.FromMilliseconds(10), TimeProvider.System); // another process sends no event
            TimeSpan took = clock.Elapsed - before;
            slowBy = took > slowBy ? took : slowBy;
        }

        await Task.WhenAll(polls);
        return (declared.Min(), slowBy);

        async Task PollAsync(SiloProcess node)
        {
            TimeSpan sentAt = clock.Elapsed;
            if (!(await node.Http.ClusterAsync()).Nodes.ContainsKey(dead))
            {
                declared.Add(sentAt);
            }
        }
    }
}
