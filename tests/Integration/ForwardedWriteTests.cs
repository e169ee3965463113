using System.Collections.Concurrent;
using System.Security.Cryptography;
using System.Text;
using Diststore.Cluster.Nodes;
using Diststore.Contracts;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Writes;
using Diststore.Redis;
using Diststore.Redis.Commands;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Integration.Tests;

/// <summary>The parts of a write that must travel with the grain calls of a gateway.</summary>
[Trait("Category", "long")]
public sealed class ForwardedWriteTests(ITestOutputHelper output)
{
    [Fact]
    public async Task The_cancellation_of_a_write_goes_from_a_gateway_through_a_node_to_the_primary()
    {
        var arrived = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        await using TestNodes nodes = await TestNodes.StartAsync(output, 2, configure: silo =>
            silo.AddIncomingGrainCallFilter(async call =>
            {
                if (call.InterfaceMethod == typeof(IPrimary).GetMethod(nameof(IPrimary.WriteAsync)))
                {
                    arrived.TrySetResult();
                    await Eventually.TrueAsync(() => call.Request.GetCancellationToken().IsCancellationRequested);
                }

                await call.Invoke();
            })
        );
        await nodes.ElectAsync();
        using var clientGone = new CancellationTokenSource();
        INodeGrain other = nodes.Client.GetGrain<INodeGrain>(nodes.Nodes[1].Name);
        Task<WriteResult> write = other.WriteAsync(new Write("key", [1]).AsRequest(), clientGone.Token);
        await arrived.Task;

        await clientGone.CancelAsync();

        WriteResult result = await write;
        Assert.Equal((WriteOutcome.Unavailable, RefusalText.Abandoned), (result.Outcome, result.Detail));
        Assert.Equal(ReadOutcome.NotFound, (await nodes.Nodes[0].GetAsync("key")).Outcome);
    }

    [Fact]
    public async Task The_lifetime_of_an_idempotency_key_reaches_the_primary_from_a_gateway_and_from_another_node()
    {
        await using TestNodes nodes = await TestNodes.StartAsync(output, 2);
        await nodes.ElectAsync();
        foreach (Node node in nodes.Nodes)
        {
            var token = new IdempotencyToken(
                SystemKeys.IdempotencyRecord(SHA256.HashData(Encoding.UTF8.GetBytes(node.Name))),
                new byte[32],
                TimeSpan.FromSeconds(30)
            );
            INodeGrain grain = nodes.Client.GetGrain<INodeGrain>(node.Name); // gateways make the same call
            CommandRequest write = new Write(node.Name, [1]).AsRequest(token);
            write = write.WithPosition((await grain.WriteAsync(write)).Committed);
            Assert.Equal(
                (WriteOutcome.Created, false),
                (await grain.WriteAsync(write)).OfTransaction() is var first ? (first.Outcome, first.IsReplay) : default
            );
            Assert.Equal(
                (WriteOutcome.Created, true),
                (await grain.WriteAsync(write)).OfTransaction() is var again ? (again.Outcome, again.IsReplay) : default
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
    public async Task A_long_write_travels_in_chunks_from_a_gateway_through_a_node_to_the_primary()
    {
        const int ValueBytes = 16 << 20;
        var unchunkedSizes = new ConcurrentBag<int>();
        await using TestNodes nodes = await TestNodes.StartAsync(
            output,
            2,
            configure: silo => silo.AddIncomingGrainCallFilter(RecordAsync),
            maxValueBytes: ValueBytes
        );
        await nodes.ElectAsync();
        await using TestGateway gateway = await TestGateway.StartAsync(nodes);
        using IDisposable route = await gateway.UseOnlyAsync(nodes.Nodes[1].Name);
        using Wire client = await Wire.ConnectAsync(gateway.RedisPort);

        Assert.Equal(201, (await gateway.PutAsync("/v1/kv/http", new byte[ValueBytes])).Status);
        Assert.Equal("+OK", await client.AskAsync($"SET redis {new string('x', ValueBytes)}"));

        Assert.Equal([$":{ValueBytes}", $":{ValueBytes}"], await client.SendAsync("STRLEN http", "STRLEN redis"));
        Assert.DoesNotContain(unchunkedSizes, static bytes => bytes > ChunkedCalls.ChunkBytes);

        Task RecordAsync(IIncomingGrainCallContext call)
        {
            object? argument = call.Request.GetArgumentCount() > 0 ? call.Request.GetArgument(0) : null;
            CommandRequest? write = argument is ForwardedWrite forwarded
                ? forwarded.Request
                : argument as CommandRequest;
            if (write is not null)
            {
                unchunkedSizes.Add(write.SizeBytes);
            }

            return call.Invoke();
        }
    }

    // A gateway would avoid a node whose call throws.
    [Fact]
    public async Task A_node_with_a_lower_limit_than_the_gateway_refuses_a_value_as_too_large()
    {
        await using TestNodes nodes = await TestNodes.StartAsync(output, 1);
        await using TestGateway gateway = await TestGateway.StartAsync(nodes);
        INodeGrain node = nodes.Client.GetGrain<INodeGrain>(nodes.Nodes[0].Name);
        byte[] value = new byte[(4 << 20) + 1];

        Assert.Equal(413, (await gateway.PutAsync("/v1/kv/key", value)).Status);
        Assert.Equal(201, (await gateway.PutAsync("/v1/kv/key", value[1..])).Status);
        Assert.Equal(WriteOutcome.TooLarge, (await node.PutLocalAsync("key", value, contentType: null)).Outcome);
        var comparison = CommandRequest.Of(new Transaction([], [KeyCondition.HasValue("key", value)]));
        Assert.Equal(WriteOutcome.TooLarge, (await node.WriteAsync(comparison)).Outcome);

        byte[][] arguments = ["hmget"u8.ToArray(), "key"u8.ToArray(), .. Enumerable.Repeat(value, 9)];
        Command[] pipeline =
        [
            ((DataCommandSpec)DataCommands.Table.Find(arguments[0])!).ToCommand(arguments, ["key"], protocol: 2),
        ];
        var request = new CommandRequest([pipeline]);
        Assert.Equal(WriteOutcome.TooLarge, (await node.WriteAsync(request)).Outcome);
        Assert.Contains("MaxValueBytes", (await node.QueryAsync(request)).Refusal?.Text, StringComparison.Ordinal);
    }
}
