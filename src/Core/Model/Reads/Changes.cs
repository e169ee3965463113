using Diststore.Core.Model.Entries;

namespace Diststore.Core.Model.Reads;

/// <summary>
/// The position from which a watcher continues.
/// <para>
/// A new watcher first reads all existing entries, from the beginning of the feed. This is its first pass. If a key
/// that the watcher has received is deleted during that pass, the watcher must also receive the tombstone. The watcher
/// does not need tombstones from before the pass. So the resume token carries <paramref name="SnapshotThrough"/>, the
/// applied position when the pass began, until the watcher has reached that position. The pass can continue as long as
/// no tombstone after that position was purged.
/// </para>
/// <para>
/// The feed has only each key's latest change. So if a key has changed twice before a page is read, the page skips the
/// earlier change. A forced election or a restored backup can lose the later change, and so make the earlier change the
/// latest again. A watcher that continues from a position after the earlier change would never receive that change. The
/// token therefore carries <paramref name="ReadAt"/>, and is valid only while the primary's log still contains that
/// position.
/// </para>
/// </summary>
/// <param name="Position">
/// The version of the last received change, or a later position through which the feed had no further change for this
/// watcher.
/// </param>
/// <param name="SnapshotThrough">The applied position when the first pass began; zero after that pass.</param>
/// <param name="ReadAt">
/// The applied position when the page was read; zero unless that position is later than both
/// <paramref name="Position"/> and <paramref name="SnapshotThrough"/>.
/// </param>
[GenerateSerializer, Immutable, Alias("diststore.resumetoken")]
public readonly record struct ResumeToken(
    [property: Id(0)] LogPosition Position,
    [property: Id(1)] LogPosition SnapshotThrough = default,
    [property: Id(2)] LogPosition ReadAt = default
)
{
    /// <summary>The resume token of a new watcher.</summary>
    public static ResumeToken Start => default;

    /// <summary>True for the resume token of a new watcher.</summary>
    public bool IsStart => this == Start;

    /// <summary>
    /// The position after which the watcher needs every tombstone. If a tombstone after this position was purged, the
    /// token is invalid.
    /// </summary>
    public LogPosition CompactionBound => SnapshotThrough == LogPosition.Zero ? Position : SnapshotThrough;

    /// <summary>
    /// The latest position that the watcher has seen. If the primary's log lacks this position, the token is invalid.
    /// </summary>
    public LogPosition TimelineBound => ReadAt == LogPosition.Zero ? CompactionBound : ReadAt;

    /// <summary>
    /// Creates the resume token for a position in a page. The token includes <paramref name="snapshotThrough"/> only if
    /// that is later than <paramref name="position"/>, and <paramref name="readAt"/> only if that is later than both.
    /// </summary>
    public static ResumeToken At(LogPosition position, LogPosition snapshotThrough, LogPosition readAt)
    {
        var token = new ResumeToken(position);
        if (position.Sequence < snapshotThrough.Sequence)
        {
            token = token with { SnapshotThrough = snapshotThrough };
        }

        if (token.CompactionBound.Sequence < readAt.Sequence)
        {
            token = token with { ReadAt = readAt };
        }

        return token;
    }

    /// <summary>Creates the resume token of a watcher that has seen everything through a position.</summary>
    public static implicit operator ResumeToken(LogPosition position) => new(position);

    /// <summary>Parses the exact format of <see cref="ToString"/>.</summary>
    public static bool TryParse(string text, out ResumeToken token)
    {
        ReadOnlySpan<char> rest = text;
        bool isReadAtValid = TryCutSuffix(ref rest, '~', out LogPosition readAt);
        bool isSnapshotValid = TryCutSuffix(ref rest, '.', out LogPosition snapshotThrough);
        bool isPositionValid = LogPosition.TryParse(rest, out LogPosition position);
        token = new ResumeToken(position, snapshotThrough, readAt);
        return isReadAtValid && isSnapshotValid && isPositionValid && token.HasAscendingPositions();
    }

    /// <summary>Returns <c>position[.snapshotThrough][~readAt]</c>, each as <c>epoch-sequence</c>.</summary>
    public override string ToString()
    {
        string snapshotThrough = SnapshotThrough == LogPosition.Zero ? "" : $".{SnapshotThrough}";
        string readAt = ReadAt == LogPosition.Zero ? "" : $"~{ReadAt}";
        return $"{Position}{snapshotThrough}{readAt}";
    }

    private bool HasAscendingPositions()
    {
        if (SnapshotThrough != LogPosition.Zero && !IsBefore(Position, SnapshotThrough))
        {
            return false;
        }

        return ReadAt == LogPosition.Zero || IsBefore(CompactionBound, ReadAt);
    }

    private static bool IsBefore(LogPosition one, LogPosition other) =>
        one.Sequence < other.Sequence && one.Epoch <= other.Epoch;

    // Removes the separator and the position after it from the text. The position is zero if there is no separator.
    private static bool TryCutSuffix(ref ReadOnlySpan<char> text, char separator, out LogPosition position)
    {
        position = default;
        int index = text.IndexOf(separator);
        if (index < 0)
        {
            return true;
        }

        ReadOnlySpan<char> suffix = text[(index + 1)..];
        text = text[..index];
        return LogPosition.TryParse(suffix, out position) && position != LogPosition.Zero;
    }
}

/// <summary>A read of the change feed.</summary>
/// <param name="Since">The resume token after which to read; <see cref="ResumeToken.Start"/> for all entries.</param>
/// <param name="Wait">How long to wait for the first change, at most <see cref="MaxWait"/>.</param>
/// <param name="Filter">Selects the keys, and decides whether the values are included.</param>
[GenerateSerializer, Immutable, Alias("diststore.changesquery")]
public sealed record ChangesQuery(
    [property: Id(0)] ResumeToken Since,
    [property: Id(1)] TimeSpan Wait,
    [property: Id(2)] ChangeFilter Filter = default
)
{
    /// <summary>The maximum wait of a read.</summary>
    public static TimeSpan MaxWait { get; } = TimeSpan.FromSeconds(2);

    /// <summary>The approximate maximum size of a page, in bytes of entries.</summary>
    public const int MaxBytes = 1 << 20;
}

/// <summary>A page of changes in ascending order. It is empty if no change matched during the wait.</summary>
/// <param name="Entries">The changed entries, including tombstones; empty if the filter omits values.</param>
/// <param name="Through">
/// The position through which the feed was scanned; zero if nothing was scanned. The position can be later than the
/// last change, because system keys and user keys that do not match the filter are skipped.
/// </param>
/// <param name="SnapshotThrough">
/// See <see cref="ResumeToken.SnapshotThrough"/>; zero after the watcher's first pass.
/// </param>
/// <param name="ReadAt">The applied position when the page was read.</param>
/// <param name="Headers">The changed entries without their values, if the filter omits values.</param>
/// <param name="EndsBatch">
/// True if a watcher with all changes through this page has the state at the end of a batch, and so no part of a
/// transaction. Other pages can lack a change whose key has changed again.
/// </param>
[GenerateSerializer, Immutable, Alias("diststore.changesresult")]
public sealed record ChangesResult(
    [property: Id(1)] Entry[] Entries,
    [property: Id(4)] LogPosition Through = default,
    [property: Id(5)] LogPosition SnapshotThrough = default,
    [property: Id(6)] LogPosition ReadAt = default,
    [property: Id(7)] EntryHeader[]? Headers = null,
    [property: Id(8)] bool EndsBatch = false
)
{
    /// <summary>The number of changes.</summary>
    public int Count => Headers?.Length ?? Entries.Length;

    /// <summary>The version of the last change; zero if there is none.</summary>
    public LogPosition Last
    {
        get
        {
            if (Count == 0)
            {
                return LogPosition.Zero;
            }

            return Headers is null ? Entries[^1].Version : Headers[^1].Version;
        }
    }

    /// <summary>
    /// Returns the resume token for a position: the version of a change in this page, or <see cref="Through"/>.
    /// </summary>
    public ResumeToken TokenAt(LogPosition change) => ResumeToken.At(change, SnapshotThrough, ReadAt);
}
