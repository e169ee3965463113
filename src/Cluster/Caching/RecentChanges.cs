using System.Collections.Immutable;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;

namespace Diststore.Cluster.Caching;

/// <summary>
/// The latest changes of this node's data, in log order. Polls for invalidations are usually answered from here without
/// a disk read. Node scheduler only.
/// </summary>
internal sealed class RecentChanges
{
    /// <summary>
    /// The maximum number of changes in memory. Older ones must be read from the store's change index.
    /// </summary>
    public const int MaxChanges = 1 << 15;

    /// <summary>The maximum total length of their keys, in characters of two bytes.</summary>
    public const int MaxCharacters = 8 << 20;

    private const int MaxPageChanges = 4096;

    // The limit for the total length of a page's keys. A page can exceed it by one key.
    private const int MaxPageCharacters = 256 * 1024;

    // Changes are numbered from 0 as they are added; this number is not their sequence in the log. Change number n is
    // at _ring[n % MaxChanges].
    private ChangedKey[] _ring = []; // allocated for the first change
    private long _nextNumber; // the number of the next change
    private long _oldestNumber; // the number of the oldest change
    private int _characters; // of all keys in _ring
    private long _completeAfterSequence; // all changes after this sequence are here

    public Guid Timeline { get; private set; }

    /// <summary>The position through which the changes are complete.</summary>
    public LogPosition End { get; private set; }

    /// <summary>Removes all changes and continues from a position.</summary>
    public void Reset(Guid timeline, LogPosition position)
    {
        while (_oldestNumber < _nextNumber)
        {
            RemoveOldest();
        }

        Timeline = timeline;
        End = position;
        _completeAfterSequence = position.Sequence;
    }

    /// <summary>
    /// Adds a batch of the log. A batch that is already included is ignored. If earlier batches are missing, or if
    /// this one deletes keys without naming them, removes all changes and continues after this batch. So each process
    /// that polls clears its cache.
    /// </summary>
    public void Add(Batch batch)
    {
        if (batch.Last.Sequence <= End.Sequence)
        {
            return;
        }

        if (batch.Before.Sequence != End.Sequence || PendingFlushes.BeginsIn(batch))
        {
            Reset(Timeline, batch.Last);
            return;
        }

        foreach (ChangedKey change in batch.Changes)
        {
            Add(change);
        }

        End = batch.Last;
    }

    /// <summary>Adds the changes that a poll of the primary has returned, and moves <see cref="End"/>.</summary>
    public void Add(ImmutableArray<ChangedKey> changes, LogPosition through)
    {
        foreach (ChangedKey change in changes)
        {
            Add(change);
        }

        End = through;
    }

    /// <summary>
    /// Returns the changes after a position of <see cref="Timeline"/>. If the position is <see langword="null"/>, or if
    /// some changes after the position are no longer in memory, the page tells the caller to clear its cache.
    /// <paramref name="age"/> is the age of this node's data, and becomes <see cref="InvalidationPage.Age"/>.
    /// </summary>
    public InvalidationPage PageAfter(LogPosition? since, TimeSpan age)
    {
        if (since is not { } position || position.Sequence < _completeAfterSequence)
        {
            return new InvalidationPage(Timeline, [], End, IsComplete: true, RequiresReset: true, age);
        }

        long number = FirstNumberAfter(position.Sequence);
        ImmutableArray<ChangedKey>.Builder page = ImmutableArray.CreateBuilder<ChangedKey>();
        int characters = 0;
        while (number < _nextNumber && page.Count < MaxPageChanges && characters < MaxPageCharacters)
        {
            ChangedKey change = ChangeWithNumber(number);
            page.Add(change);
            characters += change.Key.Length;
            number++;
        }

        ImmutableArray<ChangedKey> changes = page.DrainToImmutable();
        if (number < _nextNumber)
        {
            return new InvalidationPage(
                Timeline,
                changes,
                Through: changes[^1].Version,
                IsComplete: false,
                RequiresReset: false,
                age
            );
        }

        // The caller may be ahead of this node, and its position must not move back.
        LogPosition through = position.Sequence > End.Sequence ? position : End;
        return new InvalidationPage(Timeline, changes, through, IsComplete: true, RequiresReset: false, age);
    }

    private void Add(ChangedKey change)
    {
        if (_ring.Length == 0)
        {
            _ring = new ChangedKey[MaxChanges];
        }

        while (_nextNumber - _oldestNumber == MaxChanges || _characters + change.Key.Length > MaxCharacters)
        {
            RemoveOldest();
        }

        _ring[_nextNumber % MaxChanges] = change;
        _characters += change.Key.Length;
        _nextNumber++;
    }

    private void RemoveOldest()
    {
        ChangedKey oldest = ChangeWithNumber(_oldestNumber);
        _completeAfterSequence = oldest.Version.Sequence;
        _characters -= oldest.Key.Length;
        _ring[_oldestNumber % MaxChanges] = default; // frees the key
        _oldestNumber++;
    }

    private ChangedKey ChangeWithNumber(long number) => _ring[number % MaxChanges];

    // Returns the number of the first change after a sequence, by binary search.
    private long FirstNumberAfter(long sequence)
    {
        long low = _oldestNumber;
        long high = _nextNumber;
        while (low < high)
        {
            long middle = low + ((high - low) / 2);
            if (ChangeWithNumber(middle).Version.Sequence > sequence)
            {
                high = middle;
            }
            else
            {
                low = middle + 1;
            }
        }

        return low;
    }
}
