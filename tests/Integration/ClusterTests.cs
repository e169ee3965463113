using System.Security.Cryptography;
using System.Text;
using Diststore.Contracts;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Core.Nodes;
using Diststore.Tests.Common;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Integration.Tests;

public sealed class ClusterTests
{
    [Fact]
    public async Task A_write_on_one_node_is_visible_on_the_others()
    {
        await using TestNodes nodes = await TestNodes.StartAsync();
        await PutAsync(nodes.Nodes[0], "key", "value");
        foreach (Node node in nodes.Nodes)
        {
            Assert.Equal("value", await GetAsync(node, "key"));
            Assert.Equal(
                ReadOutcome.NotFound,
                (await node.GetAsync("nope", new ReadOptions(ReadScope.IncludingLocalOnly))).Outcome
            );
        }
    }

    [Fact]
    public async Task A_local_only_key_is_found_from_every_node()
    {
        await using TestNodes nodes = await TestNodes.StartAsync();
        Node holder = nodes.Nodes[2];
        await holder.PutLocalAsync(null, "mine", Encoding.UTF8.GetBytes("here"), null);
        await PutAsync(nodes.Nodes[0], "other", "value"); // elects masters, which lack the key
        foreach (Node node in nodes.Nodes)
        {
            Assert.Equal(
                ReadOutcome.Found,
                (await node.GetAsync("mine", new ReadOptions(ReadScope.IncludingLocalOnly))).Outcome
            );
        }

        Assert.Equal(WriteOutcome.Deleted, (await nodes.Nodes[0].DeleteLocalAsync(holder.Name, "mine")).Outcome);
        Assert.Equal(WriteOutcome.NotFound, (await nodes.Nodes[0].DeleteLocalAsync(holder.Name, "mine")).Outcome);
        Assert.Equal(WriteOutcome.UnknownNode, (await nodes.Nodes[0].DeleteLocalAsync("nobody", "mine")).Outcome);
        foreach (Node node in nodes.Nodes)
        {
            Assert.Equal(
                ReadOutcome.NotFound,
                (await node.GetAsync("mine", new ReadOptions(ReadScope.IncludingLocalOnly))).Outcome
            );
        }
    }

    [Fact]
    public async Task Both_masters_have_the_writes_of_all_nodes()
    {
        await using TestNodes nodes = await TestNodes.StartAsync();
        for (int i = 0; i < 10; i++)
        {
            await PutAsync(nodes.Nodes[i % 3], $"key-{i}", $"value-{i}");
        }

        MasterView view = await nodes.TwoMastersAsync();
        foreach (MasterId master in view.InSyncSet)
        {
            for (int i = 0; i < 10; i++)
            {
                await HoldsAsync(nodes.Named(master.Name), $"key-{i}", $"value-{i}");
            }
        }
    }

    [Fact]
    public async Task The_cancellation_of_a_write_goes_from_a_gateway_through_a_node_to_the_primary()
    {
        var arrived = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        await using TestNodes nodes = await TestNodes.StartAsync(2, configure: silo => silo.AddIncomingGrainCallFilter(
                async call =>
                {
                    if (call.MethodName == nameof(IPeer.WriteOnPrimaryAsync))
                    {
                        arrived.TrySetResult();
                        await Eventually.TrueAsync(() => call.Request.GetCancellationToken().IsCancellationRequested);
                    }

                    await call.Invoke();
                }
            ));
        await nodes.Nodes[0].WriteAsync(new Write("first", [1])); // makes it the primary
        await nodes.TwoMastersAsync();
        using var clientGone = new CancellationTokenSource();
        INodeGrain other = nodes.Client.GetGrain<INodeGrain>(nodes.Nodes[1].Name);
        Task<WriteResult> write = other.WriteAsync(Transaction.Of(new Write("key", [1])), clientGone.Token);
        await arrived.Task;

        await clientGone.CancelAsync();

        WriteResult result = await write;
        Assert.Equal((WriteOutcome.Unavailable, RefusalText.Abandoned), (result.Outcome, result.Detail));
        Assert.Equal(ReadOutcome.NotFound, (await nodes.Nodes[0].GetAsync("key")).Outcome);
    }

    [Fact]
    public async Task The_lifetime_of_an_idempotency_key_reaches_the_primary_from_a_gateway_and_from_another_node()
    {
        await using TestNodes nodes = await TestNodes.StartAsync(2);
        foreach (Node node in nodes.Nodes)
        {
            var token = new IdempotencyToken(
                InternalKeys.IdempotencyRecord(SHA256.HashData(Encoding.UTF8.GetBytes(node.Name))),
                new byte[32],
                TimeSpan.FromSeconds(30)
            );
            INodeGrain grain = nodes.Client.GetGrain<INodeGrain>(node.Name); // gateways make the same call
            Transaction write = Transaction.Of(new Write(node.Name, [1]), token);
            write = write.WithPosition((await grain.WriteAsync(write)).Committed);
            Assert.Equal(
                (WriteOutcome.Created, false),
                await grain.WriteAsync(write) is var first ? (first.Outcome, first.IsReplay) : default
            );
            Assert.Equal(
                (WriteOutcome.Created, true),
                await grain.WriteAsync(write) is var again ? (again.Outcome, again.IsReplay) : default
            );
        }

        string primary = nodes.Nodes[0].KnownView!.Primary.Name;
        StoreState state = nodes
            .Silos.Single(silo => silo.Name == primary)
            .SiloHost.Services.GetRequiredService<IStore>()
            .State;
        Assert.Equal((0L, 2L), (state.Idempotency.Count, state.ShortIdempotency.Count));
    }

    [Fact]
    public async Task Concurrent_writes_to_a_key_give_the_same_value_on_both_masters()
    {
        await using TestNodes nodes = await TestNodes.StartAsync();
        await PutAsync(nodes.Nodes[0], "key", "first");
        MasterView view = await nodes.TwoMastersAsync();
        WriteResult[] results = await Task.WhenAll(
            Enumerable
                .Range(0, 60)
                .Select(i =>
                    nodes.Nodes[i % 3].WriteAsync(new Write("key", Encoding.UTF8.GetBytes($"value-{i}"))).AsTask()
                )
        );
        Assert.All(results, result => Assert.Equal(WriteOutcome.Replaced, result.Outcome));
        LogPosition last = results.Max(result => result.Version);
        string expected = $"value-{Array.FindIndex(results, result => result.Version == last)}";
        foreach (MasterId master in view.InSyncSet)
        {
            await HoldsAsync(nodes.Named(master.Name), "key", expected, last);
        }
    }

    [Fact]
    public async Task A_lost_master_is_replaced_without_data_loss()
    {
        await using TestNodes nodes = await TestNodes.StartAsync();
        for (int i = 0; i < 10; i++)
        {
            await PutAsync(nodes.Nodes[0], $"key-{i}", $"value-{i}");
        }

        MasterView before = await nodes.TwoMastersAsync();
        await nodes.KillAsync(before.Primary.Name);
        MasterView after = await nodes.TwoMastersAsync();
        Assert.True(after.Epoch > before.Epoch);
        Assert.Equal(before.Other, after.Primary);
        await PutAsync(nodes.Nodes[1], "later", "value");
        foreach (Node node in nodes.Nodes)
        {
            Assert.Equal("value-7", await GetAsync(node, "key-7"));
            Assert.Equal("value", await GetAsync(node, "later"));
        }
    }

    // On a busy machine, the registry can answer too late for a write.
    private static Task PutAsync(Node node, string key, string value) =>
        Eventually.TrueAsync(
            $"{key} is written",
            async () =>
            {
                WriteResult result = await node.WriteAsync(new Write(key, Encoding.UTF8.GetBytes(value), "text/plain"));
                Assert.True(
                    result.Outcome is WriteOutcome.Created or WriteOutcome.Replaced,
                    $"{result.Outcome}: {result.Detail}"
                );
                return true;
            },
            TimeSpan.FromSeconds(20)
        );

    private static async Task<string?> GetAsync(Node node, string key)
    {
        ReadResult result = await node.GetAsync(key);
        Assert.True(result.Outcome == ReadOutcome.Found, $"{node.Name}, {key}: {result.Outcome}: {result.Detail}");
        return Encoding.UTF8.GetString(result.Entry!.Value!);
    }

    // The secondary applies a write shortly after the primary has acknowledged it.
    private static Task HoldsAsync(Node node, string key, string value, LogPosition? version = null) =>
        Eventually.TrueAsync($"{node.Name} holds {key} = {value}", async () =>
            await node.GetLocalAsync(null, key) is { Entry: { } entry }
            && Encoding.UTF8.GetString(entry.Value!) == value
            && (version is null || entry.Version == version)
        );
}
