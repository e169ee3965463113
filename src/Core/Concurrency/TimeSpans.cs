namespace Diststore.Core.Concurrency;

/// <summary>Limits waits and timeouts. <see cref="Math"/> has no minimum and maximum for them.</summary>
public static class TimeSpans
{
    /// <summary>Returns the shorter time.</summary>
    public static TimeSpan AtMost(this TimeSpan time, TimeSpan max) => time < max ? time : max;

    /// <summary>Returns the longer time.</summary>
    public static TimeSpan AtLeast(this TimeSpan time, TimeSpan min) => time > min ? time : min;
}
