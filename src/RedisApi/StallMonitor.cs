using Diststore.RedisApi.Cluster;
using Diststore.RedisApi.Sessions;

namespace Diststore.RedisApi;

/// <summary>Notices that this process has not run for a second or longer. Thread-safe.</summary>
internal sealed class StallMonitor : IDisposable
{
    /// <summary>The period of the checks. A stall can seem up to this much longer than it was.</summary>
    public static readonly TimeSpan Period = TimeSpan.FromMilliseconds(200);

    private static readonly TimeSpan MinStall = TimeSpan.FromSeconds(1);

    private readonly LastOccurrence _lastCheck = new();
    private readonly LastOccurrence _lastStall = new();
    private readonly TimeProvider _time;
    private readonly ITimer _timer;

    public StallMonitor(RedisServices services)
    {
        _time = services.Cluster.Time;
        _lastCheck.Record(_time);
        _timer = _time.CreateTimer(_ => Check(), state: null, Period, Period);
    }

    /// <summary>Returns the end of the last stall. Checks first, because the timer may not have run yet.</summary>
    public LastOccurrence Check()
    {
        if (_lastCheck.Age(_time) >= MinStall)
        {
            _lastStall.Record(_time);
        }

        _lastCheck.Record(_time);
        return _lastStall;
    }

    public void Dispose() => _timer.Dispose();
}
