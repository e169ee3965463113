namespace Diststore.Core.Model;

/// <summary>
/// When data was surely current: a moment of this process' monotonic clock, <see cref="Always"/>, or by default
/// <see cref="Never"/>. Clocks of different processes are never compared. Instead, the age in a response is subtracted
/// from the time at which the request was *sent*.
/// </summary>
internal readonly record struct FreshnessTimestamp
{
    // Half of the range, so that neither a moment nor the time since then overflows.
    private const double MaxTimestamps = long.MaxValue / 2.0;

    private readonly Kind _kind;
    private readonly long _timestamp; // 0 unless this is a moment

    private FreshnessTimestamp(Kind kind, long timestamp = 0) => (_kind, _timestamp) = (kind, timestamp);

    // In ascending order.
    private enum Kind
    {
        Never = 0,
        Moment = 1,
        Always = 2,
    }

    /// <summary>The freshness is unknown.</summary>
    public static FreshnessTimestamp Never => default;

    /// <summary>Only this process can change the data.</summary>
    public static FreshnessTimestamp Always => new(Kind.Always);

    /// <summary>The current time.</summary>
    public static FreshnessTimestamp Now(TimeProvider time) => new(Kind.Moment, time.GetTimestamp());

    /// <summary>Returns the later one.</summary>
    public static FreshnessTimestamp Later(FreshnessTimestamp one, FreshnessTimestamp other) =>
        other.IsLaterThan(one) ? other : one;

    /// <summary>Adds two ages. <see cref="TimeSpan.MaxValue"/> means unknown, and so is the sum.</summary>
    public static TimeSpan Sum(TimeSpan age, TimeSpan other) =>
        age >= TimeSpan.MaxValue - other ? TimeSpan.MaxValue : age + other;

    /// <summary>Returns whether this is later than <paramref name="other"/>; false if they are equal.</summary>
    public bool IsLaterThan(FreshnessTimestamp other) =>
        _kind == other._kind ? _timestamp > other._timestamp : _kind > other._kind;

    /// <summary>The time since then: <see cref="TimeSpan.MaxValue"/> for never, zero for always.</summary>
    public TimeSpan Age(TimeProvider time) =>
        _kind switch
        {
            Kind.Never => TimeSpan.MaxValue,
            Kind.Always => TimeSpan.Zero,
            _ => time.GetElapsedTime(_timestamp) is var age && age > TimeSpan.Zero ? age : TimeSpan.Zero,
        };

    /// <summary>Subtracts an age. Returns <see cref="Never"/> if it is unknown or out of range.</summary>
    public FreshnessTimestamp Minus(TimeSpan age, TimeProvider time)
    {
        double timestamps = age.TotalSeconds * time.TimestampFrequency;
        return _kind != Kind.Moment ? this
            : age == TimeSpan.MaxValue || timestamps >= MaxTimestamps ? Never
            : new FreshnessTimestamp(Kind.Moment, _timestamp - (long)timestamps);
    }
}
