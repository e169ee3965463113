using System.Diagnostics.Metrics;
using System.Net.Sockets;
using Diststore.RedisApi.Cluster;
using Diststore.Server.Calls;
using Diststore.Server.Connections;
using Diststore.Server.Limits;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;
using Microsoft.AspNetCore.Connections.Features;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Server.Tests.RedisApi;

/// <summary>Clients that send many commands before they read a reply.</summary>
public sealed class UnreadRepliesTests
{
    private const int MiB = 1 << 20;

    private static readonly string Padding = new('x', 10_000);

    private readonly TestTime _time = new();

    [Fact, Trait("Category", "long")]
    public async Task A_pipeline_that_is_sent_before_any_reply_is_read_gets_all_replies()
    {
        const int Commands = 2000;
        await using RedisTestServer server = await RedisTestServer.StartAsync(portTime: _time);
        using Wire client = await ConnectWithSmallBuffersAsync(server);

        await client.WriteAsync(Echoes(Commands)).WaitAsync(Eventually.Timeout);

        for (int i = 0; i < Commands; i++)
        {
            Assert.Equal($"{i}{Padding}", await client.ReadAsync());
        }

        MemoryBudget memory = server.Services.GetRequiredService<MemoryBudget>();
        await Eventually.TrueAsync(() => memory.ReservedBytes == 0, () => $"{memory.ReservedBytes} bytes");
    }

    [Fact]
    public async Task Beyond_the_memory_limit_such_a_pipeline_stalls_until_its_connection_is_closed()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync(
            static options => options.Limits.MaxClientMemory = new(4 * MiB),
            portTime: _time
        );
        MemoryBudget memory = server.Services.GetRequiredService<MemoryBudget>();
        using Wire client = await ConnectWithSmallBuffersAsync(server);

        Task writing = client.WriteAsync(Echoes(2000));
        await Eventually.TrueAsync(() => memory.ReservedBytes > 1.5 * MiB);
        await Eventually.TrueAsync(() =>
        {
            Assert.InRange(memory.ReservedBytes, 0, 2 * MiB);
            _time.FireAll(ClientAccount.MaxStall);
            return writing.IsCompleted;
        });

        await Assert.ThrowsAsync<IOException>(() => writing);
        Assert.Equal(0, memory.ReservedBytes);
        await Eventually.TrueAsync(() => server.RedisServices.Sessions.IsEmpty);
    }

    [Fact, Trait("Category", "long")]
    public async Task Unread_replies_of_writes_displace_each_other_and_a_good_client_goes_on()
    {
        const int Clients = 41;
        const int ReplyBytes = 16_000_000;
        const int Budget = 32 * MiB;
        await using RedisTestServer server = await RedisTestServer.StartAsync(static options =>
            options.Limits.MaxClientMemory = new(Budget)
        );
        MemoryBudget memory = server.Services.GetRequiredService<MemoryBudget>();
        using Wire good = await server.ConnectAsync();
        string script = Wire.Quote(
            "redis.call('incr','done') local s = string.rep(string.rep('x',1000),4000) return {s,s,s,s}"
        );
        Wire[] hostile = await Task.WhenAll(Enumerable.Range(0, Clients).Select(_ => server.ConnectAsync()));

        for (int i = 1; i <= Clients; i++)
        {
            await hostile[i - 1].WriteAsync(Wire.Encode($"EVAL {script} 0"));
            await Eventually.TrueAsync(async () => await good.AskAsync("GET done") == $"{i}");
            Assert.Equal($":{i}", await good.AskAsync("INCR good"));
            Assert.InRange(memory.ReservedBytes, 0, 2 * Budget);
        }

        // The sessions of all other replies have ended, so their memory is really free.
        await Eventually.TrueAsync(() => server.RedisServices.Sessions.Count == 1 + (Budget / ReplyBytes));
        Array.ForEach(hostile, static client => client.Dispose());
        await Eventually.TrueAsync(() => memory.ReservedBytes == 0, () => $"{memory.ReservedBytes} bytes");
    }

    [Fact, Trait("Category", "long")]
    public async Task A_client_that_reads_while_it_sends_may_send_more_than_the_memory_limit()
    {
        const int Commands = 300;
        string value = new('x', 100_000);
        await using RedisTestServer server = await RedisTestServer.StartAsync(
            static options => options.Limits.MaxClientMemory = new(8 * MiB),
            portTime: _time
        );
        using Wire client = await ConnectWithSmallBuffersAsync(server);

        Task writing = client.WriteAsync(string.Concat(Enumerable.Repeat(Wire.Encode($"ECHO {value}"), Commands)));
        await Eventually.TrueAsync(() => server.Services.GetRequiredService<MemoryBudget>().ReservedBytes > MiB);

        Assert.All(await client.ReadAsync(Commands), reply => Assert.Equal(value.Length, reply.Length));
        await writing;
    }

    [Fact]
    public async Task The_commands_of_a_client_that_has_gone_are_dropped()
    {
        const int Commands = 2000;
        int scans = 0;
        await using RedisTestServer server = await RedisTestServer.StartAsync(
            portTime: _time,
            store: node => new SlowStore(node)
            {
                // Answers one command at a time, as the primary does with slow queries.
                OnQuery = request =>
                {
                    scans++;
                    _time.Advance(TimeSpan.FromMilliseconds(100));
                    return node.QueryAsync(request with { Pipelines = [request.Pipelines[0][..1]] }).AsTask();
                },
            }
        );
        MemoryBudget memory = server.Services.GetRequiredService<MemoryBudget>();
        using (Wire client = await ConnectWithSmallBuffersAsync(server))
        {
            string commands =
                Echoes(1000) + string.Concat(Enumerable.Repeat(Wire.Encode("SCAN 0"), Commands)) + Echoes(1000);
            await client.WriteAsync(commands).WaitAsync(Eventually.Timeout);
        }

        await Eventually.TrueAsync(() => memory.ReservedBytes == 0, () => $"{memory.ReservedBytes} bytes");
        Assert.InRange(scans, 0, Commands / 10);
    }

    [Theory, Trait("Category", "long")]
    [InlineData("PING")]
    [InlineData("SET a 1")]
    public async Task Replies_that_are_known_at_once_count_against_the_memory_limit(string first)
    {
        const int Clients = 20;
        const int BufferBytes = 400 * 1024; // of one connection, in the node and in the system
        await using RedisTestServer server = await RedisTestServer.StartAsync(
            static options => options.Limits.MaxClientMemory = new(MiB),
            portTime: _time
        );
        using Wire good = await server.ConnectAsync();
        int replyBytes = (await good.AskAsync("COMMAND")).Length;
        var hostile = new List<Wire>();
        while (hostile.Count < Clients)
        {
            hostile.Add(await ConnectWithSmallBuffersAsync(server));
        }

        string commands = Wire.Encode(first) + string.Concat(Enumerable.Repeat(Wire.Encode("COMMAND"), 400));
        await Task.WhenAll(hostile.Select(client => client.WriteAsync(commands)));

        // Waits until the node builds no more replies.
        long built = 0;
        long before;
        do
        {
            before = built;
            await good.SendAsync("SET b 1", "PING");
            built = CountCommands(server, "command");
        } while (built != before);

        hostile.ForEach(static client => client.Dispose());
        Assert.InRange(built * replyBytes, 0, MiB + (Clients * BufferBytes));
        MemoryBudget memory = server.Services.GetRequiredService<MemoryBudget>();
        await Eventually.TrueAsync(() => memory.ReservedBytes == 0, () => $"{memory.ReservedBytes} bytes");
    }

    [Fact]
    public async Task Replies_inside_a_transaction_count_against_the_memory_limit()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync(static options =>
            options.Limits.MaxClientMemory = new(MiB)
        );
        using Wire client = await server.ConnectAsync();

        string[] replies = await client.SendAsync(["MULTI", .. Enumerable.Repeat("COMMAND", 200), "EXEC", "PING"]);

        Assert.Equal([$"-{Failure.NoMemory.Text}", "+PONG"], replies[^2..]);
    }

    [Fact]
    public async Task A_message_reaches_all_subscribers_even_if_the_memory_suffices_only_for_a_few_at_once()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync(
            static options => options.Limits.MaxClientMemory = new(4 * MiB),
            portTime: _time
        );
        var subscribers = new List<Wire>();
        while (subscribers.Count < 12)
        {
            subscribers.Add(await ConnectWithSmallBuffersAsync(server));
            await subscribers[^1].AskAsync("SUBSCRIBE news");
        }

        using Wire publisher = await server.ConnectAsync();
        string message = new('x', MiB - 1000);
        await publisher.AskAsync($"PUBLISH news {message}");

        Task<string?[]> reading = Task.WhenAll(subscribers.Select(static async client => await client.ReadAsync()));
        await RetryUntilAsync(reading);
        Assert.All(await reading, push => Assert.Contains(message, push, StringComparison.Ordinal));
        subscribers.ForEach(static client => client.Dispose());
    }

    [Fact, Trait("Category", "long")]
    public async Task A_pipeline_that_has_met_the_memory_limit_goes_on_when_memory_is_free_again()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync(
            static options => options.Limits.MaxClientMemory = new(64 * MiB),
            portTime: _time
        );
        MemoryBudget memory = server.Services.GetRequiredService<MemoryBudget>();
        using Wire client = await ConnectWithSmallBuffersAsync(server);
        ClientAccount other = memory.Occupy(44 * MiB);

        Task writing = client.WriteAsync(Echoes(2000));
        await Eventually.TrueAsync(() => memory.ReservedBytes > 47.5 * MiB);
        other.Reset();

        await RetryUntilAsync(writing);
        Assert.Equal($"1999{Padding}", (await client.ReadAsync(2000))[^1]);
    }

    private Task RetryUntilAsync(Task task) =>
        Eventually.TrueAsync(() =>
        {
            _time.FireAll(WaitTimes.RetryPause);
            return task.IsCompleted;
        });

    private static string Echoes(int count) =>
        string.Concat(Enumerable.Range(0, count).Select(static i => Wire.Encode($"ECHO {i}{Padding}")));

    // The system would otherwise take megabytes for each connection.
    private static async Task<Wire> ConnectWithSmallBuffersAsync(RedisTestServer server)
    {
        Wire client = await server.ConnectAsync();
        await client.AskAsync("PING");
        foreach (TrackedConnection open in server.Services.GetRequiredService<ConnectionLimit>().OpenConnections)
        {
            Socket socket = open.Connection.Features.Get<IConnectionSocketFeature>()!.Socket;
            socket.SendBufferSize = 64 * 1024;
            socket.ReceiveBufferSize = 256 * 1024;
        }

        return client;
    }

    // Returns how often a command has succeeded.
    private static long CountCommands(RedisTestServer server, string name)
    {
        IMeterFactory meters = server.Services.GetRequiredService<IMeterFactory>();
        long count = 0;
        using var listener = new MeterListener();
        listener.InstrumentPublished = (instrument, _) =>
        {
            if (instrument.Meter.Scope == meters && instrument.Name == "diststore.redis.commands")
            {
                listener.EnableMeasurementEvents(instrument);
            }
        };
        listener.SetMeasurementEventCallback<long>(
            (_, value, tags, _) =>
            {
                if (tags is [_, { Value: string command }, { Value: "ok" }] && command == name)
                {
                    count = value;
                }
            }
        );
        listener.Start();
        listener.RecordObservableInstruments();
        Assert.NotEqual(0, count);
        return count;
    }
}
