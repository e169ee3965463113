namespace Diststore.Core.Concurrency;

/// <summary>Limits waits and timeouts. <see cref="Math"/> has no minimum and maximum for them.</summary>
internal static class TimeSpans
{
    public static TimeSpan AtMost(this TimeSpan time, TimeSpan max) => time < max ? time : max;

    public static TimeSpan AtLeast(this TimeSpan time, TimeSpan min) => time > min ? time : min;
}
