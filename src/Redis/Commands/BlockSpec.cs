using Diststore.Redis.Commands.Collections;
using Diststore.Redis.Resp;

namespace Diststore.Redis.Commands;

/// <summary>Describes how a blocking command waits if it finds nothing.</summary>
/// <param name="Timeout">The longest wait; zero for no limit.</param>
/// <param name="WaitQueue">
/// The name of the key's wait queue. Its waiters compete for the same elements, so only the first is woken. Null for a
/// command that takes nothing from other waiters.
/// </param>
/// <param name="NeedsAck">True if an attempt that takes elements writes one of the <see cref="UnackedPops"/>.</param>
internal readonly record struct BlockSpec(TimeSpan Timeout, string? WaitQueue, bool NeedsAck = false)
{
    private const int MaxTimeoutDays = 49; // the limit of timers

    /// <summary>
    /// True if the command waits only for its first key. Otherwise BLMOVE would take the wake-ups from the waiters of
    /// its destination.
    /// </summary>
    public bool IsMove { get; init; }

    /// <summary>Converts a timeout in milliseconds, which must not be negative. A huge one means no limit.</summary>
    public static TimeSpan TimeoutOf(double milliseconds) =>
        milliseconds < MaxTimeoutDays * TimeSpan.MillisecondsPerDay ? TimeSpan.FromMilliseconds(milliseconds) : default;

    /// <summary>Reads a timeout in seconds. Returns the error, or null.</summary>
    public static string? ReadSeconds(byte[] argument, out TimeSpan timeout)
    {
        timeout = default;
        if (Numbers.ParseFloat(argument) is not { } seconds)
        {
            return "ERR timeout is not a float or out of range";
        }

        double milliseconds = Math.Ceiling(seconds * TimeSpan.MillisecondsPerSecond);
        if (milliseconds is < 0 or >= long.MaxValue)
        {
            return milliseconds < 0 ? "ERR timeout is negative" : "ERR timeout is out of range";
        }

        timeout = TimeoutOf(milliseconds);
        return null;
    }

    /// <summary>Returns the spec of a command that takes elements, and has a timeout in seconds.</summary>
    /// <param name="spec">The spec without the timeout.</param>
    /// <param name="waitQueue">See <see cref="WaitQueue"/>.</param>
    /// <param name="timeoutAt">The position of the timeout among the arguments.</param>
    /// <param name="isMove">See <see cref="IsMove"/>.</param>
    public static DataCommandSpec WithTimeout(
        DataCommandSpec spec,
        string waitQueue,
        Index timeoutAt,
        bool isMove = false
    ) =>
        spec with
        {
            BlocksWith = arguments =>
                ReadSeconds(arguments[timeoutAt], out TimeSpan timeout) is null
                    ? new BlockSpec(timeout, waitQueue, NeedsAck: !isMove) { IsMove = isMove }
                    : null,
            Evaluate = context =>
            {
                string? error = ReadSeconds(context.Arguments[timeoutAt], out _);
                CommandContext.Require(error is null, error!);
                spec.Evaluate!(context);
            },
        };
}
