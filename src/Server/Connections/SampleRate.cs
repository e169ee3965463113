namespace Diststore.Server.Connections;

/// <summary>
/// Selects a random sample of about <see cref="MaxPerSecond"/> requests. Each one has the same chance, so that a client
/// that repeats a pattern is sampled correctly. <see cref="Next"/> is thread-safe; callers serialize the rest.
/// </summary>
internal sealed class SampleRate
{
    /// <summary>With fewer requests per second, all of them are in the sample.</summary>
    public const int MaxPerSecond = 1000;

    private int _taken;
    private int _interval = 1; // one of so many requests is selected

    /// <summary>Returns for how many requests the next one stands; 0 if it is not in the sample.</summary>
    public int Next()
    {
        int interval = Volatile.Read(ref _interval);
        return interval == 1 || Random.Shared.Next(interval) == 0 ? interval : 0;
    }

    /// <summary>Counts a sample. A sudden load makes them rarer at once.</summary>
    public void OnSample()
    {
        if (++_taken % MaxPerSecond == 0)
        {
            Volatile.Write(ref _interval, _interval * 2);
        }
    }

    /// <summary>Adapts to a number of requests per second. Called about once a second.</summary>
    public void Adapt(double perSecond)
    {
        _taken = 0;
        Volatile.Write(ref _interval, Math.Max(1, (int)(perSecond / MaxPerSecond)));
    }
}
