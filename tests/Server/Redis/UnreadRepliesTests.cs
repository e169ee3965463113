using System.Diagnostics.Metrics;
using System.Net.Sockets;
using Diststore.Server.Connections;
using Diststore.Server.Limits;
using Diststore.Server.Redis;
using Diststore.Server.Redis.Cluster;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;
using Microsoft.AspNetCore.Connections.Features;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Server.Tests.Redis;

/// <summary>Clients that send many commands before they read a reply.</summary>
public sealed class UnreadRepliesTests
{
    private const int MiB = 1 << 20;

    private static readonly string Padding = new('x', 10_000);

    private readonly TestTime _time = new();

    [Fact]
    public async Task A_pipeline_that_is_sent_before_any_reply_is_read_gets_all_replies()
    {
        const int Commands = 2000;
        await using TestServer server = await TestServer.StartAsync(portTime: _time);
        using Wire client = await ConnectWithSmallBuffersAsync(server);

        await FireUntilAsync(client.WriteAsync(Echoes(Commands)), RedisConnection.StallTime);

        for (int i = 0; i < Commands; i++)
        {
            Assert.Equal($"{i}{Padding}", await client.ReadAsync());
        }

        MemoryLimiter memory = server.Services.GetRequiredService<MemoryLimiter>();
        await Eventually.TrueAsync(() => memory.ReservedBytes == 0, () => $"{memory.ReservedBytes} bytes");
    }

    [Fact]
    public async Task Beyond_the_memory_limit_such_a_pipeline_ends_with_an_error()
    {
        const int PipelineTooLong = 1211; // event id of the log
        await using TestServer server = await TestServer.StartAsync(
            static options => options.MaxBytesInFlight = 4 * MiB,
            portTime: _time
        );
        using Wire client = await ConnectWithSmallBuffersAsync(server);

        await FireUntilAsync(client.WriteAsync(Echoes(2000)), RedisConnection.StallTime, RedisConnection.ReadGrace);

        // A socket that is closed with unread input resets the connection, and the client then loses replies.
        TrackedConnection open = server.Services.GetRequiredService<ConnectionLimit>().OpenConnections.Single();
        await Eventually.TrueAsync(() =>
            open.Connection.Features.Get<IConnectionSocketFeature>()!.Socket.Available == 0
        );

        int answered = 0;
        string? reply = await client.ReadAsync();
        while (reply == $"{answered}{Padding}")
        {
            answered++;
            reply = await client.ReadAsync();
        }

        Assert.StartsWith("-LOADING this command and all later ones", reply, StringComparison.Ordinal);
        Assert.Null(await client.ReadAsync());
        Assert.Single(server.Log.AllOf(PipelineTooLong));
    }

    [Fact]
    public async Task A_client_that_reads_while_it_sends_may_send_more_than_the_memory_limit()
    {
        const int Commands = 300;
        string value = new('x', 100_000);
        await using TestServer server = await TestServer.StartAsync(
            static options => options.MaxBytesInFlight = 8 * MiB,
            portTime: _time
        );
        using Wire client = await ConnectWithSmallBuffersAsync(server);

        Task writing = client.WriteAsync(string.Concat(Enumerable.Repeat(Wire.Encode($"ECHO {value}"), Commands)));
        await Eventually.TrueAsync(() => server.Services.GetRequiredService<MemoryLimiter>().ReservedBytes > MiB);

        Assert.All(await client.ReadAsync(Commands), reply => Assert.Equal(value.Length, reply.Length));
        await writing;
    }

    [Fact]
    public async Task The_commands_of_a_client_that_has_gone_are_dropped()
    {
        const int Commands = 2000;
        int scans = 0;
        await using TestServer server = await TestServer.StartAsync(portTime: _time, store: node => new SlowStore(node)
        {
            // Answers one command at a time, as the primary does with slow queries.
            OnQuery = request =>
            {
                scans++;
                _time.Advance(TimeSpan.FromMilliseconds(100));
                return node.QueryAsync(request with { Pipelines = [request.Pipelines[0][..1]] }).AsTask();
            },
        });
        MemoryLimiter memory = server.Services.GetRequiredService<MemoryLimiter>();
        using (Wire client = await ConnectWithSmallBuffersAsync(server))
        {
            string commands =
                Echoes(1000) + string.Concat(Enumerable.Repeat(Wire.Encode("SCAN 0"), Commands)) + Echoes(1000);
            await FireUntilAsync(client.WriteAsync(commands), RedisConnection.StallTime);
        }

        await Eventually.TrueAsync(() => memory.ReservedBytes == 0, () => $"{memory.ReservedBytes} bytes");
        Assert.InRange(scans, 0, Commands / 10);
    }

    [Theory]
    [InlineData("PING")]
    [InlineData("SET a 1")]
    public async Task Replies_that_are_known_at_once_count_against_the_memory_limit(string first)
    {
        const int Clients = 20;
        const int BufferBytes = 400 * 1024; // of one connection, in the node and in the system
        await using TestServer server = await TestServer.StartAsync(
            static options => options.MaxBytesInFlight = MiB,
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
        MemoryLimiter memory = server.Services.GetRequiredService<MemoryLimiter>();
        await Eventually.TrueAsync(() => memory.ReservedBytes == 0, () => $"{memory.ReservedBytes} bytes");
    }

    [Fact]
    public async Task Replies_inside_a_transaction_count_against_the_memory_limit()
    {
        await using TestServer server = await TestServer.StartAsync(static options => options.MaxBytesInFlight = MiB);
        using Wire client = await server.ConnectAsync();

        string[] replies = await client.SendAsync(["MULTI", .. Enumerable.Repeat("COMMAND", 200), "DISCARD"]);

        Assert.Contains($"-{Failure.NoMemory.Text}", replies);
        Assert.Equal("+OK", replies[^1]);
    }

    // Ends each of these waits of the server at once, until the client has sent everything.
    private async Task FireUntilAsync(Task writing, params TimeSpan[] waits)
    {
        await Eventually.TrueAsync(() =>
        {
            Array.ForEach(waits, _time.FireAll);
            return writing.IsCompleted;
        });
        await writing;
    }

    private static string Echoes(int count) =>
        string.Concat(Enumerable.Range(0, count).Select(static i => Wire.Encode($"ECHO {i}{Padding}")));

    // The system would otherwise take megabytes for each connection.
    private static async Task<Wire> ConnectWithSmallBuffersAsync(TestServer server)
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
    private static long CountCommands(TestServer server, string name)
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
