namespace Diststore.Client;

/// <summary>Exponential backoff with jitter, up to a maximum delay.</summary>
internal sealed class Backoff(TimeSpan first, TimeSpan max, Func<double> random)
{
    // Keeps the power of two in range. The maximum delay is reached long before.
    private const int MaxDoublings = 30;

    /// <summary>The resolution of timers. They treat a shorter delay as zero.</summary>
    public static readonly TimeSpan Min = TimeSpan.FromMilliseconds(1);

    /// <summary>Returns the next delay. A <c>Retry-After</c> counts only after all addresses were tried.</summary>
    public TimeSpan GetDelay(int attempt, int addresses, TimeSpan? retryAfter)
    {
        double doubledTicks = first.Ticks * Math.Pow(2, Math.Min(attempt - 1, MaxDoublings));
        double jitter = 0.5 + (random() / 2);
        TimeSpan delay = TimeSpan.FromTicks((long)(Math.Min(doubledTicks, max.Ticks) * jitter));
        if (delay < Min)
        {
            delay = Min;
        }

        bool triedAllAddresses = attempt % addresses == 0;
        if (triedAllAddresses && retryAfter is { } requested && requested > delay)
        {
            return requested < max ? requested : max;
        }

        return delay;
    }
}
