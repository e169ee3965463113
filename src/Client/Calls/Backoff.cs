namespace Diststore.Client;

/// <summary>Exponential backoff with jitter, up to a maximum delay.</summary>
internal sealed class Backoff(TimeSpan first, TimeSpan max, Func<double> random)
{
    // Keeps the power of two in range. The maximum delay is reached long before.
    private const int MaxDoublings = 30;

    /// <summary>The resolution of timers. They treat a shorter delay as zero.</summary>
    public static readonly TimeSpan MinDelay = TimeSpan.FromMilliseconds(1);

    /// <summary>
    /// Returns the delay after the failure of attempt number <paramref name="attempt"/>, counted from 1. A server's
    /// <c>Retry-After</c> applies only after each full round over the addresses, because until then the next attempt
    /// goes to another server.
    /// </summary>
    public TimeSpan GetDelay(int attempt, int addressCount, TimeSpan? retryAfter)
    {
        double doubledTicks = first.Ticks * Math.Pow(2, Math.Min(attempt - 1, MaxDoublings));
        double jitter = 0.5 + (random() / 2); // a factor from 0.5 to 1
        TimeSpan delay = TimeSpan.FromTicks((long)(Math.Min(doubledTicks, max.Ticks) * jitter));
        if (delay < MinDelay)
        {
            delay = MinDelay;
        }

        bool triedAllAddresses = attempt % addressCount == 0;
        if (triedAllAddresses && retryAfter is { } requested && requested > delay)
        {
            return requested < max ? requested : max;
        }

        return delay;
    }
}
