namespace Diststore.Server.Connections;

/// <summary>
/// Selects a random sample of about <see cref="MaxPerSecond"/> requests. Each one has the same chance, so that a client
/// that repeats a pattern is sampled correctly. <see cref="Next"/> is thread-safe; callers serialize the rest.
/// </summary>
internal sealed class SampleRate
{
    /// <summary>With fewer requests per second, all of them are in the sample.</summary>
    public const int MaxPerSecond = 1000;

    private int _samples;
    private int _interval = 1; // on average, one request in this many is sampled

    /// <summary>Returns the number of requests that the next one represents, or 0 if it is not sampled.</summary>
    public int Next()
    {
        int interval = Volatile.Read(ref _interval);
        bool isSampled = interval == 1 || Random.Shared.Next(interval) == 0;
        return isSampled ? interval : 0;
    }

    /// <summary>
    /// Counts a sample. Under a sudden load, this halves the sampling rate before the next adaptation.
    /// </summary>
    public void OnSample()
    {
        _samples++;
        if (_samples % MaxPerSecond == 0)
        {
            Volatile.Write(ref _interval, _interval * 2);
        }
    }

    /// <summary>Adapts to a number of requests per second. Called about once a second.</summary>
    public void Adapt(double perSecond)
    {
        _samples = 0;
        Volatile.Write(ref _interval, Math.Max(1, (int)(perSecond / MaxPerSecond)));
    }
}
