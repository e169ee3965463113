using System.Globalization;
using System.Net;
using System.Net.Sockets;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.EndToEnd.Tests.Workloads;

/// <summary>
/// Ten publishers and a hundred subscribers, spread over some servers. Each publisher sends its numbered messages to
/// ten channels in turn, and each channel has ten subscribers. A client that has lost its connection opens a new one to
/// the same server.
/// </summary>
internal sealed class MessageLoad : IDisposable
{
    private const int Publishers = 10;
    private const int Subscribers = 100;
    private const int Channels = 10;
    private const int BatchesPerSecond = 50; // of each publisher, at most
    private const int ConnectsPerSecond = 5; // of each client, at most

    private readonly CancellationTokenSource _stopPublishing = new();
    private readonly CancellationTokenSource _stop = new();
    private readonly List<bool>[] _acknowledged =
    [
        .. Enumerable.Range(0, Publishers).Select(static _ => new List<bool>()),
    ]; // by number
    private readonly int[] _sent = new int[Publishers];
    private readonly Subscriber[] _subscribers;
    private readonly Task[] _publishing;
    private readonly Task[] _subscribing;
    private readonly int _batch;
    private int _published;

    /// <summary>Starts the clients. Each publisher sends so many messages at once.</summary>
    public MessageLoad(IPEndPoint[] servers, int batch)
    {
        _batch = batch;
        _subscribers =
        [
            .. Enumerable
                .Range(0, Subscribers)
                .Select(i => new Subscriber(servers[i / Channels % servers.Length], i % Channels)),
        ];
        _subscribing =
        [
            .. _subscribers.Select(one => ReconnectAsync(one.Server, wire => SubscribeAsync(wire, one), _stop.Token)),
        ];
        _publishing =
        [
            .. Enumerable
                .Range(0, Publishers)
                .Select(i =>
                    ReconnectAsync(servers[i % servers.Length], wire => PublishAsync(wire, i), _stopPublishing.Token)
                ),
        ];
    }

    /// <summary>The number of acknowledged messages.</summary>
    public int Published => Volatile.Read(ref _published);

    /// <summary>
    /// Waits until each subscriber has received more messages than can be under way. Fails if a client has failed.
    /// </summary>
    public async Task WaitForMessagesAsync(ProcessCluster cluster, IPAddress? except = null)
    {
        (Subscriber Subscriber, int Count)[] needed =
        [
            .. _subscribers
                .Where(one => !one.Server.Address.Equals(except))
                .Select(one => (one, one.Received + (10 * _batch))),
        ];
        Task<Task> failure = Task.WhenAny([.. _publishing, .. _subscribing]);
        await Eventually.TrueAsync(
            () => failure.IsCompleted || needed.All(static one => one.Subscriber.Received >= one.Count),
            cluster.Tails
        );
        await (failure.IsCompleted ? await failure : Task.CompletedTask);
    }

    /// <summary>Ends the clients, checks what each subscriber has received, and returns the counts.</summary>
    public async Task<string> StopAndCheckAsync(Wire wire)
    {
        await _stopPublishing.CancelAsync();
        await Task.WhenAll(_publishing);
        await Eventually.TrueAsync(async () =>
        {
            await wire.SendAsync(Enumerable.Range(0, Channels).Select(static channel => $"PUBLISH {channel} end"));
            return _subscribers.All(static one => one.HasSeenEnd);
        });
        long missed = _subscribers.Sum(one => Enumerable.Range(0, Publishers).Sum(publisher => Check(one, publisher)));
        return $"{_sent.Sum()} sent, {Published} acknowledged, {_subscribers.Sum(static one => (long)one.Received)} received; "
            + $"{_subscribers.Sum(static one => one.Connections.Count - 1)} disconnections of subscribers, which missed {missed}";
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        _stopPublishing.Cancel();
        _stop.Cancel();
    }

    // Returns the number of acknowledged messages that the subscriber has missed outside its connections.
    private int Check(Subscriber subscriber, int publisher)
    {
        (int next, int missed) = (0, 0);
        foreach (Connection connection in subscriber.Connections)
        {
            string who =
                $"connection {subscriber.Connections.IndexOf(connection)} to {subscriber.Server}, channel {subscriber.Channel}, publisher {publisher}";

            // A connection that stayed open must also have all messages after the last one that it has received.
            bool isOpen = connection == subscriber.Connections[^1];
            bool hasReceived = false;
            foreach (int number in connection.Numbers[publisher].Concat(isOpen ? [_sent[publisher]] : []))
            {
                Assert.True(number >= next, number >= next ? null : $"{who}: {number} came after {next - 1}");
                for (; next < number; next++)
                {
                    if (next % Channels == subscriber.Channel && _acknowledged[publisher][next])
                    {
                        Assert.True(
                            !hasReceived && next < connection.SentBefore[publisher],
                            $"{who}: {next} is missing before {number}"
                        );
                        missed++;
                    }
                }

                (next, hasReceived) = (number + 1, true);
            }
        }

        return missed;
    }

    private static Task ReconnectAsync(IPEndPoint server, Func<Wire, Task> use, CancellationToken stop) =>
        Task.Run(
            () =>
                NumberedKey.EachAsync(
                    ConnectsPerSecond,
                    async () =>
                    {
                        try
                        {
                            using Wire wire = await Wire.ConnectAsync(server.Port, server.Address);
                            await use(wire);
                        }
                        catch (Exception e) when (e is IOException or SocketException)
                        {
                            // The server has closed the connection, or does not run.
                        }
                    },
                    stop
                ),
            CancellationToken.None
        );

    private Task PublishAsync(Wire wire, int publisher) =>
        NumberedKey.EachAsync(
            BatchesPerSecond,
            async () =>
            {
                int first = Interlocked.Add(ref _sent[publisher], _batch) - _batch;
                _acknowledged[publisher].AddRange(new bool[_batch]);
                string[] replies = await wire.SendAsync(
                    Enumerable
                        .Range(first, _batch)
                        .Select(number => $"PUBLISH {number % Channels} {publisher}:{number};")
                );
                foreach ((int index, string reply) in replies.Index())
                {
                    Assert.Matches("^(:|-LOADING |-UNKNOWN )", reply);
                    _acknowledged[publisher][first + index] = reply[0] == ':';
                }

                Interlocked.Add(ref _published, replies.Count(static reply => reply[0] == ':'));
            },
            _stopPublishing.Token
        );

    private async Task SubscribeAsync(Wire wire, Subscriber subscriber)
    {
        if (subscriber.HasSeenEnd || await wire.AskAsync($"SUBSCRIBE {subscriber.Channel}") is ['-', ..])
        {
            return;
        }

        var connection = new Connection([.. _sent], [.. _sent.Select(static _ => new List<int>())]);
        subscriber.Connections.Add(connection);
        string? message;
        while ((message = await wire.ReadAsync()) is [.., ';', ']'])
        {
            int[] fields =
            [
                .. message[(message.LastIndexOf(' ') + 1)..^2]
                    .Split(':')
                    .Select(static field => int.Parse(field, CultureInfo.InvariantCulture)),
            ];
            connection.Numbers[fields[0]].Add(fields[1]);
            subscriber.Received++;
        }

        subscriber.HasSeenEnd = message == $"[message {subscriber.Channel} end]";
        // Only the end of the connection may cut a message.
        Assert.True(subscriber.HasSeenEnd || await wire.ReadAsync() is null, message);
    }

    /// <summary>A subscription. Both arrays have an element for each publisher.</summary>
    private sealed record Connection(int[] SentBefore, List<int>[] Numbers);

    /// <summary>Only its own task changes it.</summary>
    private sealed record Subscriber(IPEndPoint Server, int Channel)
    {
        public List<Connection> Connections { get; } = [];

        public int Received { get; set; }

        public bool HasSeenEnd { get; set; }
    }
}
