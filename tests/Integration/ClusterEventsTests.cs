using Diststore.Contracts;
using Diststore.Core.Model;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;
using Diststore.Grains.Events;
using Diststore.Tests.Common;
using Microsoft.Extensions.DependencyInjection;
using Orleans.TestingHost;

namespace Diststore.Integration.Tests;

/// <summary>The events of a cluster, as each of its nodes shows them.</summary>
[Trait("Category", "long")]
public sealed class ClusterEventsTests(ITestOutputHelper output)
{
    [Fact]
    public async Task An_event_is_known_on_all_nodes_and_after_each_of_them_was_replaced()
    {
        await using TestNodes nodes = await TestNodes.StartAsync(output);
        MasterView view = await nodes.ElectAsync();
        (string former, string next) = (view.Primary.Name, view.Other!.Name);
        Assert.True((await nodes.Named(next).Admin.StepDownAsync(former)).IsDone);
        ClusterEvent change = await EventAsync(nodes.Silos[0], "handed-over");
        Assert.Equal(
            ($"{former} handed the primary role to {next}", next, EventLevel.Info),
            (change.Text, change.Node, change.Level)
        );
        foreach (InProcessSiloHandle silo in nodes.Silos)
        {
            Assert.Equal(change, await EventAsync(silo, "handed-over"));
        }

        foreach (string name in nodes.Silos.Select(static silo => silo.Name).ToArray())
        {
            // The new node asks for the events by itself.
            EventLog log = (await nodes.AddAsync()).SiloHost.Services.GetRequiredService<EventLog>();
            await Eventually.TrueAsync("the new node has the event", () =>
                Task.FromResult(log.Latest(int.MaxValue).Contains(change))
            );
            await nodes.TwoMastersAsync();
            await nodes.StopAsync(name);
        }

        Assert.Null(nodes.Nodes.FirstOrDefault(node => node.Name == former || node.Name == next));
        foreach (InProcessSiloHandle silo in nodes.Silos)
        {
            Assert.Equal(change, await EventAsync(silo, "handed-over", next));
            await EventAsync(silo, "left", former);
        }
    }

    [Fact]
    public async Task A_gateway_reads_events_and_reports_only_requests_of_operators()
    {
        await using TestNodes nodes = await TestNodes.StartAsync(output, 2);
        IAdminGrain node = nodes.Client.GetGrain<IAdminGrain>(nodes.Nodes[0].Name);
        await Assert.ThrowsAsync<OperatorRefusedException>(() =>
            node.ReportAsync(new OperatorRequest(OperatorAction.Backup, "x", "ann"))
        );
        Assert.Equal(nodes.Nodes[0].Name, (await node.GetEventsAsync(10)).Node);
        Assert.Single((await node.GetEventsAsync(0)).Events);
        Assert.DoesNotContain((await node.GetEventsAsync(1000)).Events, static one => one.Kind == "backup");
        await Assert.ThrowsAsync<UnauthorizedAccessException>(() =>
            nodes.Client.GetGrain<IMonitorGrain>(nodes.Nodes[0].Name).ReadEventsAsync(Guid.Empty, 0)
        );
    }

    private static async Task<ClusterEvent> EventAsync(InProcessSiloHandle silo, string kind, string? node = null)
    {
        ClusterEvent? found = null;
        await Eventually.TrueAsync($"{silo.Name} shows the event {kind}", async () =>
        {
            EventList list = await silo
                .SiloHost.Services.GetRequiredService<IClusterEvents>()
                .GetEventsAsync(IClusterEvents.MaxEvents);
            found = list.Events.SingleOrDefault(one => one.Kind == kind && (node is null || one.Node == node));
            return found is not null
                ? true
                : throw new InvalidOperationException($"it shows\n{string.Join('\n', list.Events.AsEnumerable())}");
        });
        return found!;
    }
}
