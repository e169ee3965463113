using Diststore.Cluster.Nodes;

namespace Diststore.Simulation.Harness;

/// <summary>
/// The network between all hosts. It delays, reorders and loses messages, duplicates datagrams, and cuts links in one
/// direction. A call to a killed process never completes.
/// </summary>
internal sealed class SimNetwork(Pump pump)
{
    private readonly Dictionary<string, SimHost> _hosts = new(StringComparer.Ordinal);
    private readonly HashSet<(string From, string To)> _cut = [];
    private readonly HashSet<(string From, string To)> _losesNext = [];
    private readonly Dictionary<string, string> _machines = new(StringComparer.Ordinal); // by the name of a guest

    /// <summary>Raised for each datagram with its receiver, even if the datagram is lost.</summary>
    public event Action<string, byte[]>? Sent;

    /// <summary>The probability that a message is lost.</summary>
    public double LossRate { get; set; }

    /// <summary>The additional probability that a datagram is lost.</summary>
    public double DatagramLossRate { get; set; }

    /// <summary>True if only unicast datagrams arrive.</summary>
    public bool DropsMulticast { get; set; }

    /// <summary>The host that receives multicast, but whose own multicast is dropped; or null.</summary>
    public string? DropsMulticastFrom { get; set; }

    /// <summary>The probability that a message is slow. Some slow messages exceed the timeout of their call.</summary>
    public double SlowRate { get; set; }

    /// <summary>The host that receives all messages late, or null.</summary>
    public string? SlowHost { get; set; }

    /// <summary>The range of that additional delay, in milliseconds.</summary>
    public (int Min, int Max) SlowdownMilliseconds { get; set; } = (150, 300);

    /// <summary>True if a call over a cut link fails at once, as at a firewall that rejects it.</summary>
    public bool RejectsCalls { get; set; }

    public SimMembership Membership { get; } = new(pump);

    /// <summary>The writes whose reply has reached a relay.</summary>
    public int RelayedWrites { get; set; }

    /// <summary>The entries that were sent as patches.</summary>
    public int SentPatches { get; set; }

    /// <summary>The hosts that have reported a master to the registry.</summary>
    public HashSet<string> Reporters { get; } = [];

    public void Add(SimHost host) => _hosts[host.Name] = host;

    public SimHost HostAt(string name) => _hosts[name];

    /// <summary>Lets a host use the links of another one, because it runs on that machine.</summary>
    public void Place(string guest, string machine) => _machines[guest] = machine;

    /// <summary>Returns the name of the host whose links a host uses.</summary>
    public string MachineOf(string host) => _machines.GetValueOrDefault(host, host);

    public void Cut(string from, string to) => _cut.Add((from, to));

    /// <summary>Cuts the links between one host and others, in both directions.</summary>
    public void Separate(string host, IEnumerable<string> others)
    {
        foreach (string other in others)
        {
            Cut(host, other);
            Cut(other, host);
        }
    }

    public void HealLinks() => _cut.Clear();

    /// <summary>Loses the next call between two hosts.</summary>
    public void LoseNextCall(string from, string to) => _losesNext.Add((from, to));

    /// <summary>
    /// Calls another host. The task completes on the caller's scheduler, with the result or the exception of the
    /// callee. It never completes if a message is lost.
    /// </summary>
    public Task<T> CallAsync<TTarget, T>(SimHost from, string to, Func<TTarget, Task<T>> call)
        where TTarget : class
    {
        var reply = new TaskCompletionSource<T>();
        SimScheduler caller = from.Scheduler;
        if (_losesNext.Remove((from.Name, to)))
        {
            return reply.Task;
        }

        if (RejectsCalls && _cut.Contains((MachineOf(from.Name), MachineOf(to))))
        {
            pump.Schedule(Delay(), () => caller.Post(() => reply.SetException(new IOException("rejected"))));
            return reply.Task;
        }

        Deliver(from.Name, to, () =>
        {
            SimHost target = _hosts[to];
            SimScheduler callee = target.Scheduler;
            if (callee.IsDead || target.Service is not TTarget service)
            {
                return;
            }

            callee.Post(async () =>
            {
                Action complete;
                try
                {
                    T result = await call(service);
                    complete = () => reply.TrySetResult(result);
                }
                catch (Exception e)
                {
                    complete = () => reply.TrySetException(e);
                }

                Deliver(to, from.Name, () => caller.Post(complete));
            });
        });
        return reply.Task;
    }

    public void Send(string from, string to, byte[] datagram)
    {
        Sent?.Invoke(to, datagram);
        int copies = 0;
        if (pump.Random.NextDouble() >= DatagramLossRate)
        {
            copies = pump.Random.NextDouble() < 0.02 ? 2 : 1;
        }

        for (int i = 0; i < copies; i++)
        {
            Deliver(from, to, () =>
            {
                SimHost target = _hosts[to];
                target.Scheduler.Post(() => (target.Service as Node)?.ReceiveDatagram(from, datagram));
            });
        }
    }

    private void Deliver(string from, string to, Action action)
    {
        if (!_cut.Contains((MachineOf(from), MachineOf(to))) && pump.Random.NextDouble() >= LossRate)
        {
            int extra = to == SlowHost ? pump.Random.Next(SlowdownMilliseconds.Min, SlowdownMilliseconds.Max) : 0;
            pump.Schedule(Delay() + TimeSpan.FromMilliseconds(extra), action);
        }
    }

    // Most messages take about a millisecond. Some are overtaken by later ones, and a few exceed a timeout.
    private TimeSpan Delay()
    {
        double x = pump.Random.NextDouble();
        double milliseconds = x switch
        {
            < 0.92 => 0.1 + pump.Random.NextDouble(),
            _ when x < 1 - SlowRate => 1 + (pump.Random.NextDouble() * 30),
            _ => 30 + (pump.Random.NextDouble() * 1500),
        };
        return TimeSpan.FromMilliseconds(milliseconds);
    }
}

/// <summary>A process with its own scheduler that can receive calls.</summary>
internal abstract class SimHost(Pump pump, string name, int number)
{
    public Pump Pump => pump;

    public string Name => name;

    public int Number => number;

    public SimScheduler Scheduler { get; protected set; } = new(pump, name, number);

    /// <summary>The object that handles calls, or null while the process is down.</summary>
    public object? Service { get; protected set; }
}
