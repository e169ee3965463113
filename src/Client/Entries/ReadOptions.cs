namespace Diststore.Client;

/// <summary>The consistency of a read.</summary>
public enum Consistency
{
    /// <summary>
    /// Shows data that is at most as old as the cluster's staleness bound, by default one second. This is the fastest
    /// kind of read.
    /// </summary>
    Bounded = 0,

    /// <summary>Shows every write that was acknowledged before the read began (linearizable).</summary>
    Strong = 1,
}

/// <summary>Options of all calls.</summary>
public abstract record CallOptions
{
    private protected CallOptions() { }

    /// <summary>The maximum duration of the call, instead of <see cref="DiststoreClientOptions.Timeout"/>.</summary>
    public TimeSpan? Timeout { get; init; }
}

/// <summary>Options of a read.</summary>
public sealed record ReadOptions : CallOptions
{
    /// <summary>Options of a read that shows every write acknowledged before it began.</summary>
    public static ReadOptions Strong { get; } = new() { Consistency = Consistency.Strong };

    /// <summary>The consistency of the read.</summary>
    public Consistency Consistency { get; init; }

    /// <summary>
    /// The maximum age of the data, for a read that needs a stricter limit than the cluster's staleness bound. Rounded
    /// down to seconds.
    /// </summary>
    public TimeSpan? MaxAge { get; init; }

    /// <summary>
    /// The time by which the age of the data may exceed the staleness bound if no master responds.
    /// <see cref="TimeSpan.MaxValue"/> allows data of any age.
    /// </summary>
    public TimeSpan? MaxStale { get; init; }

    /// <summary>
    /// Indicates whether to read only data that the node holds. May fail with <see cref="DiststoreProblem.NotCached"/>.
    /// </summary>
    public bool OnlyIfCached { get; init; }

    /// <summary>Indicates whether the node must not cache the value.</summary>
    public bool NoStore { get; init; }

    /// <summary>
    /// The sequence of a write that the read must show, such as <see cref="WriteResult.Sequence"/>,
    /// <see cref="Change.Sequence"/> or <see cref="EntryInfo.Sequence"/>.
    /// </summary>
    public long? MinSequence { get; init; }
}
