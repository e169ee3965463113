using Diststore.Core.Concurrency;
using Diststore.Core.Model.Stores;

namespace Diststore.Cluster.Replication.Secondary;

/// <summary>
/// Slows a full sync while this node also persists writes as the witness. Each write waits for this node, and a copy at
/// full speed would take most of its disk and processor time. Not thread-safe.
/// </summary>
internal sealed class CopyPace(IWitnessLog log, TimeProvider time, Func<TimeSpan, Task> delay)
{
    private const int RestPerWork = 2;

    // A slower copy makes a longer log. From this size on, the copy has priority, so that the log does not fill.
    private const long MaxLogBytes = IWitnessLog.MaxBytes / 16;

    // Far below the time after which the registry replaces a learner that stalls.
    private static readonly TimeSpan MaxRest = TimeSpan.FromMilliseconds(250);

    private long _pageBeganAt = time.GetTimestamp();
    private long _logBytes = log.State.RestoredBytes;

    /// <summary>Called before each page. Rests if writes have arrived during the last one.</summary>
    public async ValueTask YieldToWritesAsync()
    {
        long logBytes = log.State.RestoredBytes;
        if (logBytes > _logBytes && logBytes < MaxLogBytes)
        {
            TimeSpan rest = RestPerWork * time.GetElapsedTime(_pageBeganAt);
            await delay(rest.AtMost(MaxRest));
        }

        _pageBeganAt = time.GetTimestamp();
        _logBytes = log.State.RestoredBytes;
    }
}
