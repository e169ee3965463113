using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;

namespace Diststore.Core.Replication;

/// <summary>
/// The local-only entries of this node. Each poll reports to the primary whether there are any. If the masters do not
/// have a key, a read then asks only the nodes that may have it. After a report of "none", the next entry is
/// acknowledged only when no primary relies on that report. Otherwise a read could miss the entry. Node scheduler only.
/// </summary>
internal sealed class LocalOnlyEntries(NodeContext context)
{
    /// <summary>The maximum number of entries that wait to be acknowledged. Further ones are rejected.</summary>
    public const int MaxWaiting = 1024;

    // The rates of this node's clock and the primary's differ by less than this fraction.
    private const double ClockMargin = 1.0 / 16;
    private static readonly TimeSpan MaxPause = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan TimerResolution = TimeSpan.FromMilliseconds(1);

    private long _lastNumber; // of the last report
    private long _lastNone; // the number of the last report of "none"
    private int _changing; // puts and deletes in progress

    // When "none" was last reported. An earlier incarnation may have reported it until this one started.
    private long _lastNoneAt = context.Time.GetTimestamp();

    // When a later report of entries was first acknowledged by a primary.
    private long? _acknowledgedAt;

    /// <summary>Requests a poll of the primary, which also sends a report.</summary>
    public Action? OnReportNeeded { get; set; }

    // An entry that is being deleted still counts.
    private bool HasAny => _changing > 0 || context.Store.State.LocalEntries > 0;

    /// <summary>How long a primary relies on a report, with a margin for the difference of the clocks.</summary>
    private TimeSpan Bound => context.Settings.LocalOnlyBound * (1 + ClockMargin);

    /// <summary>Stores an entry. When it completes, reads on all nodes find the entry.</summary>
    public async Task<WriteResult> PutAsync(Entry entry)
    {
        string name = context.Settings.Name;
        if (_changing >= MaxWaiting && !IsKnown)
        {
            return new WriteResult(
                WriteOutcome.Unavailable,
                default,
                name,
                "too many local-only entries are waiting to be acknowledged"
            );
        }

        _changing++;
        try
        {
            WriteOutcome outcome = await context.Store.PutLocalOnlyAsync(entry, context.Settings.LocalMaxBytes);
            if (outcome == WriteOutcome.OverQuota)
            {
                const string Full =
                    "this node's local-only entries would exceed Data:LocalMaxBytes: delete some, or raise that setting";
                return new WriteResult(outcome, default, name, Full);
            }

            await WaitUntilReportedAsync();
            return new WriteResult(outcome, default, name);
        }
        catch (OperationCanceledException) when (context.Stopping.IsCancellationRequested)
        {
            return new WriteResult(
                WriteOutcome.Unknown,
                default,
                name,
                "the node is stopping; the entry is stored, but other nodes may not see it yet"
            );
        }
        finally
        {
            _changing--;
        }
    }

    /// <summary>Deletes an entry. Returns false if there is none.</summary>
    public async Task<bool> DeleteAsync(string key)
    {
        _changing++;
        try
        {
            return await context.Store.DeleteLocalOnlyAsync(key);
        }
        finally
        {
            _changing--;
        }
    }

    /// <summary>Creates the next report, which repeats the timestamp of the primary's last response.</summary>
    public LocalEntriesReport CreateReport(PrimaryTimestamp timestamp)
    {
        bool hasAny = HasAny;
        _lastNumber++;
        if (!hasAny)
        {
            (_lastNone, _lastNoneAt, _acknowledgedAt) = (_lastNumber, context.Time.GetTimestamp(), null);
        }

        return new LocalEntriesReport(
            context.Settings.Name,
            context.Self.IncarnationId,
            _lastNumber,
            hasAny,
            timestamp
        );
    }

    /// <summary>Records that a current primary has received a report.</summary>
    public void OnAcknowledged(LocalEntriesReport report)
    {
        if (report.HasAny && report.Number > _lastNone)
        {
            _acknowledgedAt ??= context.Time.GetTimestamp();
        }
    }

    private bool IsKnown => RemainingWait() <= TimeSpan.Zero;

    // An earlier primary's responses expire one bound after the current primary has received the report. Without it,
    // all responses that rely on "none" expire two bounds after that was last reported.
    private TimeSpan RemainingWait()
    {
        TimeSpan sinceNone = (2 * Bound) - context.Time.GetElapsedTime(_lastNoneAt);
        TimeSpan sinceAcknowledged = _acknowledgedAt is { } at
            ? Bound - context.Time.GetElapsedTime(at)
            : TimeSpan.MaxValue;
        return sinceAcknowledged < sinceNone ? sinceAcknowledged : sinceNone;
    }

    private async Task WaitUntilReportedAsync()
    {
        if (_acknowledgedAt is null && !IsKnown)
        {
            OnReportNeeded?.Invoke();
        }

        // An acknowledgement shortens the wait. Nothing extends it: "none" is not reported while an entry is waiting.
        while (RemainingWait() is var remaining && remaining > TimeSpan.Zero)
        {
            TimeSpan pause = Bound / 8 < MaxPause ? Bound / 8 : MaxPause;

            // Timers round down to whole milliseconds, so a shorter delay would not wait at all.
            await context.Delay((remaining < pause ? remaining : pause) + TimerResolution);
        }
    }
}
