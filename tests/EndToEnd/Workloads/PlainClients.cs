using System.Collections.Concurrent;
using System.Globalization;
using System.Net;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.EndToEnd.Tests.Workloads;

/// <summary>
/// Redis clients of every kind at one server. They never repeat a command and never reconnect. Each numbers its steps,
/// and fails at an error, at a closed connection, and at a number that is missing, doubled or out of order. Disposing
/// ends them.
/// </summary>
internal sealed class PlainClients : IAsyncDisposable
{
    private const int StepsPerSecond = 20; // of each sender, at most
    private const int StepsInARow = 10;
    private const int LongReplyBytes = 100_000;

    private const string LongReplyScript = "return {redis.call('incr', KEYS[1]), string.rep('x', ARGV[1])}";
    private const string PublishScript = "return redis.call('publish', KEYS[1], redis.call('incr', KEYS[1]))";

    private readonly string _id = $"{Guid.NewGuid():N}";
    private readonly IPEndPoint _server;
    private readonly CancellationTokenSource _stop = new();
    private readonly List<Wire> _connections = [];
    private readonly List<Task> _loops = [];

    // The steps of the clients, by their kind. A receiver has the kind of its sender.
    private readonly ConcurrentDictionary<string, int> _sent = new();
    private readonly ConcurrentDictionary<string, int> _received = new();

    private PlainClients(IPEndPoint server) => _server = server;

    public static async Task<PlainClients> StartAsync(IPEndPoint server)
    {
        var clients = new PlainClients(server);
        await clients.StartReceiversAsync();
        await clients.StartSendersAsync();
        return clients;
    }

    /// <summary>Waits until each client has done further steps. Fails, with these logs, if a client has failed.</summary>
    public async Task WaitForStepsAsync(Func<string> logs)
    {
        Dictionary<string, int> goals = _sent.ToDictionary(
            static kind => kind.Key,
            static kind => kind.Value + StepsInARow
        );
        await Eventually.TrueAsync(
            () =>
                _loops.Exists(static loop => loop.IsCompleted)
                || _sent.Concat(_received).All(kind => kind.Value >= goals[kind.Key]),
            () => $"{this}\n{logs()}"
        );
        string?[] failures =
        [
            .. _loops
                .Where(static loop => loop.IsCompleted)
                .Select(static loop => loop.Exception?.InnerException?.Message),
        ];
        Assert.True(failures is [], $"at {_server}:\n{string.Join('\n', failures)}\n{logs()}");
    }

    /// <inheritdoc/>
    public override string ToString() =>
        $"{_server} has sent {string.Concat(_sent)}, and received {string.Concat(_received)}";

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        _connections.ForEach(static wire => wire.Dispose());
        await Task.WhenAll(_loops).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing); // their connections are gone
        _stop.Dispose();
    }

    private static async Task ExpectAsync(string expected, Wire wire, params string[] commands)
    {
        string[] replies = await wire.SendAsync(commands);
        Expect(expected, replies[^1], string.Join("; ", commands));
    }

    private static void Expect(string expected, string? reply, string what) =>
        Assert.True(reply == expected, reply == expected ? null : $"{what}: {Shorten(reply)}, not {Shorten(expected)}");

    private static string Shorten(string? text) => text is null ? "closed" : text[..Math.Min(text.Length, 200)];

    // The number of receivers may be low after a failover.
    private static async Task PublishAsync(Wire wire, string command) =>
        Assert.Matches("^:[01]$", await wire.AskAsync(command));

    private async Task StartReceiversAsync()
    {
        Wire admin = await ConnectAsync();
        await ExpectAsync("+OK", admin, "CONFIG SET notify-keyspace-events K$");
        await ExpectAsync("+OK", admin, $"XGROUP CREATE {_id}:stream group 0 MKSTREAM");

        await ListenAsync("messages", $"SUBSCRIBE {_id}:channel", n => $"[message {_id}:channel {n}]");
        await ListenAsync("messages of scripts", $"SUBSCRIBE {_id}:scripted", n => $"[message {_id}:scripted {n}]");
        string events = $"__keyspace@0__:{_id}:event:";
        await ListenAsync("events", $"PSUBSCRIBE {events}*", n => $"[pmessage {events}* {events}{n} set]");

        Wire popping = await ConnectAsync();
        Receive("pops", n => ExpectAsync($"[{_id}:list {n}]", popping, $"BLPOP {_id}:list 0"));

        Wire reading = await ConnectAsync();
        Receive("streams", async n =>
        {
            string read = $"XREADGROUP GROUP group reader COUNT 1 BLOCK 0 STREAMS {_id}:stream >";
            await ExpectAsync($"[[{_id}:stream [[{n}-0 [n {n}]]]]]", reading, read);
            await ExpectAsync(":1", reading, $"XACK {_id}:stream group {n}-0");
        });
    }

    private async Task StartSendersAsync()
    {
        string longText = new('x', LongReplyBytes);
        string longReply = $"EVAL {Wire.Quote(LongReplyScript)} 1 {_id}:script {LongReplyBytes}";
        await SendAsync("counters", (wire, n) => ExpectAsync($":{n}", wire, $"INCR {_id}:counter"));
        await SendAsync("transactions", (wire, n) =>
            ExpectAsync($"[:{n} :{2 * n}]", wire, "MULTI", $"INCR {_id}:a", $"INCRBY {_id}:b 2", "EXEC")
        );
        await SendAsync("scripts", (wire, n) => ExpectAsync($"[:{n} {longText}]", wire, longReply));
        await SendAsync("reads", (wire, _) => ReadCounterAsync(wire));
        await SendAsync("pings", (wire, _) => ExpectAsync("+PONG", wire, "PING"));
        await SendAsync("messages", (wire, n) => PublishAsync(wire, $"PUBLISH {_id}:channel {n}"));
        await SendAsync("messages of scripts", (wire, _) =>
            PublishAsync(wire, $"EVAL {Wire.Quote(PublishScript)} 1 {_id}:scripted")
        );
        await SendAsync("events", (wire, n) => ExpectAsync("+OK", wire, $"SET {_id}:event:{n} 1"));
        await SendAsync("pops", async (wire, n) => Assert.Matches("^:", await wire.AskAsync($"RPUSH {_id}:list {n}")));
        await SendAsync("streams", (wire, n) => ExpectAsync($"{n}-0", wire, $"XADD {_id}:stream {n}-0 n {n}"));
    }

    private async Task ReadCounterAsync(Wire wire)
    {
        int acknowledged = _sent["counters"];
        string reply = await wire.AskAsync($"GET {_id}:counter");
        Assert.DoesNotMatch("^-", reply);
        int value = reply == "$-1" ? 0 : int.Parse(reply, CultureInfo.InvariantCulture);
        Assert.True(value >= acknowledged, $"a read got {value} after the write of {acknowledged}");
    }

    private async Task SendAsync(string kind, Func<Wire, int, Task> step)
    {
        Wire wire = await ConnectAsync();
        _sent[kind] = 0;
        _loops.Add(NumberedKey.EachAsync(StepsPerSecond, SendUnlessAheadAsync, _stop.Token));

        // The reader of the stream writes twice for each entry. On a busy machine, it would fall behind for good.
        Task SendUnlessAheadAsync() =>
            _received.TryGetValue(kind, out int received) && _sent[kind] - received >= StepsInARow
                ? Task.CompletedTask
                : StepAsync(_sent, kind, n => step(wire, n));
    }

    private async Task ListenAsync(string kind, string subscribe, Func<int, string> message)
    {
        Wire wire = await ConnectAsync();
        Assert.EndsWith(" :1]", await wire.AskAsync(subscribe), StringComparison.Ordinal);
        Receive(kind, async n => Expect(message(n), await wire.ReadAsync(), subscribe));
    }

    private void Receive(string kind, Func<int, Task> step)
    {
        _received[kind] = 0;
        _loops.Add(ReceiveAsync());

        async Task ReceiveAsync()
        {
            while (!_stop.IsCancellationRequested)
            {
                await StepAsync(_received, kind, step);
            }
        }
    }

    private static async Task StepAsync(ConcurrentDictionary<string, int> steps, string kind, Func<int, Task> step)
    {
        DateTimeOffset began = TimeProvider.System.GetUtcNow();
        try
        {
            await step(steps[kind] + 1).ConfigureAwait(false);
        }
        catch (Exception failure)
        {
            // The test may look at its clients only minutes later. The times lead to the lines in the servers' logs.
            DateTimeOffset ended = TimeProvider.System.GetUtcNow();
            throw new InvalidOperationException($"{kind}, from {began:O} to {ended:O}: {failure.Message}", failure);
        }

        steps[kind]++;
    }

    private async Task<Wire> ConnectAsync()
    {
        _connections.Add(await Wire.ConnectAsync(_server.Port, _server.Address));
        return _connections[^1];
    }
}
