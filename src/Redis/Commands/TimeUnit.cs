using Diststore.Redis.Resp;

namespace Diststore.Redis.Commands;

/// <summary>The way in which a command counts the time of an expiry.</summary>
/// <param name="Length">The length of the unit in milliseconds.</param>
/// <param name="IsRelative">True if the time counts from now, and false if it counts from 1970.</param>
internal sealed record TimeUnit(int Length, bool IsRelative)
{
    public static TimeUnit Seconds { get; } = new(Length: 1000, IsRelative: true);

    public static TimeUnit Milliseconds { get; } = new(Length: 1, IsRelative: true);

    public static TimeUnit UnixSeconds { get; } = new(Length: 1000, IsRelative: false);

    public static TimeUnit UnixMilliseconds { get; } = new(Length: 1, IsRelative: false);

    /// <summary>Reads an argument of at least <paramref name="min"/> units as the time of an expiry.</summary>
    public DateTimeOffset ReadExpiry(CommandContext context, int index, long min = 1)
    {
        long number = context.IntegerAt(index);
        Int128 unixMilliseconds = ((Int128)number * Length) + StartOf(context);
        if (number < min || number < long.MinValue / Length || unixMilliseconds > long.MaxValue)
        {
            throw new CommandException($"ERR invalid expire time in '{context.Spec.Name}' command");
        }

        if (unixMilliseconds > DateTimeOffset.MaxValue.ToUnixTimeMilliseconds())
        {
            throw new CommandException(
                $"ERR invalid expire time in '{context.Spec.Name}' command: it is after the year 9999"
            );
        }

        // All times in the past have the same effect.
        return DateTimeOffset.FromUnixTimeMilliseconds(Math.Max(0, (long)unixMilliseconds));
    }

    /// <summary>Returns a time in this unit, rounded.</summary>
    public long ToUnits(CommandContext context, DateTimeOffset time) =>
        (time.ToUnixTimeMilliseconds() - StartOf(context) + (Length / 2)) / Length;

    private long StartOf(CommandContext context) => IsRelative ? context.Now : 0;
}
