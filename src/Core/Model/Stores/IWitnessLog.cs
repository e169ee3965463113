using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;

namespace Diststore.Core.Model.Stores;

/// <summary>
/// The batches that a node keeps as a <see cref="Views.Witness"/>, in the order of their arrival. The log only grows. A
/// later primary may repeat a batch, or send another one for the same sequences, and the later one then counts.
/// <para>
/// Operations run in the order of the calls, apart from those of the store. They throw <see cref="IOException"/> if the
/// disk fails or the log is damaged. That does not harm the store.
/// </para>
/// </summary>
public interface IWitnessLog
{
    /// <summary>
    /// The <see cref="WitnessLogState.RestoredBytes"/> at which the primary sends no further batch. It limits the file,
    /// and the time of a recovery.
    /// </summary>
    const long MaxBytes = 4L << 30;

    /// <summary>The state after the last completed operation. Thread-safe.</summary>
    WitnessLogState State { get; }

    /// <summary>
    /// Appends a batch durably, with the position through which the primary has committed. Without a batch, it only
    /// proves that the disk works. If the log has another id, its batches are dropped first.
    /// </summary>
    Task AppendAsync(long id, Batch? batch, LogPosition commit);

    /// <summary>Reads a bounded part of the log. A log of another id counts as empty.</summary>
    /// <param name="id">The id of the log.</param>
    /// <param name="offset">Zero, or the <see cref="WitnessPage.NextOffset"/> of the previous page.</param>
    /// <param name="after">The batches through this sequence are left out.</param>
    Task<WitnessPage> ReadAsync(long id, long offset, long after);

    /// <summary>Drops the log. With <paramref name="setsAside"/>, an operator can still find its batches.</summary>
    Task ClearAsync(bool setsAside);
}

/// <summary>The state of an <see cref="IWitnessLog"/>.</summary>
/// <param name="Id">The id of the log; zero if there is none.</param>
/// <param name="Bytes">The size of its batches on disk.</param>
/// <param name="End">The highest sequence in it.</param>
/// <param name="Commit">The highest committed position that has come with a batch.</param>
/// <param name="RestoredBytes">
/// The size of its batches with the whole value in place of each patch, and at least <paramref name="Bytes"/>. A
/// recovery has to restore each of these values.
/// </param>
public sealed record WitnessLogState(
    long Id,
    long Bytes = 0,
    long End = 0,
    LogPosition Commit = default,
    long RestoredBytes = 0
)
{
    /// <summary>The state without a log.</summary>
    public static WitnessLogState None { get; } = new(Id: 0);

    /// <summary>
    /// The state if the store's view names this node as the witness, and the log is missing or unreadable. It must not
    /// count as empty, because the former master would then take over without the acknowledged writes.
    /// </summary>
    public static WitnessLogState Damaged { get; } = new(Id: -1);

    /// <summary>True if the log has reached <see cref="IWitnessLog.MaxBytes"/>.</summary>
    public bool IsFull => RestoredBytes >= IWitnessLog.MaxBytes;

    /// <summary>Returns the state after a batch of that size on disk.</summary>
    public WitnessLogState With(Batch batch, LogPosition commit, long bytes) =>
        new(
            Id,
            Bytes + bytes,
            Math.Max(End, batch.Last.Sequence),
            commit > Commit ? commit : Commit,
            RestoredBytes + Math.Max(bytes, batch.CountBytes())
        );
}
