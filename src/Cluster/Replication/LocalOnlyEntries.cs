using Diststore.Core.Concurrency;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Writes;

namespace Diststore.Cluster.Replication;

/// <summary>
/// The local-only entries of this node, which are never replicated. With each poll, this node reports to the primary
/// whether it has any. A read of a key that the masters do not have asks only the nodes that may have local-only
/// entries. So after this node has reported "none", reads skip it for a while. A put therefore waits until no primary
/// relies on that report any more. Otherwise a read could miss an entry whose put has completed. Node scheduler only.
/// </summary>
internal sealed class LocalOnlyEntries(NodeContext context)
{
    /// <summary>
    /// The maximum number of puts that wait until no reader relies on a report of "none". Further puts are rejected.
    /// </summary>
    public const int MaxWaiting = 1024;

    // The rates of this node's clock and the primary's differ by less than this fraction.
    private const double ClockMargin = 1.0 / 16;
    private static readonly TimeSpan MaxCheckPause = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan TimerResolution = TimeSpan.FromMilliseconds(1);

    private long _lastReportNumber;
    private long _lastNoneNumber; // the number of the last report of "none"
    private int _changesInProgress; // puts and deletes that have not completed

    // When this node last reported "none". The initial value is the start time of the node, because an earlier
    // incarnation may have reported "none" just before.
    private long _lastNoneAt = context.Timestamp;

    // When a primary first confirmed a report that this node has entries; null if that has not happened since the last
    // report of "none".
    private long? _primaryInformedAt;

    /// <summary>Raised to request a poll of the primary, which also sends a report.</summary>
    public event Action? PollRequested;

    // A put or delete in progress counts as an entry, so that "none" is not reported during the change.
    private bool HasAny => _changesInProgress > 0 || context.State.LocalEntries > 0;

    // The time for which a primary relies on a report, with a margin for the difference of the clocks.
    private TimeSpan ReportLifetime => context.Settings.MaxLocalOnlyStaleness * (1 + ClockMargin);

    /// <summary>Stores an entry. When the task completes, reads on all nodes find the entry.</summary>
    public async Task<WriteResult> PutAsync(Entry entry)
    {
        string name = context.Name;
        if (_changesInProgress >= MaxWaiting && MustWait)
        {
            const string TooMany = "too many local-only entries are waiting to be acknowledged";
            return new WriteResult(WriteOutcome.Unavailable, Version: default, name, TooMany);
        }

        _changesInProgress++;
        try
        {
            bool isDiskLow = context.IsDiskLow;
            long maxBytes = isDiskLow ? 0 : context.Settings.LocalMaxBytes;
            WriteOutcome outcome = await context.Store.PutLocalOnlyAsync(entry, maxBytes);
            if (outcome == WriteOutcome.OverQuota)
            {
                const string Full =
                    "this node's local-only entries would exceed Data:LocalMaxBytes: "
                    + "delete some, or raise that setting";
                const string DiskLow = "this node's disk is nearly full: free space";
                return new WriteResult(outcome, Version: default, name, isDiskLow ? DiskLow : Full);
            }

            await WaitUntilVisibleToReadsAsync();
            return new WriteResult(outcome, Version: default, name);
        }
        catch (OperationCanceledException) when (context.Stopping.IsCancellationRequested)
        {
            return new WriteResult(
                WriteOutcome.Unknown,
                Version: default,
                name,
                "the node is stopping; the entry is stored, but other nodes may not see it yet"
            );
        }
        finally
        {
            _changesInProgress--;
        }
    }

    /// <summary>Deletes an entry. Returns false if there is none.</summary>
    public async Task<bool> DeleteAsync(string key)
    {
        _changesInProgress++;
        try
        {
            return await context.Store.DeleteLocalOnlyAsync(key);
        }
        finally
        {
            _changesInProgress--;
        }
    }

    /// <summary>Creates the next report, with the timestamp from the primary's last reply to a poll.</summary>
    public LocalEntriesReport CreateReport(PrimaryTimestamp timestamp)
    {
        bool hasAny = HasAny;
        _lastReportNumber++;
        if (!hasAny)
        {
            _lastNoneNumber = _lastReportNumber;
            _lastNoneAt = context.Timestamp;
            _primaryInformedAt = null;
        }

        return new LocalEntriesReport(context.Name, context.Self.IncarnationId, _lastReportNumber, hasAny, timestamp);
    }

    /// <summary>Records that a current primary has received a report.</summary>
    public void OnAcknowledged(LocalEntriesReport report)
    {
        if (report.HasAny && report.Number > _lastNoneNumber)
        {
            _primaryInformedAt ??= context.Timestamp;
        }
    }

    private bool MustWait => RemainingWait() > TimeSpan.Zero;

    // Returns the time until no reader relies on this node's last "none". A primary uses that report for at most one
    // ReportLifetime, or until it learns that this node has entries. A reader may use the primary's list of possible
    // holders for one more ReportLifetime. So the wait ends one lifetime after the primary was informed, and at the
    // latest two lifetimes after the last "none".
    private TimeSpan RemainingWait()
    {
        TimeSpan longestWait = (2 * ReportLifetime) - context.TimeSince(_lastNoneAt);
        if (_primaryInformedAt is not { } informedAt)
        {
            return longestWait;
        }

        return longestWait.AtMost(ReportLifetime - context.TimeSince(informedAt));
    }

    private async Task WaitUntilVisibleToReadsAsync()
    {
        if (_primaryInformedAt is null && MustWait)
        {
            PollRequested?.Invoke();
        }

        // The wait gets shorter once the primary is informed, so the loop checks often. Nothing extends the wait,
        // because "none" is not reported while a put is waiting.
        TimeSpan checkPause = (ReportLifetime / 8).AtMost(MaxCheckPause);
        TimeSpan remaining = RemainingWait();
        while (remaining > TimeSpan.Zero)
        {
            // Timers round down to whole milliseconds, so a shorter delay would not wait at all.
            await context.Delay(remaining.AtMost(checkPause) + TimerResolution);
            remaining = RemainingWait();
        }
    }
}
