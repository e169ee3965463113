using System.Buffers.Binary;
using System.IO.Pipelines;
using System.Net;
using System.Net.Sockets;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;
using Diststore.Silo.Masters;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Connections.Features;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Serialization;
using ReadResult = System.IO.Pipelines.ReadResult;

namespace Diststore.Integration.Tests;

/// <summary>The messages between the masters, over pipes.</summary>
public sealed class MasterConnectionTests : IDisposable
{
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(30);
    private static readonly MasterId Other = new("b", Guid.NewGuid(), Guid.NewGuid());
    private static readonly MasterId Self = new("a", Guid.NewGuid(), Guid.NewGuid());
    private static readonly ConfirmRequest Confirm = new(new MasterView(1, Guid.NewGuid(), Self, Other, true), Other);

    private readonly ServiceProvider _services = new ServiceCollection().AddSerializer().BuildServiceProvider();

    private Serializer Serializer => _services.GetRequiredService<Serializer>();

    /// <inheritdoc/>
    public void Dispose() => _services.Dispose();

    [Fact]
    public async Task A_node_answers_calls_from_any_number_of_threads()
    {
        await using TestNodes nodes = await TestNodes.StartAsync(2);
        await nodes.Nodes[0].WriteAsync(new Write("key", [1], null));
        MasterView view = await nodes.TwoMastersAsync();
        (PipeConnection near, PipeConnection far) = PipeConnection.Pair();
        Task serving = Open(far).ServeAsync(() => nodes.Named(view.Other!.Name));
        MasterConnection master = Open(near);
        Task reading = master.ReadRepliesAsync();
        for (int round = 0; round < 50; round++)
        {
            var request = new ConfirmRequest(view, view.Other!);
            MasterReply[] replies = await Task.WhenAll(
                    Enumerable.Range(0, MasterConnection.MaxPendingCalls).Select(_ => ConfirmAsync(master, request))
                )
                .WaitAsync(Deadline);
            Assert.All(replies, static reply => Assert.True(reply.Granted));
            Assert.Null(master.WaitingSince);
        }

        master.Abort("the test ends");
        await Task.WhenAll(serving, reading).WaitAsync(Deadline);
    }

    [Fact]
    public async Task More_calls_than_the_other_end_takes_fail_at_once_and_the_connection_stays()
    {
        (PipeConnection near, PipeConnection far) = PipeConnection.Pair();
        MasterConnection master = Open(near);
        Task reading = master.ReadRepliesAsync();
        Task<MasterReply>[] calls =
        [
            .. Enumerable.Range(0, MasterConnection.MaxPendingCalls).Select(_ => ConfirmAsync(master)),
        ];
        await Assert.ThrowsAsync<IOException>(() => ConfirmAsync(master).WaitAsync(Deadline));
        Assert.True(master.IsOpen);
        Assert.All(calls, static call => Assert.False(call.IsCompleted));
        far.Abort(new ConnectionAbortedException("the test ends"));
        await reading.WaitAsync(Deadline);
    }

    [Fact]
    public async Task Calls_that_are_made_while_the_connection_ends_fail()
    {
        // The sockets report it later, on another thread.
        (PipeConnection near, PipeConnection far) = PipeConnection.Pair(reportsEnd: false);
        MasterConnection master = Open(near);
        Task reading = master.ReadRepliesAsync();
        Task<MasterReply> before = ConfirmAsync(master);
        far.Abort(new ConnectionAbortedException("the other end closes"));
        await reading.WaitAsync(Deadline);
        await Assert.ThrowsAsync<IOException>(() => before.WaitAsync(Deadline));
        await Assert.ThrowsAsync<IOException>(() => ConfirmAsync(master).WaitAsync(Deadline));
        Assert.False(master.IsOpen);
    }

    [Fact]
    public async Task A_reply_that_cannot_be_read_ends_its_call()
    {
        (PipeConnection near, PipeConnection far) = PipeConnection.Pair();
        MasterConnection master = Open(near);
        Task reading = master.ReadRepliesAsync();
        Task<MasterReply> call = ConfirmAsync(master);
        await far.Transport.Output.WriteAsync(Message(1, (byte)MasterCall.Confirm, [0xff, 0xff, 0xff, 0xff]));
        await Assert.ThrowsAsync<IOException>(() => call.WaitAsync(Deadline));
        await Assert.ThrowsAnyAsync<Exception>(() => reading.WaitAsync(Deadline));
        Assert.False(master.IsOpen);
    }

    public static TheoryData<string, byte[]> Hostile =>
        new()
        {
            { "a huge length", [0xff, 0xff, 0xff, 0x7f, 0, 0, 0, 0, 1] },
            { "a length above the limit", Header(MasterConnection.MaxMessageBytes, 1, 1) },
            { "a negative length", [0xff, 0xff, 0xff, 0xff, 0, 0, 0, 0, 1] },
            { "no room for a header", Header(4, 1, 1) },
            { "an unknown call", Message(1, 77, []) },
            { "content that is no request", Message(1, 1, [0xff, 0xff, 0xff, 0xff, 0xff]) },
        };

    [Theory]
    [MemberData(nameof(Hostile))]
    public async Task Hostile_messages_end_the_connection(string what, byte[] bytes)
    {
        (PipeConnection near, PipeConnection far) = PipeConnection.Pair();
        Task serving = Open(far).ServeAsync(() => throw new InvalidOperationException($"{what} reached the node"));
        await near.Transport.Output.WriteAsync(bytes);
        Exception thrown = await Assert.ThrowsAnyAsync<Exception>(() => serving.WaitAsync(Deadline));
        Assert.IsNotType<TimeoutException>(thrown);
    }

    [Fact]
    public async Task Half_a_message_is_not_served()
    {
        (PipeConnection near, PipeConnection far) = PipeConnection.Pair();
        Task serving = Open(far)
            .ServeAsync(() => throw new InvalidOperationException("half a message reached the node"));
        await near.Transport.Output.WriteAsync(Header(100, 1, 1));
        Assert.False(serving.IsCompleted);
        await near.Transport.Output.CompleteAsync();
        await serving.WaitAsync(Deadline);
        Assert.True(far.IsAborted); // a socket would else stay until the other end has read everything
    }

    [Fact]
    public async Task A_caller_that_never_reads_replies_is_disconnected()
    {
        await using TestNodes nodes = await TestNodes.StartAsync(1);
        await nodes.Nodes[0].WriteAsync(new Write("key", [1], null)); // then replies contain a view
        (PipeConnection near, PipeConnection far) = PipeConnection.Pair();
        Task serving = Open(far).ServeAsync(() => nodes.Nodes[0]);
        byte[] call = Message(1, (byte)MasterCall.Confirm, Serializer.SerializeToArray(Confirm));
        int calls = 0;
        for (; calls < 50_000 && !serving.IsCompleted; calls++)
        {
            await near.Transport.Output.WriteAsync(call);
            await nodes.Nodes[0].ConfirmEpochAsync(Confirm); // then the node has answered the call before it
        }

        Assert.True(far.IsAborted, $"after {calls} calls, the connection is open");
    }

    [Fact]
    public async Task A_late_reply_never_leaves_after_the_encryption_ended()
    {
        (PipeConnection near, PipeConnection far) = PipeConnection.Pair();
        (PipeConnection plainNear, PipeConnection plainFar) = PipeConnection.Pair();
        MasterConnection master = Open(near);
        near.Transport = plainNear.Transport; // as the middleware for TLS does at the end
        _ = ConfirmAsync(master);
        ReadResult read = await far.Transport.Input.ReadAsync().AsTask().WaitAsync(Deadline);
        Assert.False(read.Buffer.IsEmpty);
        Assert.False(plainFar.Transport.Input.TryRead(out _));
    }

    [Fact]
    public async Task Sockets_keep_idle_connections_alive_and_take_an_address_again_at_once()
    {
        await using ServiceProvider provider = AddSockets();
        var listeners = provider.GetRequiredKeyedService<IConnectionListenerFactory>("silo");
        EndPoint address = new IPEndPoint(IPAddress.Loopback, 0);
        for (int round = 0; round < 3; round++)
        {
            await using IConnectionListener listener = await listeners.BindAsync(address);
            address = listener.EndPoint;
            ValueTask<ConnectionContext?> accepting = listener.AcceptAsync();
            ConnectionContext near = await provider.GetRequiredService<InlineSockets>().ConnectAsync(address);
            ConnectionContext far = (await accepting)!;
            foreach (
                Socket socket in new[] { near, far }.Select(static connection =>
                    connection.Features.Get<IConnectionSocketFeature>()!.Socket
                )
            )
            {
                Assert.True(socket.NoDelay);
                Assert.Equal(1, socket.GetSocketOption(SocketOptionLevel.Socket, SocketOptionName.KeepAlive));
                Assert.InRange(
                    (int)socket.GetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveTime)!,
                    1,
                    120
                );
            }

            await far.DisposeAsync(); // closes first, so that its end of the address stays reserved for a while
            await near.DisposeAsync();
        }
    }

    /// <summary>
    /// Orleans takes a message only when all of it has arrived, and both ends send while they receive.
    /// </summary>
    [Fact]
    public async Task Sockets_carry_the_largest_messages_in_both_directions_at_once()
    {
        const int Bytes = 64 << 20;
        await using ServiceProvider provider = AddSockets();
        await using IConnectionListener listener = await provider
            .GetRequiredKeyedService<IConnectionListenerFactory>("silo")
            .BindAsync(new IPEndPoint(IPAddress.Loopback, 0));
        ValueTask<ConnectionContext?> accepting = listener.AcceptAsync();
        await using ConnectionContext near = await provider
            .GetRequiredService<InlineSockets>()
            .ConnectAsync(listener.EndPoint);
        await using ConnectionContext far = (await accepting)!;
        byte[] message = new byte[Bytes];
        // Neither waits until the other end reads.
        await Task.WhenAll(SendAsync(near), SendAsync(far)).WaitAsync(Deadline);
        await Task.WhenAll(ReceiveAsync(near.Transport.Input), ReceiveAsync(far.Transport.Input)).WaitAsync(Deadline);

        async Task SendAsync(ConnectionContext connection) => await connection.Transport.Output.WriteAsync(message);

        static async Task ReceiveAsync(PipeReader input)
        {
            ReadResult read = await input.ReadAsync();
            while (read.Buffer.Length < Bytes)
            {
                input.AdvanceTo(read.Buffer.Start, read.Buffer.End);
                read = await input.ReadAsync();
                Assert.False(read.IsCompleted);
            }

            input.AdvanceTo(read.Buffer.End);
        }
    }

    private static ServiceProvider AddSockets()
    {
        var services = new ServiceCollection();
        services.AddLogging();
        services.AddKeyedSingleton<IConnectionListenerFactory>("silo", static (_, _) =>
            throw new InvalidOperationException("Orleans' own sockets")
        );
        InlineSockets.AddTo(services);
        return services.BuildServiceProvider();
    }

    private static Task<MasterReply> ConfirmAsync(MasterConnection master, ConfirmRequest? request = null) =>
        master.CallAsync<ConfirmRequest, MasterReply>(MasterCall.Confirm, request ?? Confirm);

    private static byte[] Message(int number, byte kind, byte[] content) =>
        [.. Header(5 + content.Length, number, kind), .. content];

    private static byte[] Header(int length, int number, byte kind)
    {
        byte[] header = new byte[9];
        BinaryPrimitives.WriteInt32LittleEndian(header, length);
        BinaryPrimitives.WriteInt32LittleEndian(header.AsSpan(4), number);
        header[8] = kind;
        return header;
    }

    private MasterConnection Open(ConnectionContext connection) => new(connection, Serializer, TimeProvider.System);

    /// <summary>
    /// One end of a connection in memory. Like a socket, it takes a limited number of bytes that the other end does not
    /// read.
    /// </summary>
    private sealed class PipeConnection(IDuplexPipe transport, bool reportsEnd) : ConnectionContext
    {
        private readonly CancellationTokenSource _closed = new();
        private readonly IDuplexPipe _own = transport;

        public override string ConnectionId { get; set; } = "test";

        public override IFeatureCollection Features { get; } = new FeatureCollection();

        public override IDictionary<object, object?> Items { get; set; } = new Dictionary<object, object?>();

        public override IDuplexPipe Transport { get; set; } = transport;

        public override CancellationToken ConnectionClosed
        {
            get => _closed.Token;
            set => throw new NotSupportedException();
        }

        public bool IsAborted { get; private set; }

        public static (PipeConnection Near, PipeConnection Far) Pair(bool reportsEnd = true)
        {
            var options = new PipeOptions(readerScheduler: PipeScheduler.Inline, writerScheduler: PipeScheduler.Inline);
            Pipe there = new(options),
                back = new(options);
            return (
                new(new Duplex(back.Reader, there.Writer), reportsEnd),
                new(new Duplex(there.Reader, back.Writer), reportsEnd)
            );
        }

        public override void Abort(ConnectionAbortedException abortReason)
        {
            IsAborted = true;
            _own.Output.Complete();
            _own.Input.CancelPendingRead();
            if (reportsEnd)
            {
                _closed.Cancel();
            }
        }

        private sealed record Duplex(PipeReader Input, PipeWriter Output) : IDuplexPipe;
    }
}
