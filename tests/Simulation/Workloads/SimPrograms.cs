using System.Globalization;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.RedisApi.Sessions;
using Diststore.Server.Calls;
using Diststore.Simulation.Harness;

namespace Diststore.Simulation.Workloads;

/// <summary>
/// Programs that live beside the APIs of one process, and end with it. They never repeat a request. Under any
/// faults, a subscriber must get each message once or be disconnected, and the write of a closed connection must not
/// overtake the next one.
/// </summary>
/// <param name="pump">The simulation.</param>
internal sealed class SimPrograms(Pump pump)
{
    /// <summary>Turns on the keyspace events that the subscribers expect.</summary>
    public const string TurnOnEvents = "CONFIG SET notify-keyspace-events E$";

    /// <summary>The longest pause between two requests of a program.</summary>
    public const int MaxPauseMilliseconds = 150;

    private const int LongReplyBytes = 6000;

    /// <summary>The timeouts of a client that hangs up. Only after the second one is its write dropped.</summary>
    public static readonly TimeSpan[] ClientTimeouts =
    [
        0.4 * WaitTimes.DisconnectCheckDelay,
        1.2 * WaitTimes.DisconnectCheckDelay,
    ];

    private readonly List<Publisher> _publishers = [];
    private readonly List<Subscriber> _subscribers = [];
    private readonly List<Queue> _queues = [];
    private readonly Dictionary<string, long> _lastReplyAt = []; // by program
    private int _processes;

    /// <summary>True if no command may fail and no connection may close, as under a single fault.</summary>
    public bool AllowsNoFailure { get; set; }

    public bool IsStopped { get; set; }

    public int Disconnects => _subscribers.Count(static subscriber => subscriber.Client.IsDisconnected);

    public int ReceivedMessages => _subscribers.Sum(static subscriber => subscriber.Received.Count);

    /// <summary>The writes that their client has left.</summary>
    public int AbandonedWrites { get; private set; }

    /// <summary>Starts the programs of a process.</summary>
    public void Start(IDiststore store, SimScheduler scheduler, SimClock clock)
    {
        WaitTimes times =
            AllowsNoFailure || pump.Random.Next(2) == 0 ? SimRedisClients.UsualTimes : SimRedisClients.ShortTimes;
        var process = new Process(
            $"p{_processes}",
            SimRedisClients.ServicesOn(store, clock, pump, times),
            scheduler,
            clock
        );
        _processes++;
        scheduler.Post(() => SubscribeAsync(process, wantsEvents: true));
        scheduler.Post(() => SubscribeAsync(process, wantsEvents: false));
        scheduler.Post(() => OverwriteAsync(process));
        new SimHttpPrograms(pump, process.Name, process.Services.Cluster, process.Services.Writes, this).Start(
            scheduler
        );
        foreach (string kind in (string[])["publish", "script", "event"])
        {
            scheduler.Post(() => PublishAsync(process, kind));
        }

        if (AllowsNoFailure)
        {
            scheduler.Post(() => CountAsync(process));
            StartQueue(process, "LPUSH {0} job-{1}", "BRPOP {0} 0.3");
            StartQueue(
                process,
                "XADD {0} * job job-{1}",
                "XREADGROUP GROUP g c COUNT 1 BLOCK 300 STREAMS {0} >",
                "XGROUP CREATE {0} g 0 MKSTREAM"
            );
        }
    }

    /// <summary>
    /// Checks what the subscribers and the workers have got. The programs must have stopped a while ago.
    /// </summary>
    public void Check()
    {
        foreach (Subscriber subscriber in _subscribers)
        {
            foreach (Publisher publisher in _publishers.Where(each => subscriber.WantsEvents || !each.SendsEvents))
            {
                Check(subscriber, publisher);
            }
        }

        foreach (Queue queue in _queues)
        {
            pump.Require(queue.Taken == queue.Added, $"{queue.Key} has handed out {queue.Taken} of {queue.Added} jobs");
        }
    }

    /// <summary>Ends the simulation with an error unless each program has had a reply since a virtual time.</summary>
    public void RequireRepliesSince(long time)
    {
        foreach ((string program, long repliedAt) in _lastReplyAt)
        {
            pump.Require(repliedAt > time, $"{program} still waits");
        }
    }

    /// <summary>Notes that a program has got a reply.</summary>
    public void OnReply(string program) => _lastReplyAt[program] = pump.Now;

    private static int NumberIn(string text) =>
        int.Parse(text.AsSpan(text.LastIndexOfAny(['-', ':']) + 1), CultureInfo.InvariantCulture);

    private static string Format(string command, string key, int number = 0) =>
        string.Format(CultureInfo.InvariantCulture, command, key, number);

    private void Check(Subscriber subscriber, Publisher publisher)
    {
        int[] received =
        [
            .. subscriber
                .Received.Where(text => text.StartsWith($"{publisher.Name}-", StringComparison.Ordinal))
                .Select(NumberIn),
        ];
        string who = $"the subscriber of {subscriber.Process.Name}";
        pump.Require(
            received.SequenceEqual(received.Distinct().Order()),
            $"{who} has got messages of {publisher.Name} twice or out of order"
        );
        pump.Require(
            !received.Intersect(publisher.Refused).Any(),
            $"{who} has got a refused message of {publisher.Name}"
        );

        // A subscriber that has ended may lack only the last messages.
        bool hasEnded = subscriber.Client.IsDisconnected || subscriber.Process.Scheduler.IsDead;
        int last = hasEnded ? received.LastOrDefault(-1) : int.MaxValue;
        int[] missed =
        [
            .. publisher
                .Acknowledged.Where(message => message.SentAt > subscriber.Since && message.Number < last)
                .Select(static message => message.Number)
                .Except(received),
        ];
        pump.Require(missed.Length == 0, $"{who} has missed {publisher.Name}-{missed.FirstOrDefault()}");
    }

    private Task PauseAsync(Process process) =>
        Task.Delay(TimeSpan.FromMilliseconds(pump.Random.Next(1, MaxPauseMilliseconds)), process.Clock);

    // Returns the error, or null.
    private string? Accept(string program, string[] replies)
    {
        OnReply(program);
        string? error = Array.Find(replies, static reply => reply.StartsWith('-'));
        bool isAllowed = error is null || (!AllowsNoFailure && error.Split(' ')[0] is "-LOADING" or "-UNKNOWN");
        pump.Require(isAllowed, $"{program} has got {error}");
        return error;
    }

    private async Task SubscribeAsync(Process process, bool wantsEvents)
    {
        while (!IsStopped)
        {
            var client = new SimClient(process.Services);
            await client.SendAsync(wantsEvents ? "SUBSCRIBE news __keyevent@0__:set" : "SUBSCRIBE news");
            var subscriber = new Subscriber(process, client, pump.Now, wantsEvents);
            _subscribers.Add(subscriber);
            while (!client.IsDisconnected)
            {
                await PauseAsync(process);
                subscriber.Received.AddRange(client.TakePushes());
            }

            pump.Require(!AllowsNoFailure, $"the subscriber of {process.Name} was disconnected");
            await PauseAsync(process);
        }
    }

    private async Task PublishAsync(Process process, string kind)
    {
        var client = new SimClient(process.Services);
        var publisher = new Publisher($"{process.Name}-{kind}", SendsEvents: kind == "event");
        _publishers.Add(publisher);
        for (int number = 0; !IsStopped; number++)
        {
            string text = $"{publisher.Name}-{number}";
            string command = kind switch
            {
                "publish" => $"PUBLISH news {text}",
                "script" => $"EVAL return(redis.call('publish','news',ARGV[1])) 0 {text}",
                _ => $"SET {text} 1",
            };
            long sentAt = pump.Now;
            string? error = Accept(publisher.Name, await client.SendAsync(command));
            if (error is null)
            {
                publisher.Acknowledged.Add((number, sentAt));
            }
            else if (error.StartsWith("-LOADING", StringComparison.Ordinal))
            {
                publisher.Refused.Add(number);
            }

            await PauseAsync(process);
        }
    }

    // Writes rising numbers. If a reply is late, closes the connection, and goes on with another one.
    private async Task OverwriteAsync(Process process)
    {
        string key = $"{process.Name}-latest";
        var client = new SimClient(process.Services);
        int acknowledged = 0;
        for (int number = 1; !IsStopped; number++)
        {
            Task<string[]> writing = client.SendAsync($"GETSET {key} n-{number}");
            await writing.WaitAsync(pump.Pick(ClientTimeouts), process.Clock).IgnoreFailure();
            if (!writing.IsCompleted)
            {
                client.Gone.Cancel();
                client = new SimClient(process.Services);
                AbandonedWrites++;
                continue;
            }

            string[] replies = await writing;
            if (Accept(key, replies) is null)
            {
                int former = replies[0] == "" ? 0 : NumberIn(replies[0]);
                pump.Require(former >= acknowledged, $"the write {former} to {key} has overtaken {acknowledged}");
                acknowledged = number;
            }

            await PauseAsync(process);
        }
    }

    private async Task CountAsync(Process process)
    {
        string key = $"{process.Name}-count";
        var client = new SimClient(process.Services);
        string[][] increments =
        [
            [$"INCR {key}"],
            ["MULTI", "PING", $"INCR {key}", "EXEC"],
            [$"EVAL return{{('x'):rep({LongReplyBytes}),redis.call('incr',KEYS[1])}} 1 {key}"],
        ];
        for (int count = 1; !IsStopped; count++)
        {
            string[] replies = await client.SendAsync(pump.Pick(increments));
            Accept(key, replies);
            pump.Require(replies[^1] == $":{count}", $"{key} is {replies[^1]}, and not {count}");
            replies = await client.SendAsync(pump.Pick([$"GET {key}", $"EXISTS {key}", "PING"]));
            Accept(key, replies);
            pump.Require(replies[0] == $"{count}" || replies[0] is ":1" or "+PONG", $"{key} reads {replies[0]}");
            await PauseAsync(process);
        }
    }

    // The commands have {0} for the key, and {1} for the number of a job.
    private void StartQueue(Process process, string add, string take, string create = "PING")
    {
        var queue = new Queue($"{process.Name}-queue-{_queues.Count}");
        _queues.Add(queue);
        process.Scheduler.Post(async () =>
        {
            var producer = new SimClient(process.Services);
            await producer.SendAsync(Format(create, queue.Key));
            process.Scheduler.Post(() => WorkAsync(new SimClient(process.Services)));
            while (!IsStopped)
            {
                Accept($"the producer of {queue.Key}", await producer.SendAsync(Format(add, queue.Key, queue.Added)));
                queue.Added++;
                await PauseAsync(process);
            }
        });

        async Task WorkAsync(SimClient worker)
        {
            while (true)
            {
                string[] replies = await worker.SendAsync(Format(take, queue.Key));
                Accept($"the worker of {queue.Key}", replies);
                pump.Require(!worker.IsDisconnected, $"the worker of {queue.Key} was disconnected");
                if (replies is not ["*-1"])
                {
                    pump.Require(
                        replies[^1] == $"job-{queue.Taken}",
                        $"{queue.Key} has handed out {replies[^1]} after {queue.Taken} jobs"
                    );
                    queue.Taken++;
                }
            }
        }
    }

    private sealed record Process(string Name, RedisServices Services, SimScheduler Scheduler, SimClock Clock);

    private sealed record Publisher(string Name, bool SendsEvents)
    {
        public List<(int Number, long SentAt)> Acknowledged { get; } = [];

        public List<int> Refused { get; } = [];
    }

    // Since is the virtual time of its confirmation.
    private sealed record Subscriber(Process Process, SimClient Client, long Since, bool WantsEvents)
    {
        /// <summary>The lines of its pushes.</summary>
        public List<string> Received { get; } = [];
    }

    private sealed record Queue(string Key)
    {
        public int Added { get; set; }

        public int Taken { get; set; }
    }
}
