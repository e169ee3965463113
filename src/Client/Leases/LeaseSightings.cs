namespace Diststore.Client;

/// <summary>The time for which this client has seen the leases of others unchanged. Thread-safe.</summary>
/// <remarks>Only this time allows to take a lease over. It does not depend on the clock of any other machine.</remarks>
internal sealed class LeaseSightings(TimeProvider time, int maxKeys = LeaseSightings.MaxKeys)
{
    /// <summary>The number of keys. Beyond it, the client forgets the one that it saw longest ago.</summary>
    public const int MaxKeys = 10_000;

    private readonly Dictionary<string, Sighting> _seen = new(StringComparer.Ordinal); // Guarded by itself.

    /// <summary>
    /// Records that a lease was just read, and returns the time for which it must stay unchanged from now on.
    /// </summary>
    public TimeSpan RemainingTerm(DiststoreEntry entry)
    {
        TimeSpan term = LeaseValue.TermIn(entry);
        long now = time.GetTimestamp();
        lock (_seen)
        {
            if (!_seen.TryGetValue(entry.Key, out Sighting? sighting) || sighting.Version != entry.Version)
            {
                if (sighting is null && _seen.Count == maxKeys)
                {
                    _seen.Remove(_seen.MinBy(static seen => seen.Value.Last).Key);
                }

                _seen[entry.Key] = sighting = new Sighting(entry.Version, now);
            }

            sighting.Last = now;
            return term - time.GetElapsedTime(sighting.First, now);
        }
    }

    public void Forget(string key)
    {
        lock (_seen)
        {
            _seen.Remove(key);
        }
    }

    private sealed class Sighting(EntryVersion? version, long first)
    {
        public EntryVersion? Version { get; } = version;

        public long First { get; } = first;

        public long Last { get; set; }
    }
}
