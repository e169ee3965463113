using Diststore.Core.Model.Monitoring;

namespace Diststore.Server.Connections;

/// <summary>
/// Counts the requests for each key in the last <see cref="HotKeys.WindowSeconds"/>. The window moves in steps of one
/// part, so it covers between five and six parts. Not thread-safe.
/// </summary>
/// <param name="capacity">The maximum number of keys in one part.</param>
/// <param name="time">The clock.</param>
internal sealed class RecentKeys(int capacity, TimeProvider time)
{
    private const int PartCount = 6;
    private const int PartSeconds = HotKeys.WindowSeconds / PartCount;

    private readonly long _startedAt = time.GetTimestamp();
    private readonly List<(int Number, FrequentKeys Keys)> _parts = []; // those with requests, the oldest first
    private int _presentPart;

    public void Add(string key, int requests)
    {
        Advance();
        if (_parts.Count == 0 || _parts[^1].Number != _presentPart)
        {
            _parts.Add((_presentPart, new FrequentKeys(capacity)));
        }

        _parts[^1].Keys.Add(key, requests);
    }

    /// <summary>Returns the requests a second for all keys, and, if asked, for the most used ones.</summary>
    public (double OfAll, KeyStats[] MostUsed) ReadRates(bool withKeys)
    {
        double seconds = Advance();
        IEnumerable<FrequentKeys.Item> items = _parts.SelectMany(static part => part.Keys.Items);
        IEnumerable<KeyStats> keys = items
            .GroupBy(static item => item.Key, static item => item.Requests)
            .Select(requests => new KeyStats(requests.Key, requests.Sum() / seconds));

        // The weights also have the requests of the keys that were replaced.
        return (items.Sum(static item => item.Weight) / seconds, withKeys ? ProcessStats.MostUsed(keys) : []);
    }

    // Drops the parts that have left the window, and returns its length in seconds. That is at least 1. Otherwise a
    // process that has just started would report huge rates.
    private double Advance()
    {
        double now = time.GetElapsedTime(_startedAt).TotalSeconds;
        _presentPart = (int)(now / PartSeconds);
        int firstPart = Math.Max(0, _presentPart - PartCount + 1);
        while (_parts.Count > 0 && _parts[0].Number < firstPart)
        {
            _parts.RemoveAt(0);
        }

        return Math.Max(1, now - (firstPart * PartSeconds));
    }
}
