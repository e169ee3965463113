namespace Diststore.Client;

/// <summary>Measures how long this client has seen the lease of another holder unchanged. Thread-safe.</summary>
/// <remarks>Until the key expires, a takeover depends only on this measured time.</remarks>
internal sealed class LeaseSightings(TimeProvider time, int maxKeys = LeaseSightings.MaxKeys)
{
    /// <summary>
    /// The maximum number of remembered leases. To make room, the least recently read lease is forgotten.
    /// </summary>
    public const int MaxKeys = 10_000;

    private readonly Dictionary<string, Sighting> _seen = []; // Guarded by itself.

    /// <summary>
    /// Records that a lease was just read, and returns how much longer the entry's version must stay unchanged before
    /// this client may take over the lease. The result is zero or negative if the term has passed.
    /// </summary>
    public TimeSpan RecordAndGetRemainingTerm(DiststoreEntry entry)
    {
        TimeSpan term = LeaseValue.ReadTerm(entry);
        long now = time.GetTimestamp();
        lock (_seen)
        {
            if (!_seen.TryGetValue(entry.Key, out Sighting? sighting) || sighting.Version != entry.Version)
            {
                if (sighting is null && _seen.Count == maxKeys)
                {
                    _seen.Remove(_seen.MinBy(static seen => seen.Value.LastSeenAt).Key);
                }

                sighting = new Sighting(entry.Version, now);
                _seen[entry.Key] = sighting;
            }

            sighting.LastSeenAt = now;
            return term - time.GetElapsedTime(sighting.FirstSeenAt, now);
        }
    }

    public void Forget(string key)
    {
        lock (_seen)
        {
            _seen.Remove(key);
        }
    }

    /// <summary>
    /// One version of a lease's key, with the timestamps of the first and the last read that showed this version.
    /// </summary>
    private sealed class Sighting(EntryVersion? version, long firstSeenAt)
    {
        public EntryVersion? Version { get; } = version;

        public long FirstSeenAt { get; } = firstSeenAt;

        public long LastSeenAt { get; set; }
    }
}
