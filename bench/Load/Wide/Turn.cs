using System.Diagnostics;

namespace Diststore.Load.Wide;

/// <summary>Measures one load for a time. The load calls <see cref="Start"/> once it has connected.</summary>
/// <param name="processes">The processes of the system under load.</param>
/// <param name="duration">The time in which the load begins requests.</param>
/// <param name="settles">If true, <see cref="Stop"/> waits for the work that the system has put off.</param>
internal sealed class Turn(ServerProcess[] processes, TimeSpan duration, bool settles)
{
    private const double IdleShareOfCore = 0.2;

    private static readonly TimeSpan IdleWindow = TimeSpan.FromMilliseconds(25);
    private static readonly TimeSpan MaxSettling = TimeSpan.FromSeconds(3);

    private readonly Stopwatch _clock = new();
    private double[] _serverSecondsAtStart = [];
    private TimeSpan _loadTimeAtStart;

    public TimeSpan Duration => duration;

    public TimeSpan Elapsed => _clock.Elapsed;

    /// <summary>The operations per second.</summary>
    public double Rate { get; private set; }

    /// <summary>The microseconds of processor time for each operation, in each of the system's processes.</summary>
    public double[] Costs { get; private set; } = [];

    /// <summary>The same for the load generator.</summary>
    public double LoadCost { get; private set; }

    /// <summary>The longest wait for a reply, if the load records it.</summary>
    public TimeSpan Longest { get; set; }

    public void Start()
    {
        _serverSecondsAtStart = ReadSeconds();
        _loadTimeAtStart = Environment.CpuUsage.TotalTime;
        _clock.Start();
    }

    public void Stop(long operations)
    {
        _clock.Stop();
        Rate = operations / _clock.Elapsed.TotalSeconds;
        LoadCost = (Environment.CpuUsage.TotalTime - _loadTimeAtStart).TotalMicroseconds / operations;
        if (settles)
        {
            Settle();
        }

        Costs = [.. ReadSeconds().Zip(_serverSecondsAtStart, (now, before) => 1e6 * (now - before) / operations)];
    }

    // Otherwise a compaction would cost its system nothing, and would slow down the next one.
    private void Settle()
    {
        var waited = Stopwatch.StartNew();
        double before;
        double now = ReadSeconds().Sum();
        do
        {
            Thread.Sleep(IdleWindow);
            before = now;
            now = ReadSeconds().Sum();
        } while (now - before > IdleShareOfCore * IdleWindow.TotalSeconds && waited.Elapsed < MaxSettling);
    }

    private double[] ReadSeconds() => Array.ConvertAll(processes, static process => process.ReadSeconds());
}
