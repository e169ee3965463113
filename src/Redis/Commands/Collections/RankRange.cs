namespace Diststore.Redis.Commands.Collections;

/// <summary>Consecutive elements of a list or a sorted set. The first element has the rank 0.</summary>
internal readonly record struct RankRange(long First, long Count)
{
    /// <summary>The rank after the last element.</summary>
    public long End => First + Count;

    /// <summary>Returns the ranks from <paramref name="first"/> to before <paramref name="end"/>.</summary>
    public static RankRange Between(long first, long end) => first < end ? new RankRange(first, end - first) : default;

    /// <summary>
    /// Returns the range that a client means. Both bounds are included; negative ones count from the end.
    /// </summary>
    public static RankRange Of(long start, long stop, long length)
    {
        long first = Math.Max(0, start < 0 ? length + start : start);
        long last = Math.Min(length - 1, stop < 0 ? length + stop : stop);
        return Between(first, last + 1);
    }
}
