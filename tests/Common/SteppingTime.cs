namespace Diststore.Tests.Common;

/// <summary>A clock that advances by the same step at each reading of its timestamp. Thread-safe.</summary>
internal class SteppingTime(TimeSpan step) : TimeProvider
{
    private long _ticks;

    public override long TimestampFrequency => TimeSpan.TicksPerSecond;

    public override long GetTimestamp() => Interlocked.Add(ref _ticks, step.Ticks);
}
