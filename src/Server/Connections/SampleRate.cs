namespace Diststore.Server.Connections;

/// <summary>
/// Selects a random sample of about <see cref="MaxPerSecond"/> requests per second. Each request has the same chance,
/// so that a client that repeats a pattern is sampled correctly. <see cref="NextWeight"/> is thread-safe. Callers of
/// the other methods must hold a lock.
/// </summary>
internal sealed class SampleRate
{
    /// <summary>With fewer requests per second, all requests are in the sample.</summary>
    public const int MaxPerSecond = 1000;

    private int _samples; // since the last call of Adapt
    private int _interval = 1; // on average, one request in this many is sampled

    /// <summary>
    /// Decides whether a request is sampled. Returns the weight of the sample: the number of requests that the sample
    /// stands for. Returns 0 if the request is not sampled.
    /// </summary>
    public int NextWeight()
    {
        int interval = Volatile.Read(ref _interval);
        bool isSampled = interval == 1 || Random.Shared.Next(interval) == 0;
        return isSampled ? interval : 0;
    }

    /// <summary>
    /// Counts a sample. After each <see cref="MaxPerSecond"/> samples, halves the sampling rate. So a sudden load
    /// causes few samples even before the next call of <see cref="Adapt"/>.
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
