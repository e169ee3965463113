namespace Diststore.Client;

/// <summary>Exponential backoff with jitter, up to a maximum delay.</summary>
internal sealed class Backoff(TimeSpan firstDelay, TimeSpan maxDelay, Func<double> random)
{
    // Limits the exponent in GetDelay, so that the power of two stays finite. The maximum delay is reached with far
    // fewer doublings.
    private const int MaxDoublings = 30;

    /// <summary>The resolution of timers. A timer treats a shorter delay as zero.</summary>
    public static readonly TimeSpan MinDelay = TimeSpan.FromMilliseconds(1);

    /// <summary>
    /// Returns the delay after the failure of attempt number <paramref name="attempt"/>, counted from 1. A server's
    /// <c>Retry-After</c> applies only to the delay after a full round over all addresses. Within a round, the next
    /// attempt goes to a server that has not asked for the wait.
    /// </summary>
    public TimeSpan GetDelay(int attempt, int addressCount, TimeSpan? retryAfter)
    {
        double doubledTicks = firstDelay.Ticks * Math.Pow(2, Math.Min(attempt - 1, MaxDoublings));
        double jitter = 0.5 + (random() / 2); // a factor from 0.5 to 1
        TimeSpan delay = TimeSpan.FromTicks((long)(Math.Min(doubledTicks, maxDelay.Ticks) * jitter));
        if (delay < MinDelay)
        {
            delay = MinDelay;
        }

        bool triedAllAddresses = attempt % addressCount == 0;
        if (triedAllAddresses && retryAfter is { } requested && requested > delay)
        {
            return requested < maxDelay ? requested : maxDelay;
        }

        return delay;
    }
}
