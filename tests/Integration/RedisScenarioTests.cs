using System.Collections.Concurrent;
using System.Globalization;
using Diststore.Cluster.Context;
using Diststore.Contracts;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.History;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;
using Diststore.Redis;
using Diststore.Redis.Commands;
using Diststore.Redis.Commands.Collections;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.Integration.Tests;

/// <summary>Clients of HTTP and of Redis share data through the gateway, so Orleans serializes each request.</summary>
public sealed class RedisScenarioTests(ITestOutputHelper output)
{
    // The types of the commands that have arrived at a node.
    private readonly ConcurrentBag<Type> _arrived = [];

    [Fact]
    public async Task A_gateway_counts_the_hit_of_a_node_as_its_own_miss_and_refreshes_a_hot_key()
    {
        await using TestNodes nodes = await TestNodes.StartAsync(output, 2, new NodeSettings { Name = "" });
        await TestNodes.PutAsync(nodes.Nodes[0], "key", "old");
        await nodes.TwoMastersAsync();
        await using TestGateway gateway = await TestGateway.StartAsync(nodes, ("LocalCache:MaxBytes", "1MiB"));
        using Wire redis = await Wire.ConnectAsync(gateway.LocalCachePort);

        Assert.Equal("old", await redis.AskAsync("GET key"));
        await Eventually.TrueAsync(async () => await CounterAsync("misses") == 1);

        await Eventually.TrueAsync(async () =>
        {
            await redis.SendAsync("GET key", "GET key");
            await TestNodes.PutAsync(nodes.Nodes[0], "key", "new");
            return await CounterAsync("refreshes") > 0;
        });

        async Task<int> CounterAsync(string name)
        {
            string[] lines = (await gateway.GetAsync("/metrics")).Body.Split('\n');
            return lines
                .Where(line => line.StartsWith($"diststore_cache_{name}_total", StringComparison.Ordinal))
                .Sum(static line => int.Parse(line.Split(' ')[1], CultureInfo.InvariantCulture));
        }
    }

    [Fact]
    public async Task Both_protocols_share_the_data_and_each_type_of_command_reaches_the_primary()
    {
        var settings = new NodeSettings { Name = "" };
        await using TestNodes nodes = await TestNodes.StartAsync(output, 3, settings, silo =>
            silo.AddIncomingGrainCallFilter(RecordAsync)
        );
        await using TestGateway gateway = await TestGateway.StartAsync(nodes);
        await Eventually.TrueAsync(async () => (await gateway.PostAsync("/", "count", "41")).Status == 200);
        await nodes.TwoMastersAsync();
        using Wire redis = await Wire.ConnectAsync(gateway.RedisPort);

        Assert.Equal(":42", await redis.AskAsync("INCR count"));
        Response count = await gateway.GetAsync("/v1/kv/count?consistency=strong");
        Assert.Equal((200, "42"), (count.Status, count.Body));
        Assert.Equal(":3000", await redis.AskAsync($"RPUSH jobs {string.Join(' ', Enumerable.Range(0, 3000))}"));
        Assert.Equal(409, (await gateway.GetAsync("/v1/kv/jobs?consistency=strong")).Status);

        for (int i = 0; i < 3; i++)
        {
            using IDisposable route = await gateway.UseOnlyAsync($"node-{i}");
            Assert.Equal("[1500 1501]", await redis.AskAsync("LRANGE jobs 1500 1501"));
            Response page = await gateway.GetAsync("/v1/elements/jobs?offset=1500&limit=1");
            Assert.EndsWith("""[["1500"]]}""", page.Body, StringComparison.Ordinal);
            Response queues = await gateway.GetAsync("/v1/queues");
            Assert.Equal("""{"queues":[{"key":"jobs","type":"list","length":3000,"groups":[]}]}""", queues.Body);
        }

        Assert.Equal(
            [":3000", "+list", ":2", "[0 [count jobs]]"],
            await redis.SendAsync("LLEN jobs", "TYPE jobs", "DBSIZE", "SCAN 0")
        );
        Assert.Equal("[+PONG :43]", (await redis.SendAsync("MULTI", "PING", "INCR count", "EXEC"))[^1]);
        Assert.Equal("43", await redis.AskAsync("EVAL return(redis.call('get',KEYS[1])) 1 count"));

        // The gateway polls the primary for keyspace events through any node.
        using Wire subscriber = await Wire.ConnectAsync(gateway.RedisPort);
        Assert.Equal("+OK", await redis.AskAsync("CONFIG SET notify-keyspace-events K$"));
        await subscriber.AskAsync("SUBSCRIBE __keyspace@0__:count");
        await redis.AskAsync("INCR count");
        Assert.Equal("[message __keyspace@0__:count incrby]", await subscriber.ReadAsync());
        Assert.Equal("[__keyspace@0__:count :1]", await redis.AskAsync("PUBSUB NUMSUB __keyspace@0__:count"));

        await redis.AskAsync("WATCH count");
        await gateway.PostAsync("/", "count", "0");
        Assert.Equal("*-1", (await redis.SendAsync("MULTI", "LINDEX jobs 7", "EXEC"))[^1]);

        Assert.Equal("[jobs 0]", await redis.AskAsync("BLPOP jobs 0"));
        Assert.Equal(":2999", await redis.AskAsync("LLEN jobs"));
        Assert.Equal("*-1", await redis.AskAsync("BLPOP empty 0.001")); // triggers the ack of the first pop
        await Eventually.TrueAsync(() => _arrived.Contains(typeof(AckPop)));

        // A gateway sends these only if a job is long, a client is lost before it has its reply, or many keys are deleted.
        var requeue = new CommandRequest([
            [new ExtendAckDeadline("unknown", TimeSpan.Zero), UnackedPops.RequeueNow("unknown")],
            [new DeletePage(new(["unknown"], SparedKeys.None), Limit: 1), new ContinueFlush(Sequence: 0)],
        ]);
        WriteResult requeued = await nodes.Client.GetGrain<INodeGrain>("node-0").WriteAsync(requeue, default);
        Assert.Equal(WriteOutcome.Done, requeued.Outcome);

        Assert.Equal(200, (await gateway.GetAsync("/v1/history/flags/a")).Status);
        Assert.Equal(204, (await gateway.DeleteAsync("/v1/history/flags/a")).Status);
        Assert.Equal(200, (await gateway.GetAsync("/v1/deployments?prefix=flags/")).Status);
        Assert.Equal(200, (await gateway.GetAsync("/v1/slow")).Status);
        Assert.StartsWith("-NOTBUSY", await redis.AskAsync("SCRIPT KILL"));

        // A gateway sends this only if a script runs.
        var kill = CommandRequest.Of(new KillScripts(Guid.NewGuid()));
        Reply<PipelineResult[]> killed = await nodes.Client.GetGrain<INodeGrain>("node-0").QueryAsync(kill);
        Assert.Equal([(byte)KillOutcome.Unknown], killed.Value![0].Results[0].Reply!);

        Assert.Equal(204, (await gateway.DeleteAsync("/v1/kv/jobs")).Status);
        Assert.Equal([":0", "+OK"], await redis.SendAsync("EXISTS jobs", "FLUSHALL"));
        Assert.Equal(404, (await gateway.GetAsync("/v1/kv/count?consistency=strong")).Status);

        // The next primary has the flags of the events.
        MasterView view = await nodes.TwoMastersAsync();
        Assert.True((await nodes.Named(view.Primary.Name).Calls.Admin.StepDownAsync()).IsDone);
        await Eventually.TrueAsync(async () =>
            await redis.AskAsync("CONFIG GET notify-keyspace-events") == "[notify-keyspace-events $K]"
        );

        Type[] types = [.. typeof(Command).Assembly.GetTypes(), .. typeof(CommandEngine).Assembly.GetTypes()];
        IEnumerable<Type> commands = types.Where(static type => type.IsSubclassOf(typeof(Command)) && !type.IsAbstract);
        Assert.Equal([typeof(ShrinkHistories)], commands.Except(_arrived)); // only the primary itself creates it
    }

    [Fact, Trait("Category", "long")]
    public async Task Large_commands_travel_in_chunks_through_each_node_and_leave_no_stale_cached_entry()
    {
        var settings = new NodeSettings
        {
            Name = "",
            LargeLimits = CommandLimits.Large(Eventually.Timeout, bytes: 128 << 20),
        };
        await using TestNodes nodes = await TestNodes.StartAsync(output, 3, settings);
        await using TestGateway gateway = await TestGateway.StartAsync(nodes);
        await Eventually.TrueAsync(async () => (await gateway.PostAsync("/", "k0", "old")).Status == 200);
        await nodes.TwoMastersAsync();
        using Wire redis = await Wire.ConnectAsync(gateway.RedisPort);
        string[] keys = [.. Enumerable.Range(0, Command.MaxKeys + 1).Select(static i => $"k{i}")];

        for (int i = 0; i < 3; i++)
        {
            using IDisposable route = await gateway.UseOnlyAsync($"node-{i}");
            string value = new("abc"[i], 500);
            Assert.Equal(200, (await gateway.GetAsync("/v1/kv/k0")).Status);
            Assert.Equal("+OK", await redis.AskAsync($"MSET {string.Join(' ', keys.Select(key => $"{key} {value}"))}"));
            Response first = await gateway.GetAsync("/v1/kv/k0");
            Assert.Equal((200, value), (first.Status, first.Body));
            string values = await redis.AskAsync($"MGET {string.Join(' ', keys)}");
            Assert.True(values == $"[{string.Join(' ', keys.Select(_ => value))}]", values[..50]);
        }
    }

    private Task RecordAsync(IIncomingGrainCallContext call)
    {
        if (call.Request.GetArgumentCount() > 0 && call.Request.GetArgument(0) is CommandRequest request)
        {
            IEnumerable<Command> parts = request
                .Commands.OfType<ClientCommand>()
                .SelectMany(static command => command.QueuedCommands ?? []);
            foreach (Command command in request.Commands.Concat(parts))
            {
                _arrived.Add(command.GetType());
            }
        }

        return call.Invoke();
    }
}
