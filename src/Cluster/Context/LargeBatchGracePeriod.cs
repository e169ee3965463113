using Diststore.Core.Model.Protocol;

namespace Diststore.Cluster.Context;

/// <summary>The additional time that this node's store gets to write a large batch. Node scheduler only.</summary>
internal sealed class LargeBatchGracePeriod(NodeSettings settings, TimeProvider time)
{
    private long _beganAt;
    private TimeSpan _duration;

    /// <summary>True while the store may be busy with a large batch, so that a delay is no sign of a failure.</summary>
    public bool IsActive => _duration > TimeSpan.Zero && time.GetElapsedTime(_beganAt) < _duration;

    /// <summary>Begins the grace period of a batch that the store is about to append or to apply.</summary>
    public void Begin(Batch batch)
    {
        TimeSpan duration = settings.GracePeriodFor(batch);
        if (duration > TimeSpan.Zero && duration > _duration - time.GetElapsedTime(_beganAt))
        {
            _beganAt = time.GetTimestamp();
            _duration = duration;
        }
    }
}
