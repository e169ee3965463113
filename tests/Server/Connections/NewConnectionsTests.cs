using System.Buffers;
using System.IO.Pipelines;
using System.Net;
using Diststore.Server.Connections;
using Diststore.Server.Limits;
using Diststore.Server.Settings.Sections;
using Diststore.Tests.Common;

namespace Diststore.Server.Tests.Connections;

/// <summary>The memory and the TLS handshakes of clients that have not authenticated.</summary>
public sealed class NewConnectionsTests
{
    private const int Unit = NewConnections.TlsBytes;

    private readonly TestTime _time = new();
    private readonly List<string> _evicted = [];
    private readonly NewConnections _connections;

    public NewConnectionsTests() => _connections = new NewConnections(8 * Unit, _time);

    [Fact]
    public void Memory_comes_from_the_busiest_address_first_from_stalled_connections_and_then_from_the_largest()
    {
        Add("c silent");
        Add("c stalled").Charge(Unit);
        Add("a stalled").Charge(Unit);
        _time.Advance(ClientAccount.StallThreshold);
        Add("b large").Charge(2 * Unit);
        Add("c small").Charge(Unit);
        Add("c large").Charge(3 * Unit);
        Assert.Empty(_evicted);

        Add("d").Charge(2 * Unit);

        Assert.Equal(["c stalled", "c large"], _evicted);
    }

    [Fact]
    public void Beyond_their_number_the_oldest_of_the_busiest_address_is_evicted()
    {
        foreach (string name in (string[])["a", "b first", "b second", "c"])
        {
            Add(name, maxCount: 3);
            _time.Advance(TimeSpan.FromMilliseconds(1));
        }

        Assert.Equal(["b first"], _evicted);
    }

    [Fact]
    public void Only_connections_that_wait_for_a_handshake_may_exceed_the_fixed_number()
    {
        for (int i = 0; i <= NewConnections.MaxUnqueued; i++)
        {
            _connections.QueueHandshake(Add("a queued"));
            Add("a silent");
        }

        Assert.Equal(["a silent"], _evicted);
    }

    [Fact]
    public void Neither_a_wait_for_the_handshake_nor_the_time_in_a_pool_counts_as_a_stall()
    {
        NewConnection queued = Add("a queued");
        queued.Charge(1);
        _connections.QueueHandshake(queued);
        NewConnection pooled = Add("a pooled");
        _time.AdvanceSeconds(60);
        pooled.Charge(1);

        Add("a first").Charge(4 * Unit);
        Add("a second").Charge(4 * Unit);

        // No connection has stalled, so the long request itself is evicted.
        Assert.Equal(["a second"], _evicted);
    }

    [Fact]
    public async Task Input_counts_once_and_only_until_the_connection_is_established()
    {
        var client = new Client(Add("a"));
        await ReadAsync(consumes: false);
        long first = client.Connection.Bytes;
        await ReadAsync(consumes: true);
        await ReadAsync(consumes: true);
        Assert.InRange(first, 100, 1000);
        Assert.Equal(3 * first, client.Connection.Bytes);

        _connections.Remove(client.Connection);
        await ReadAsync(consumes: true);
        Assert.Equal(0, client.Connection.Bytes);

        async Task ReadAsync(bool consumes)
        {
            await client.Sent.WriteAsync(new byte[100]);
            ReadOnlySequence<byte> input = (await client.Transport.Input.ReadAsync()).Buffer;
            client.Transport.Input.AdvanceTo(consumes ? input.End : input.Start, input.End);
        }
    }

    [Fact]
    public async Task A_handshake_passes_the_queue_of_another_address_and_keeps_its_input()
    {
        var queue = new HandshakeQueue(perSecond: 1, _time);
        Task<bool>[] flood =
        [
            .. Enumerable.Range(0, 50).Select(_ => queue.TryWaitAsync(new Client(Add("a")).Transport)),
        ];
        var client = new Client(Add("b"));
        byte[] hello = ClientHelloTests.Record();
        await client.Sent.WriteAsync(hello.AsMemory(0, 3));
        Task<bool> reading = client.Transport.TryReadHelloAsync(CancellationToken.None);
        await client.Sent.WriteAsync(hello.AsMemory(3));
        Assert.True(await reading.WaitAsync(Eventually.Timeout));
        Task<bool> waiting = queue.TryWaitAsync(client.Transport);

        foreach (Task<bool> next in (Task<bool>[])[flood[1], waiting])
        {
            await Eventually.TrueAsync(() => _time.HasTimer(HandshakeQueue.RetryPause));
            Assert.False(next.IsCompleted);
            _time.AdvanceSeconds(1);
            Assert.True(await next.WaitAsync(Eventually.Timeout));
        }

        Assert.Equal(2, flood.Count(static handshake => handshake.IsCompleted));
        await client.Sent.WriteAsync(" again"u8.ToArray());
        await client.Sent.CompleteAsync();
        using var received = new MemoryStream();
        await client.Transport.Input.CopyToAsync(received);
        Assert.Equal([.. hello, .. " again"u8], received.ToArray());
    }

    [Fact]
    public async Task The_handshakes_of_a_slow_client_wait_for_memory_instead_of_evicting_each_other()
    {
        var queue = new HandshakeQueue(perSecond: 1000, _time);
        Client[] clients = [.. Enumerable.Range(0, 20).Select(_ => new Client(Add("a")))];
        Task<bool>[] handshakes = [.. clients.Select(client => queue.TryWaitAsync(client.Transport))];
        Assert.Equal(4, handshakes.Count(static handshake => handshake.IsCompleted));
        Client other = new(Add("b"));
        Assert.True(await queue.TryWaitAsync(other.Transport).WaitAsync(Eventually.Timeout));

        _connections.Remove(other.Connection);
        _connections.Remove(clients[0].Connection);
        await _time.FireAsync(HandshakeQueue.RetryPause);

        Assert.True(await handshakes[4].WaitAsync(Eventually.Timeout));
        Assert.Empty(_evicted);
    }

    [Fact]
    public void A_pool_of_450_silent_connections_neither_waits_nor_is_evicted_with_the_default_memory()
    {
        var connections = new NewConnections(new LimitsOptions().MaxClientMemory.Bytes / 8, _time);
        for (int i = 0; i < 450; i++)
        {
            NewConnection pooled = connections.Add(client: null, maxCount: 10_000, () => _evicted.Add("pooled"));
            Assert.True(connections.HasRoomForHandshake(pooled), $"connection {i} waits");
            ShakeHands(pooled).Charge(4096); // the messages of the handshake
        }

        Assert.Empty(_evicted);
    }

    [Fact]
    public void Finished_handshakes_that_fill_the_memory_delay_their_address_until_they_stall()
    {
        for (int i = 0; i < 7; i++)
        {
            ShakeHands(Add("a finished"));
        }

        Assert.False(_connections.HasRoomForHandshake(Add("a")));
        Assert.True(_connections.HasRoomForHandshake(Add("b")));
        _time.Advance(ClientAccount.StallThreshold);
        Assert.True(_connections.HasRoomForHandshake(Add("a")));

        ShakeHands(Add("a next"));
        ShakeHands(Add("a next"));
        Assert.Equal(["a finished", "a finished"], _evicted);
    }

    [Fact]
    public void The_first_command_after_a_handshake_is_no_long_request()
    {
        NewConnection[] pool = [.. Enumerable.Range(0, 8).Select(i => ShakeHands(Add($"a{i}")))];

        pool[0].Charge(400);

        Assert.NotEmpty(_evicted);
        Assert.DoesNotContain("a0", _evicted);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_client_that_closes_or_sends_more_leaves_the_queue(bool closes)
    {
        var queue = new HandshakeQueue(perSecond: 1, _time);
        Assert.True(await queue.TryWaitAsync(new Client(Add("a")).Transport));
        var client = new Client(Add("a"));
        Task<bool> waiting = queue.TryWaitAsync(client.Transport);

        if (closes)
        {
            await client.Sent.CompleteAsync();
        }
        else
        {
            await client.Sent.WriteAsync(new byte[1]);
        }

        Assert.False(await waiting.WaitAsync(Eventually.Timeout));
        _time.AdvanceSeconds(1);
        Assert.True(await queue.TryWaitAsync(new Client(Add("a")).Transport).WaitAsync(Eventually.Timeout));
    }

    private static NewConnection ShakeHands(NewConnection connection)
    {
        connection.Owner.BeginHandshake(connection);
        connection.Owner.FinishHandshake(connection);
        return connection;
    }

    // The first letter of the name chooses the address.
    private NewConnection Add(string name, int maxCount = 10_000) =>
        _connections.Add(new IPEndPoint(name[0], port: 1), maxCount, () => _evicted.Add(name));

    private sealed class Client : IDuplexPipe
    {
        private readonly Pipe _input = new();

        public Client(NewConnection connection)
        {
            Connection = connection;
            Transport = new NewConnectionPipe(this, connection);
        }

        public NewConnection Connection { get; }

        public NewConnectionPipe Transport { get; }

        public PipeWriter Sent => _input.Writer;

        public PipeReader Input => _input.Reader;

        public PipeWriter Output { get; } = new Pipe().Writer;
    }
}
