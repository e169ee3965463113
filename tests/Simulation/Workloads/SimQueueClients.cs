using System.Globalization;
using Diststore.Cluster.Nodes;
using Diststore.Core.Model.Entries;
using Diststore.Server.Calls;
using Diststore.Simulation.Harness;

namespace Diststore.Simulation.Workloads;

/// <summary>
/// Producers that push unique jobs, and workers that fetch them with blocking pops at any node. Workers often leave
/// while they wait, and sometimes just before a reply arrives.
/// </summary>
internal sealed class SimQueueClients(
    Pump pump,
    IReadOnlyList<SimNode> nodes,
    SimUnackedPops unackedPops,
    SimViewLog viewLog
)
{
    private const int MaxPauseMilliseconds = 900; // between two bursts of a producer
    private const int MaxShortPauseMilliseconds = 10; // within a burst, and between two commands of a worker
    private const int MaxPushesPerBurst = 3;
    private const int MaxJobsAtOnce = 3;
    private const double LeavesBeforeReply = 0.1;

    // Waiters try again each second. A job that waits only for that usually takes longer than this.
    private static readonly TimeSpan MaxWakeUpTime = TimeSpan.FromMilliseconds(300);

    // A lone worker shows a lost wake-up, which another worker would hide.
    private static readonly JobQueue[] Queues =
    [
        new("lone", Workers: 1, IsSorted: false),
        new("shared", Workers: 4, IsSorted: false),
        new("sorted", Workers: 2, IsSorted: true),
    ];

    private readonly Dictionary<Node, SimRedisPort> _ports = [];
    private readonly List<(JobQueue Queue, SimRequest Pop)> _waiting = [];
    private readonly List<(SimRequest Pop, long Sequence)> _emptyReplies = []; // with the end of the log at the reply
    private readonly List<(SimRequest Pop, string Job)> _deliveries = [];
    private readonly Dictionary<JobQueue, int> _lostReplies = Queues.ToDictionary(static queue => queue, static _ => 0);
    private readonly HashSet<string> _delivered = new(StringComparer.Ordinal);
    private readonly HashSet<string> _pushed = new(StringComparer.Ordinal); // acknowledged
    private readonly HashSet<string> _mayBePushed = new(StringComparer.Ordinal); // also with an unknown outcome
    private int _jobs;
    private int _clients;

    /// <summary>True if no more jobs are pushed. Workers then wait without a timeout, and stay.</summary>
    public bool IsStopped { get; set; }

    /// <summary>True if the cluster has no faults. Commands must then succeed, and pushes must wake workers.</summary>
    public bool IsHealthy { get; set; }

    /// <summary>Called when a node has written a reply with jobs, before it is sent.</summary>
    public Action<SimNode>? Popped { get; set; }

    public SimUnackedPops UnackedPops => unackedPops;

    public int DeliveredJobs => _delivered.Count;

    public int Duplicates => _deliveries.Count - _delivered.Count;

    /// <summary>The replies without a job.</summary>
    public int EmptyReplies => _emptyReplies.Count;

    /// <summary>The replies with jobs that have not reached their worker.</summary>
    public int LostReplies => _lostReplies.Values.Sum();

    /// <summary>The jobs that were pushed while a worker waited in a healthy cluster.</summary>
    public int WakeUps { get; private set; }

    public void Start()
    {
        foreach (JobQueue queue in Queues)
        {
            StartClient(clock => ProduceAsync(queue, clock));
            for (int i = 0; i < queue.Workers; i++)
            {
                StartClient(clock => WorkAsync(queue, clock));
            }
        }
    }

    /// <summary>Checks all replies. All unacked pops must have been due for some seconds.</summary>
    public void Check()
    {
        string[] lost = [.. _pushed.Except(_delivered)];
        pump.Require(lost.Length == 0, $"these jobs have not reached a worker: {string.Join(' ', lost)}");
        string[] refused = [.. _delivered.Except(_mayBePushed)];
        pump.Require(refused.Length == 0, $"these jobs were not pushed: {string.Join(' ', refused)}");

        // After an undisturbed delivery, the unacked pop is deleted, and so the job is gone.
        var finished = new HashSet<string>(StringComparer.Ordinal);
        foreach ((SimRequest pop, string job) in _deliveries)
        {
            pump.Require(MayHaveUnackedPop(pop) || finished.Add(job), $"no fault explains the duplicate of {job}");
        }

        // An attempt may take a job only if that is undone before the reply.
        foreach ((SimRequest pop, long sequence) in _emptyReplies)
        {
            Entry[] entries = [.. unackedPops.EntriesOf(pop)];
            int undone = entries.Count(entry => entry.IsTombstone && entry.Version.Sequence <= sequence);
            int taken = entries.Count(static entry => !entry.IsTombstone);
            pump.Require(taken <= undone, $"{pop} has taken a job, but replied {pop.Reply.Task.Result![0]}");
        }
    }

    // If most wall clocks are wrong, an unacked pop can be due at once at another primary, or after a jump.
    private bool MayHaveUnackedPop(SimRequest pop)
    {
        Entry? unacked = unackedPops.EntriesOf(pop).LastOrDefault(static entry => !entry.IsTombstone);
        pump.Require(unacked is not null, $"{pop} has taken a job without storing an unacked pop");
        return pop.Resolved is not { } resolved
            || viewLog.FindPrimaryClock(unacked!.Version, resolved.From, resolved.Until) is null;
    }

    private void StartClient(Func<SimClock, Task> run)
    {
        var scheduler = new SimScheduler(pump, $"queue-{_clients}", 320 + _clients);
        _clients++;
        scheduler.Post(() => run(new SimClock(pump, scheduler, 1, TimeSpan.Zero)));
    }

    private Task PauseAsync(int maxMilliseconds, SimClock clock) =>
        Task.Delay(TimeSpan.FromMilliseconds(pump.Random.Next(maxMilliseconds)), clock);

    // Returns a connection to a node that is up, and may be paused.
    private async Task<SimConnection> ConnectAsync(JobQueue queue, SimClock clock)
    {
        SimNode node = pump.Pick(nodes);
        while (!node.IsUp)
        {
            await PauseAsync(MaxPauseMilliseconds, clock);
            node = pump.Pick(nodes);
        }

        if (!_ports.TryGetValue(node.Node!, out SimRedisPort? port))
        {
            WaitTimes times = pump.Pick([SimRedisClients.ShortTimes, SimRedisClients.UsualTimes]);
            port = new SimRedisPort(node, SimRedisClients.ServicesOn(node.Node!, node.Clock, pump, times));
            _ports[node.Node!] = port;
        }

        return new SimConnection(pump, port, connection => OnPopped(queue, connection));
    }

    private void OnPopped(JobQueue queue, SimConnection connection)
    {
        Popped?.Invoke(connection.Node);
        if (!IsStopped && pump.Random.NextDouble() < LeavesBeforeReply)
        {
            connection.Close();
        }

        _lostReplies[queue] += connection.IsClosed || !connection.Node.IsUp ? 1 : 0;
    }

    // A later push of a burst often meets the attempt with which a worker asks for its next job.
    private async Task ProduceAsync(JobQueue queue, SimClock clock)
    {
        while (!IsStopped)
        {
            SimConnection connection = await ConnectAsync(queue, clock);
            for (int left = pump.Random.Next(MaxPushesPerBurst); left >= 0 && !connection.IsClosed; left--)
            {
                await PushAsync(queue, connection);
                await PauseAsync(MaxShortPauseMilliseconds, clock);
            }

            await PauseAsync(MaxPauseMilliseconds, clock);
        }
    }

    private async Task PushAsync(JobQueue queue, SimConnection connection)
    {
        string[] jobs = [.. Enumerable.Range(_jobs, pump.Pick([1, 1, MaxJobsAtOnce])).Select(static n => $"job-{n}")];
        _jobs += jobs.Length;
        _mayBePushed.UnionWith(jobs);
        string push = queue.IsSorted
            ? $"ZADD {queue.Key} {string.Join(' ', jobs.Select(job => $"{pump.Random.Next(10)} {job}"))}"
            : $"LPUSH {queue.Key} {string.Join(' ', jobs)}";
        string[]? reply = await connection.SendAsync(new SimRequest(push));
        if (reply is [[':', ..]])
        {
            _pushed.UnionWith(jobs);
            ExpectWakeUp(queue, jobs);
            return;
        }

        string? error = reply?[0].Split(' ')[0];
        pump.Require(!IsHealthy && (error is null or "-LOADING" or "-UNKNOWN"), $"{push} failed: {reply?[0]}");
        if (error == "-LOADING")
        {
            _mayBePushed.ExceptWith(jobs);
        }
    }

    // No worker may wait all the time while one of the jobs waits too.
    private void ExpectWakeUp(JobQueue queue, string[] jobs)
    {
        SimRequest[] pops =
        [
            .. _waiting.Where(waiting => waiting.Queue == queue).Select(static waiting => waiting.Pop),
        ];
        if (!IsHealthy || pops.Length == 0)
        {
            return;
        }

        WakeUps += jobs.Length;
        CheckLater(_lostReplies[queue]);

        void CheckLater(int lostBefore) => pump.Schedule(MaxWakeUpTime, () =>
            {
                SimRequest? asleep = Array.Find(pops, static pop => !pop.Reply.Task.IsCompleted);
                if (asleep is not null && !_delivered.IsSupersetOf(jobs))
                {
                    // A job can go to several workers in turn that leave. Each requeue takes time.
                    pump.Require(_lostReplies[queue] > lostBefore, $"the push of {jobs[0]} has not woken {asleep}");
                    CheckLater(_lostReplies[queue]);
                }
            });
    }

    private async Task WorkAsync(JobQueue queue, SimClock clock)
    {
        while (true)
        {
            SimConnection connection = await ConnectAsync(queue, clock);
            while (!connection.IsClosed)
            {
                await PopAsync(queue, connection);
                await PauseAsync(MaxShortPauseMilliseconds, clock);
            }
        }
    }

    private async Task PopAsync(JobQueue queue, SimConnection connection)
    {
        var timeout = TimeSpan.FromMilliseconds(IsStopped ? 0 : pump.Pick([0, 0, 1, 5, 100, 1000]));
        var pop = new SimRequest(NextPop(queue, timeout.TotalSeconds.ToString(CultureInfo.InvariantCulture)));
        if (!IsStopped && pump.Random.Next(4) == 0)
        {
            pump.Schedule(TimeSpan.FromMilliseconds(pump.Random.Next(pump.Pick([10, 2000]))), LeaveIfWaiting);
        }

        TimeSpan began = pump.Elapsed;
        _waiting.Add((queue, pop));
        string[]? reply = await connection.SendAsync(pop);
        _waiting.Remove((queue, pop));
        if (reply is not null)
        {
            bool isTimeUp = timeout > TimeSpan.Zero && pump.Elapsed - began >= timeout * (1 - SimClock.MaxDrift);
            Record(pop, reply, isTimeUp);
        }

        void LeaveIfWaiting()
        {
            if (!pop.Reply.Task.IsCompleted)
            {
                connection.Close();
            }
        }
    }

    private string NextPop(JobQueue queue, string timeout)
    {
        int count = pump.Random.Next(MaxJobsAtOnce + 1);
        return (queue.IsSorted, count) switch
        {
            (false, <= 1) => $"BRPOP {queue.Key} {timeout}",
            (false, _) => $"BLMPOP {timeout} 2 empty {queue.Key} RIGHT COUNT {count}",
            (true, <= 1) => $"BZPOPMIN {queue.Key} {timeout}",
            (true, _) => $"BZMPOP {timeout} 1 {queue.Key} MAX COUNT {count}",
        };
    }

    private void Record(SimRequest pop, string[] reply, bool isTimeUp)
    {
        string[] jobs = Array.FindAll(reply, static line => line.StartsWith("job-", StringComparison.Ordinal));
        _delivered.UnionWith(jobs);
        _deliveries.AddRange(jobs.Select(job => (pop, job)));
        if (jobs.Length == 0)
        {
            bool isEmpty =
                reply is ["*-1"] || (!IsHealthy && reply[0].StartsWith("-LOADING", StringComparison.Ordinal));
            pump.Require(isEmpty, $"{pop} has replied {reply[0]}");
            pump.Require(isTimeUp, $"{pop} has replied {reply[0]} before its timeout");
            _emptyReplies.Add((pop, unackedPops.LastSequence));
        }
    }

    private sealed record JobQueue(string Key, int Workers, bool IsSorted);
}
