using Diststore.Redis.Resp;

namespace Diststore.Redis.Commands;

/// <summary>Says how a command waits if it finds nothing.</summary>
/// <param name="Timeout">The longest wait; zero for no limit.</param>
/// <param name="Line">
/// Waiters of one key with the same line compete for its elements, so only the first of them is woken. Null for a
/// command that takes nothing from other waiters.
/// </param>
/// <param name="HasReceipt">True if an attempt that takes elements writes one of the <see cref="UnackedPops"/>.</param>
internal readonly record struct BlockSpec(TimeSpan Timeout, string? Line, bool HasReceipt = false)
{
    private const int MaxTimeoutDays = 49; // the limit of timers

    /// <summary>
    /// True if the command waits only for its first key. Otherwise a move would take the wake-ups from the waiters of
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

    /// <summary>Returns the row of a command that takes elements, and has a timeout in seconds.</summary>
    /// <param name="row">The row without the timeout.</param>
    /// <param name="line">See <see cref="Line"/>.</param>
    /// <param name="timeoutAt">The position of the timeout among the arguments.</param>
    /// <param name="isMove">See <see cref="IsMove"/>.</param>
    public static CommandInfo WithTimeout(CommandInfo row, string line, Index timeoutAt, bool isMove = false) =>
        row with
        {
            BlocksWith = arguments =>
                ReadSeconds(arguments[timeoutAt], out TimeSpan timeout) is null
                    ? new BlockSpec(timeout, line, HasReceipt: !isMove) { IsMove = isMove }
                    : null,
            Evaluate = call =>
            {
                string? error = ReadSeconds(call.Arguments[timeoutAt], out _);
                Call.Require(error is null, error!);
                row.Evaluate!(call);
            },
        };
}
