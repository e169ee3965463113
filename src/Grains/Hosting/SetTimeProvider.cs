namespace Diststore.Grains.Hosting;

/// <summary>A clock that begins at a given time. This machine's wall clock has no effect. Thread-safe.</summary>
internal sealed class SetTimeProvider(TimeProvider inner, DateTimeOffset start) : TimeProvider
{
    private readonly long _startedAt = inner.GetTimestamp();

    public override long TimestampFrequency => inner.TimestampFrequency;

    public override long GetTimestamp() => inner.GetTimestamp();

    public override DateTimeOffset GetUtcNow() => start + GetElapsedTime(_startedAt);
}
