using Diststore.Core.Concurrency;

namespace Diststore.Cluster.Replication.Primary.Writes;

/// <summary>
/// Gives a starved transaction a <em>reservation</em>: a short time in which no batch begins, so that its client can
/// watch and read its keys again. Otherwise it might never succeed on a busy key, because reads do not show the batch
/// in flight. A reservation locks no key, and the transaction still checks its versions. Node scheduler only.
/// </summary>
internal sealed class StarvationGuard(TimeProvider time)
{
    public static readonly TimeSpan MaxLength = TimeSpan.FromMilliseconds(25);

    // After a reservation, none begins for this multiple of its length. So reservations take at most a tenth of the
    // time.
    private const int PauseFactor = 9;

    // A reservation can seem very long if the process was paused.
    private static readonly TimeSpan MaxPause = TimeSpan.FromSeconds(1);

    private Guid? _owner; // null between reservations
    private long _changedAt = time.GetTimestamp(); // when the last reservation began or ended
    private TimeSpan _pause;

    /// <summary>The time that is left of the reservation; zero or less if there is none.</summary>
    public TimeSpan Remaining => _owner is null ? TimeSpan.Zero : MaxLength - time.GetElapsedTime(_changedAt);

    /// <summary>
    /// Begins a reservation if a starved transaction of this batch was aborted, and the pause is over.
    /// </summary>
    public bool TryBegin(List<WaitingWrite> batch)
    {
        WaitingWrite? starved = batch.Find(static write =>
            write is { ReservationId: not null, Evaluation.IsAborted: true }
        );
        if (starved is null || time.GetElapsedTime(_changedAt) < _pause)
        {
            return false;
        }

        _owner = starved.ReservationId;
        _changedAt = time.GetTimestamp();
        return true;
    }

    /// <summary>Returns whether a reservation waits for this write.</summary>
    public bool IsFor(WaitingWrite write) => _owner is not null && write.ReservationId == _owner;

    /// <summary>Ends the reservation, if there is one.</summary>
    public void End()
    {
        if (_owner is not null)
        {
            TimeSpan pause = PauseFactor * time.GetElapsedTime(_changedAt);
            _pause = pause.AtMost(MaxPause);
            _owner = null;
            _changedAt = time.GetTimestamp();
        }
    }
}
