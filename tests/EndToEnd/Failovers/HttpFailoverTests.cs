using System.Diagnostics;
using System.Globalization;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.EndToEnd.Tests.Workloads;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Failovers;

/// <summary>
/// A slow failover is only a pause for HTTP too, even for thousands of requests. <see cref="ClientFailoverTests"/>
/// covers each fault of each role. <c>DISTSTORE_WAITING_REQUESTS</c> sets another number of requests.
/// </summary>
[Collection(nameof(Alone))]
[Trait("Category", "nightly")]
[Trait("Part", "failovers")]
public sealed class HttpFailoverTests(ITestOutputHelper output)
{
    private static readonly TimeSpan WithoutMajority = TimeSpan.FromSeconds(9); // the election follows it

    [Fact]
    public async Task Requests_wait_through_a_failover_of_ten_seconds_and_each_is_done_once()
    {
        int requests = LongRun.Number("DISTSTORE_WAITING_REQUESTS", 5000);
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 3 });
        await cluster[1].Http.PutUntilDoneAsync("first", "1", cluster.Tails);
        using GatewayProcess gateway = await cluster.StartGatewayAsync();
        (ClusterView view, SiloProcess third) = await cluster.WaitForRegistryOnThirdNodeAsync();
        SiloProcess primary = cluster[view.Primary!];
        SiloProcess survivor = cluster[view.Secondary!];
        await using PlainHttpClients atGateway = await PlainHttpClients.StartAsync(gateway.Http);
        await using PlainHttpClients atSurvivor = await PlainHttpClients.StartAsync(survivor.Http);
        await WaitForStepsAsync();

        primary.Process.Pause();
        third.Process.Pause();
        var clock = Stopwatch.StartNew();
        Task outage = Task.Delay(WithoutMajority, TimeProvider.System); // the fault

        // Each request opens a connection, because all others are still waiting.
        HttpCalls[] servers = [gateway.Http, survivor.Http];
        Task<Answer[]> adding = Task.WhenAll(
            Enumerable.Range(0, requests).Select(i => servers[i % 2].SendAsync(HttpMethod.Post, "/v1/kv/crowd?add=1"))
        );
        await outage;
        third.Process.Resume();

        Answer[] answers = await adding;
        output.WriteLine($"{requests} requests were answered {clock.Elapsed.TotalSeconds:F2} s after the fault");
        Answer[] errors = Array.FindAll(answers, static answer => answer.Status != 200);
        Assert.True(errors is [], $"{errors.Length} errors, such as {errors.FirstOrDefault()}\n{cluster.Tails()}");
        Assert.Equal(
            Enumerable.Range(1, requests),
            answers.Select(static answer => int.Parse(answer.Text, CultureInfo.InvariantCulture)).Order()
        );
        await WaitForStepsAsync();

        // The former primary now gets the first attempts.
        primary.Process.Resume();
        await cluster.WaitUntilCompleteAsync();
        await WaitForStepsAsync();
        Assert.Equal($"{requests}", (await gateway.Http.ReadStrongAsync("crowd")).Text.Trim());
        output.WriteLine($"{atGateway.TakeLongestPauses()}\n{atSurvivor.TakeLongestPauses()}");

        Task WaitForStepsAsync() =>
            Task.WhenAll(atGateway.WaitForStepsAsync(cluster.Tails), atSurvivor.WaitForStepsAsync(cluster.Tails));
    }
}
