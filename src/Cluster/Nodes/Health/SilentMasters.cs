using Diststore.Core.Model.Views;

namespace Diststore.Cluster.Nodes.Health;

/// <summary>
/// Remembers when masters fell silent, so that the event of a loss has that time. Without a majority of the voters, the
/// membership declares a loss only when the majority returns. The registry drops a master from the view sooner than the
/// membership declares its loss, so a silence is remembered beyond that. Thread-safe.
/// </summary>
internal sealed class SilentMasters(TimeProvider time)
{
    /// <summary>
    /// How long a majority has for declaring the loss of a master that has left the view. Nobody pings such a node, so
    /// it counts as alive after this time.
    /// </summary>
    public static readonly TimeSpan Retention = TimeSpan.FromSeconds(10);

    /// <summary>
    /// After this time without a majority, declarations count as delayed. A failover alone silences the registry for
    /// less.
    /// </summary>
    public static readonly TimeSpan MinOutage = TimeSpan.FromSeconds(1.5);

    private readonly Lock _lock = new();

    // By the master's name. Guarded by _lock, like the following fields.
    private readonly Dictionary<string, Silence> _silences = [];
    private MasterId[] _lastInSyncSet = [];
    private long? _outageStartedAt; // a timestamp; null while there is a majority

    /// <summary>Takes the result of pinging all in-sync masters.</summary>
    public void Update(MasterId[] inSyncSet, IReadOnlyCollection<MasterId> replied, bool hasMajority)
    {
        lock (_lock)
        {
            long now = time.GetTimestamp();
            foreach (MasterId master in _lastInSyncSet.Union(inSyncSet).Except(replied))
            {
                if (_silences.GetValueOrDefault(master.Name)?.Master != master)
                {
                    _silences[master.Name] = new Silence(master) { Start = time.GetUtcNow(), RetainedFrom = now };
                }
            }

            _lastInSyncSet = inSyncSet;
            _outageStartedAt = hasMajority ? null : _outageStartedAt ?? now;
            bool isDelayed = time.GetElapsedTime(_outageStartedAt ?? now, now) >= MinOutage;
            foreach ((string name, Silence silence) in _silences)
            {
                silence.IsDelayed |= isDelayed;
                if (!hasMajority || inSyncSet.Contains(silence.Master))
                {
                    silence.RetainedFrom = now;
                }

                if (replied.Contains(silence.Master) || time.GetElapsedTime(silence.RetainedFrom, now) > Retention)
                {
                    _silences.Remove(name);
                }
            }
        }
    }

    /// <summary>
    /// Returns since when a master has been silent, or <see langword="null"/>. A master that has left the view may have
    /// died later, so its silence counts only if an outage has delayed the declaration. Each silence is returned once,
    /// because a second loss under the same name is that of a later incarnation.
    /// </summary>
    public DateTimeOffset? TakeStartOf(string master)
    {
        lock (_lock)
        {
            if (!_silences.TryGetValue(master, out Silence? silence))
            {
                return null;
            }

            DateTimeOffset? start = silence.Start;
            silence.Start = null;
            return silence.IsDelayed || _lastInSyncSet.Contains(silence.Master) ? start : null;
        }
    }

    private sealed class Silence(MasterId master)
    {
        public MasterId Master => master;

        public DateTimeOffset? Start { get; set; } // null once it has been taken

        public long RetainedFrom { get; set; } // a timestamp

        public bool IsDelayed { get; set; }
    }
}
