using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;

namespace Diststore.Cluster.Registry;

/// <summary>
/// Finds a master that limps, by comparing the delays of the two masters in sync. A node's <em>delay</em> is the round
/// trip of a plain ping, plus the time of the node's last fsync. The result is only reported to operators, because a
/// replacement must copy all data under load. Registry scheduler only.
/// </summary>
internal sealed class LimpDetector(MasterRegistryLog log, Func<RegistrySettings> settings)
{
    /// <summary>The number of rounds of which the median is taken.</summary>
    public const int WindowRounds = 20;

    // A master limps if its median is above DelayLimit, and above RatioLimit times that of the other master.
    private const double RatioLimit = 5;

    // A report lasts down to this share of both limits. Otherwise a delay near a limit would make it come and go.
    private const double ShareOfLimitsWhileLimping = 0.5;

    /// <summary>If no round has counted for this time, the delays are out of date, and a report ends.</summary>
    public static readonly TimeSpan IdleLimit = TimeSpan.FromSeconds(30);

    private static readonly TimeSpan DelayLimit = TimeSpan.FromMilliseconds(75);

    // The delays of each master in the last WindowRounds rounds that counted.
    private readonly Dictionary<MasterId, Queue<TimeSpan>> _delays = [];
    private Dictionary<MasterId, TimeSpan> _roundTrips = []; // of the current round
    private TimeSpan _countedAt;
    private long? _lastSequence;

    /// <summary>The master that limps, if any.</summary>
    public LimpingMaster? Limping { get; private set; }

    /// <summary>Records the round trip of a ping without a write.</summary>
    public void OnPlainPing(MasterId node, TimeSpan roundTrip) => _roundTrips[node] = roundTrip;

    /// <summary>Evaluates a round, after <see cref="OnPlainPing"/> was called for each of its replies.</summary>
    /// <param name="view">The stored view, if any.</param>
    /// <param name="replies">The replies of all nodes, by name.</param>
    /// <param name="now">The time on a monotonic clock.</param>
    public void OnRound(MasterView? view, IReadOnlyDictionary<string, PingReply> replies, TimeSpan now)
    {
        Dictionary<MasterId, TimeSpan> roundTrips = _roundTrips;
        _roundTrips = [];

        // A handover keeps the delays, because writes still wait for the same two nodes.
        MasterId[] inSync = [.. view?.InSyncSet ?? []];
        if (_delays.Keys.Except(inSync).Any())
        {
            _delays.Clear();
            EndReport("the masters have changed");
        }
        else if (now - _countedAt > IdleLimit)
        {
            _delays.Clear();
            EndReport("there are no recent writes to measure");
        }

        PingReply[] masters = [.. replies.Values.Where(reply => inSync.Contains(reply.Id))];
        if (view is null || masters.Length < 2)
        {
            return;
        }

        // Without writes, one slow fsync would count in every round. During a grace period, a slow fsync is expected.
        long sequence = masters.Min(static master => master.Last.Sequence);
        bool hasWrites = sequence > _lastSequence;
        _lastSequence = sequence;
        if (hasWrites && !masters.Any(static master => master.Disk.IsInGracePeriod))
        {
            _countedAt = now;
            foreach (PingReply master in masters)
            {
                Add(master.Id, roundTrips[master.Id] + master.Disk.LastFsync);
            }
        }

        if (_delays.GetValueOrDefault(view.Primary)?.Count == WindowRounds)
        {
            bool canBeReplaced = replies.Values.Any(reply => reply.CanTakeRole && !inSync.Contains(reply.Id));
            Compare(view, canBeReplaced);
        }
    }

    private void Add(MasterId master, TimeSpan delay)
    {
        _delays.TryAdd(master, []);
        Queue<TimeSpan> delays = _delays[master];
        delays.Enqueue(delay);
        if (delays.Count > WindowRounds)
        {
            delays.Dequeue();
        }
    }

    private void Compare(MasterView view, bool canBeReplaced)
    {
        MasterId slower = view.InSyncSet.MaxBy(MedianOf)!;
        MasterId faster = view.InSyncSet.First(master => master != slower);
        TimeSpan delay = MedianOf(slower);
        TimeSpan otherDelay = MedianOf(faster);
        bool isReported = Limping?.Id == slower;
        double share = isReported ? ShareOfLimitsWhileLimping : 1;
        if (delay <= share * DelayLimit || delay <= share * RatioLimit * otherDelay)
        {
            EndReport("its delay is close to that of the other master");
            return;
        }

        var limping = new LimpingMaster(slower, delay, faster.Name, otherDelay, canBeReplaced);
        if (!isReported)
        {
            EndReport("the other master is slower now");
            log.Limps(slower.Name, limping.Describe(view, settings().MinInSync));
        }

        Limping = limping;
    }

    private TimeSpan MedianOf(MasterId master) => _delays[master].Order().ElementAt(WindowRounds / 2);

    private void EndReport(string reason)
    {
        if (Limping is not null)
        {
            log.LimpEnded(Limping.Id.Name, reason);
            Limping = null;
        }
    }
}
