using System.Collections.Immutable;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;

namespace Diststore.Core.Caching;

/// <summary>
/// The latest changes of this node's data, in log order. Polls for invalidations are usually answered from here without
/// a disk read. Node scheduler only.
/// </summary>
internal sealed class RecentChanges
{
    /// <summary>The number of changes. Older ones must be read from the change index.</summary>
    public const int MaxChanges = 1 << 15;

    private const int MaxPageChanges = 4096;

    // A page can exceed this by one key.
    private const int MaxPageCharacters = 256 * 1024;

    // Change number n is at _ring[n % MaxChanges].
    private ChangedKey[] _ring = []; // allocated for the first change
    private long _end; // the number of the next change
    private long _oldest; // the number of the oldest change
    private long _since; // all changes after this sequence are here

    /// <summary>The history id of the changes.</summary>
    public Guid History { get; private set; }

    /// <summary>The position through which the changes are complete.</summary>
    public LogPosition End { get; private set; }

    /// <summary>Removes all changes and continues from a position.</summary>
    public void Reset(Guid history, LogPosition position)
    {
        (History, End, _since, _oldest) = (history, position, position.Sequence, _end);
    }

    /// <summary>
    /// Adds a batch of the log. A batch that is already included is ignored. After a gap, all changes are removed, and
    /// the next batch continues after this one.
    /// </summary>
    public void Add(Batch batch)
    {
        if (batch.Last.Sequence <= End.Sequence)
        {
            return;
        }

        if (batch.Before.Sequence != End.Sequence)
        {
            Reset(History, batch.Last);
            return;
        }

        foreach (ChangedKey change in batch.Changes)
        {
            Add(change);
        }

        End = batch.Last;
    }

    /// <summary>Adds the changes of an upstream through a position.</summary>
    public void Add(ImmutableArray<ChangedKey> changes, LogPosition through)
    {
        foreach (ChangedKey change in changes)
        {
            Add(change);
        }

        End = through;
    }

    /// <summary>
    /// Returns the changes after a position of <see cref="History"/>. The page requires a reset if the position is
    /// <see langword="null"/>, or if its next changes are no longer here.
    /// </summary>
    public InvalidationPage PageAfter(LogPosition? since, TimeSpan age)
    {
        if (since is not { } position || position.Sequence < _since)
        {
            return new InvalidationPage(History, [], End, IsComplete: true, RequiresReset: true, age);
        }

        long first = FirstAfter(position.Sequence);
        ImmutableArray<ChangedKey>.Builder page = ImmutableArray.CreateBuilder<ChangedKey>();
        int characters = 0;
        for (
            long number = first;
            number < _end && page.Count < MaxPageChanges && characters < MaxPageCharacters;
            number++
        )
        {
            page.Add(At(number));
            characters += At(number).Key.Length;
        }

        ImmutableArray<ChangedKey> changes = page.DrainToImmutable();
        bool isComplete = first + changes.Length == _end;
        LogPosition through =
            !isComplete ? changes[^1].Version
            : position.Sequence > End.Sequence ? position
            : End;
        return new InvalidationPage(History, changes, through, isComplete, RequiresReset: false, age);
    }

    private void Add(ChangedKey change)
    {
        if (_ring.Length == 0)
        {
            _ring = new ChangedKey[MaxChanges];
        }

        if (_end - _oldest == MaxChanges)
        {
            _since = At(_oldest++).Version.Sequence;
        }

        _ring[_end++ % MaxChanges] = change;
    }

    private ChangedKey At(long number) => _ring[number % MaxChanges];

    private long FirstAfter(long since)
    {
        (long low, long high) = (_oldest, _end);
        while (low < high)
        {
            long middle = low + ((high - low) / 2);
            (low, high) = At(middle).Version.Sequence > since ? (low, middle) : (middle + 1, high);
        }

        return low;
    }
}
