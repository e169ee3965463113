using System.Net;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.EndToEnd.Tests.Workloads;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Failovers;

/// <summary>
/// If one node fails, the <see cref="PlainClients"/> and <see cref="PlainHttpClients"/> at a gateway and at the other
/// nodes see only a pause.
/// </summary>
[Collection(nameof(Alone))]
[Trait("Part", "failovers")]
public sealed class ClientFailoverTests(ITestOutputHelper output)
{
    private static readonly TimeSpan MinAbsence = TimeSpan.FromSeconds(8); // of the node that fails

    [Fact, Trait("Category", "long")]
    public Task The_primary_is_killed_and_the_next_one_freezes() =>
        RunAsync((Fault.Kill, NodeRole.Primary), (Fault.Freeze, NodeRole.Primary));

    [Theory, Trait("Category", "nightly")]
    [InlineData(Fault.Kill)]
    [InlineData(Fault.Freeze)]
    [InlineData(Fault.Stop)]
    public Task A_fault_hits_each_role_in_turn(Fault fault) =>
        RunAsync([.. Enum.GetValues<NodeRole>().Select(role => (fault, role))]);

    private async Task RunAsync(params (Fault Fault, NodeRole Role)[] faults)
    {
        string timeout = $"Limits:FailoverTimeout={JobLoad.ShortFailoverTimeout}";
        int[] ports = Ports.Free(2, [IPAddress.Any]);
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(
            new ClusterShape { Nodes = 3, Settings = [$"Redis:Port={ports[0]}", timeout] }
        );
        await cluster[1].Http.PutUntilDoneAsync("first", "1", cluster.Tails);
        using GatewayProcess gateway = await cluster.StartGatewayAsync($"Redis:Port={ports[1]}", timeout);
        await using PlainClients atGateway = await PlainClients.StartAsync(new(IPAddress.Loopback, ports[1]));
        await using PlainHttpClients httpAtGateway = await PlainHttpClients.StartAsync(gateway.Http);
        foreach ((Fault fault, NodeRole role) in faults)
        {
            SiloProcess victim = await cluster.WaitForRoleAsync(role);
            SiloProcess[] survivors = [.. cluster.Nodes.Except([victim])];
            await using PlainClients atOne = await PlainClients.StartAsync(new(survivors[0].Address, ports[0]));
            await using PlainClients atOther = await PlainClients.StartAsync(new(survivors[1].Address, ports[0]));
            await using PlainHttpClients httpAtOne = await PlainHttpClients.StartAsync(survivors[0].Http);
            await using PlainHttpClients httpAtOther = await PlainHttpClients.StartAsync(survivors[1].Http);
            PlainClients[] redis = [atGateway, atOne, atOther];
            PlainHttpClients[] http = [httpAtGateway, httpAtOne, httpAtOther];
            Task WaitForStepsAsync() =>
                Task.WhenAll([
                    .. redis.Select(each => each.WaitForStepsAsync(cluster.Tails)),
                    .. http.Select(each => each.WaitForStepsAsync(cluster.Tails)),
                ]);

            await WaitForStepsAsync();
            Task requeues = JobLoad.WaitForRequeuesAsync(JobLoad.ShortFailoverTimeout);
            Task absence = Task.Delay(MinAbsence, TimeProvider.System); // the fault
            await cluster.FailAndRecoverAsync(victim, fault, () => Task.WhenAll(WaitForStepsAsync(), absence));
            await requeues;
            await WaitForStepsAsync();
            output.WriteLine($"{fault} of the {role}:\n{atGateway}\n{atOne}\n{atOther}");
            Array.ForEach(http, each => output.WriteLine(each.TakeLongestPauses()));
        }
    }
}
