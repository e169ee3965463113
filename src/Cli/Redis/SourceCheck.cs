using Diststore.Core.Concurrency;

namespace Diststore.Cli.Redis;

/// <summary>
/// Checks that the source has not lost its data since the import began. A source that has lost it answers like one
/// whose keys were deleted, and the target may then have the only copy. Thread-safe.
/// </summary>
internal sealed class SourceCheck
{
    private readonly RedisClient _source;
    private readonly RedisClient _target;
    private readonly ChangedNames? _changes;
    private readonly SingleFlight<string?> _checks;

    // The results of the last check. Only one runs at a time.
    private SourceHistory _history;
    private long _gaps;
    private string? _loss; // once it is set, it stays

    /// <summary>Creates a check. <paramref name="changes"/> is null unless the import follows the source.</summary>
    public SourceCheck(RedisClient source, RedisClient target, ChangedNames? changes)
    {
        _source = source;
        _target = target;
        _changes = changes;
        _history = source.History;
        _checks = new SingleFlight<string?>(CheckOnceAsync);
    }

    /// <summary>Confirms the reads of the source that have ended. Concurrent callers share one check.</summary>
    /// <exception cref="SourceLostException">The source may have lost data.</exception>
    public async Task ConfirmAsync()
    {
        if (await _checks.NextAsync() is { } loss)
        {
            throw new SourceLostException($"{_source.Name} {loss}");
        }
    }

    private async Task<string?> CheckOnceAsync()
    {
        _loss ??= await FindLossAsync();
        return _loss;
    }

    private async Task<string?> FindLossAsync()
    {
        long? gaps = await CountGapsAsync();
        SourceHistory now = await _source.ReadHistoryAsync();
        if (now.FindBreakSince(_history) is { } reason)
        {
            return reason;
        }

        // A source that has reported the delete of each key may be empty.
        bool hasReportedAll = gaps == _gaps;
        bool isSuddenlyEmpty = now.UsedDatabases.Length == 0 && !hasReportedAll;
        bool mayBeFlushed = now.MayBeFlushedSince(_history);

        // The flush may have come after the first count.
        bool mayHideFlush = now.HasResetCountsSince(_history) && await CountGapsAsync() != _gaps;
        if ((isSuddenlyEmpty || mayBeFlushed || mayHideFlush) && await _target.HasKeysAsync())
        {
            return (mayBeFlushed, isSuddenlyEmpty) switch
            {
                (true, _) => "was flushed, and may have lost all its keys",
                (_, true) => "has lost all its keys",
                _ => "has reset its statistics, and may have lost all its keys",
            };
        }

        // Redis reports no key of a SWAPDB.
        if (now.MayBeSwappedSince(_history))
        {
            _changes?.AddGap();
        }

        _history = now;
        _gaps = gaps ?? 0;
        return null;
    }

    // Returns null unless the import follows the source.
    private async Task<long?> CountGapsAsync()
    {
        if (_changes is null)
        {
            return null;
        }

        await _changes.CatchUpAsync();
        return _changes.Gaps;
    }
}
