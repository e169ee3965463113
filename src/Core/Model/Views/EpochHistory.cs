using System.Collections.Immutable;
using Diststore.Core.Model.Entries;

namespace Diststore.Core.Model.Views;

/// <summary>The first sequence that was written in an epoch.</summary>
[GenerateSerializer, Immutable, Alias("diststore.epochstart")]
public readonly record struct EpochStart([property: Id(0)] long Epoch, [property: Id(1)] long FirstSequence);

/// <summary>The result of looking for a position in a log.</summary>
public enum LogPresence
{
    /// <summary>The log has the position.</summary>
    Contained = 0,

    /// <summary>
    /// The log lacks the position: the position is from a discarded log, or beyond the end of this log.
    /// </summary>
    Missing = 1,

    /// <summary>The position is older than the oldest epoch that the <see cref="EpochHistory"/> still has.</summary>
    TooOld = 2,
}

/// <summary>
/// The first sequence of each epoch, ascending; like Kafka's leader epoch cache. Epochs without writes are left out.
/// Within one timeline, each sequence belongs to exactly one epoch. A log position with another epoch is therefore from
/// a discarded log. Only the latest <see cref="MaxEpochs"/> epochs are kept. Positions before these epochs are unknown,
/// and a reader that continues from such a position has to start over.
/// </summary>
[GenerateSerializer, Immutable, Alias("diststore.epochhistory")]
public sealed record EpochHistory([property: Id(0)] ImmutableArray<EpochStart> Starts)
{
    /// <summary>
    /// The maximum number of epochs kept. It is small, because each page of changes in a sync carries the whole epoch
    /// history.
    /// </summary>
    public const int MaxEpochs = 1024;

    /// <summary>The epoch history of an empty log.</summary>
    public static EpochHistory Empty { get; } = new(ImmutableArray<EpochStart>.Empty);

    /// <summary>Returns this epoch history after a batch of that epoch was appended.</summary>
    public EpochHistory With(long epoch, long firstSequence)
    {
        if (Starts.Length > 0 && Starts[^1].Epoch == epoch)
        {
            return this;
        }

        int excess = Math.Max(0, Starts.Length + 1 - MaxEpochs);
        ImmutableArray<EpochStart> keptStarts = Starts.RemoveRange(0, excess);
        return new EpochHistory(keptStarts.Add(new EpochStart(epoch, firstSequence)));
    }

    /// <summary>Returns whether the log up to <paramref name="last"/> contains a position.</summary>
    public bool Contains(LogPosition position, LogPosition last)
    {
        if (position == LogPosition.Zero)
        {
            return true;
        }

        return position.Sequence <= last.Sequence && PositionAt(position.Sequence) == position;
    }

    /// <summary>
    /// Decides whether the log up to <paramref name="last"/> has a position. Returns <see cref="LogPresence.TooOld"/>
    /// if the position is from before the oldest epoch that is still kept.
    /// </summary>
    public LogPresence Find(LogPosition position, LogPosition last)
    {
        if (Contains(position, last))
        {
            return LogPresence.Contained;
        }

        bool mayHaveDroppedEpochs = Starts.Length == MaxEpochs;
        if (!mayHaveDroppedEpochs)
        {
            return LogPresence.Missing;
        }

        EpochStart oldest = Starts[0];
        bool isBeforeOldest = position.Sequence < oldest.FirstSequence && position.Epoch < oldest.Epoch;
        return isBeforeOldest ? LogPresence.TooOld : LogPresence.Missing;
    }

    /// <summary>Returns the log position of a sequence, if its epoch is still known.</summary>
    public LogPosition? PositionAt(long sequence)
    {
        for (int i = Starts.Length - 1; i >= 0; i--)
        {
            if (Starts[i].FirstSequence <= sequence)
            {
                return new LogPosition(Starts[i].Epoch, sequence);
            }
        }

        return null;
    }
}
