namespace Diststore.Core.Model;

/// <summary>
/// The time at which data was last known to be current. It is one of three things: a timestamp of this process'
/// monotonic clock, <see cref="Always"/>, or <see cref="Never"/> (the default). Clocks of different processes are never
/// compared. Instead, the age in a response is subtracted from the time at which the request was sent.
/// </summary>
public readonly record struct FreshnessTimestamp
{
    // The largest age that can be subtracted, in timestamp units. With half of long.MaxValue, neither the resulting
    // timestamp nor its age overflows.
    private const double MaxAgeUnits = long.MaxValue / 2.0;

    private readonly Kind _kind;
    private readonly long _timestamp; // 0 unless _kind is Moment

    private FreshnessTimestamp(Kind kind, long timestamp = 0)
    {
        _kind = kind;
        _timestamp = timestamp;
    }

    // Ordered from the oldest to the freshest. IsLaterThan relies on this.
    private enum Kind
    {
        Never = 0,
        Moment = 1,
        Always = 2,
    }

    /// <summary>The data was never known to be current, so its age is unknown.</summary>
    public static FreshnessTimestamp Never => default;

    /// <summary>The data is current at all times, because only this process can change it.</summary>
    public static FreshnessTimestamp Always => new(Kind.Always);

    /// <summary>Returns the timestamp of data that is current at this moment.</summary>
    public static FreshnessTimestamp Now(TimeProvider time) => new(Kind.Moment, time.GetTimestamp());

    /// <summary>Returns the fresher of two timestamps.</summary>
    public static FreshnessTimestamp Later(FreshnessTimestamp one, FreshnessTimestamp other) =>
        other.IsLaterThan(one) ? other : one;

    /// <summary>Adds two ages. If one is unknown (<see cref="TimeSpan.MaxValue"/>), the sum is unknown too.</summary>
    public static TimeSpan AddAges(TimeSpan age, TimeSpan other) =>
        age >= TimeSpan.MaxValue - other ? TimeSpan.MaxValue : age + other;

    /// <summary>Returns whether this is later than <paramref name="other"/>; false if they are equal.</summary>
    public bool IsLaterThan(FreshnessTimestamp other) =>
        _kind == other._kind ? _timestamp > other._timestamp : _kind > other._kind;

    /// <summary>Returns the elapsed time: <see cref="TimeSpan.MaxValue"/> for never, zero for always.</summary>
    public TimeSpan Age(TimeProvider time)
    {
        if (_kind == Kind.Never)
        {
            return TimeSpan.MaxValue;
        }

        if (_kind == Kind.Always)
        {
            return TimeSpan.Zero;
        }

        TimeSpan elapsed = time.GetElapsedTime(_timestamp);
        return elapsed > TimeSpan.Zero ? elapsed : TimeSpan.Zero;
    }

    /// <summary>
    /// Returns this time minus an age; <see cref="Never"/> if that age is unknown or out of range. <see cref="Never"/>
    /// and <see cref="Always"/> stay as they are.
    /// </summary>
    public FreshnessTimestamp Minus(TimeSpan age, TimeProvider time)
    {
        if (_kind != Kind.Moment)
        {
            return this;
        }

        double ageUnits = age.TotalSeconds * time.TimestampFrequency;
        if (age == TimeSpan.MaxValue || ageUnits >= MaxAgeUnits)
        {
            return Never;
        }

        return new FreshnessTimestamp(Kind.Moment, _timestamp - (long)ageUnits);
    }
}
