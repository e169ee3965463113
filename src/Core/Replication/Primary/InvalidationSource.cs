using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;

namespace Diststore.Core.Replication.Primary;

/// <summary>
/// Serves invalidations to the nodes that poll this primary. Their requests also report whether they hold
/// local-only entries. Node scheduler only.
/// </summary>
internal sealed class InvalidationSource(NodeContext context, RoleManager roleManager, PrimaryRole primary)
{
    // Recent changes are kept in memory. If a node needs older ones, its poll reads at most this many bytes of them
    // from the store. A node that needs more is told to drop all its copies.
    private const int MaxReadBytes = 64 << 10;

    // Each view has a new directory, because another primary may have received newer reports in between.
    private LocalEntriesDirectory _localHolders = CreateDirectory(context);

    /// <summary>Enters a new view of this primary.</summary>
    public void Enter() => _localHolders = CreateDirectory(context);

    /// <summary>Returns the nodes that may hold local-only entries; <see langword="null"/> if too many.</summary>
    public string[]? GetLocalHolders() =>
        _localHolders.GetPossibleHolders(
            context.Transport.Members,
            context.Settings.Name,
            roleManager.LocalEntries.CreateReport(timestamp: default).HasAny
        );

    /// <summary>
    /// Answers a poll: records the node's report, and returns the changes since its last poll with their age.
    /// </summary>
    public async Task<InvalidationReply> HandleAsync(InvalidationRequest request)
    {
        OnReport(request.LocalEntries);
        InvalidationReply reply = await ReadChangesAsync(request);

        // The report is recorded again, because a new view with a new, empty directory may have begun during the read.
        // The same directory ignores the repetition.
        OnReport(request.LocalEntries);
        return reply with { Timestamp = _localHolders.Now };
    }

    private async Task<InvalidationReply> ReadChangesAsync(InvalidationRequest request)
    {
        if (!IsForThisView())
        {
            return Refused();
        }

        // The age of the reply counts towards the age of the node's copies, so it may use only a third of the staleness
        // bound. The view may change during the verification, so it is checked again.
        bool isCurrent = await primary.Verifier.IsCurrentAsync(context.Settings.MaxStaleness / 3);
        if (!isCurrent || !IsForThisView())
        {
            return Refused();
        }

        LogPosition? since = FindStart(request);
        InvalidationPage page = roleManager.Changes.PageAfter(since, roleManager.ReadSource.Age(context.Time));

        // The changes in memory do not reach back far enough. Try the store before the node has to drop all its copies.
        if (page.RequiresReset && since is { } start)
        {
            ChangePage stored = await context.Store.ReadChangesAsync(start.Sequence, MaxReadBytes);
            if (stored.IsComplete && start.Sequence >= stored.CompactedThrough)
            {
                IEnumerable<Entry> entries = stored.Entries.Where(static entry => !InternalKeys.IsInternal(entry.Key));
                page = page with
                {
                    Changes = [.. entries.Select(static entry => new ChangedKey(entry.Key, entry.Version))],
                    Through = stored.Applied,
                    RequiresReset = false,
                };
            }
        }

        return primary.HasEnded
            ? Refused()
            : new InvalidationReply(primary.View, page, PrimaryClock: context.Time.GetUtcNow());

        // IsMaster marks a poll of the secondary, which applies its log up to the position in the reply. That is safe
        // only if both masters are in the same view. Other nodes may poll from any view.
        bool IsForThisView() => !request.IsMaster || request.Epoch == primary.View.Epoch;
    }

    // Returns the position after which the node needs changes, or null if its position is not in this log.
    private LogPosition? FindStart(InvalidationRequest request)
    {
        LogPosition end = roleManager.Changes.End;
        if (request.IsMaster)
        {
            return end; // the secondary needs only the committed position
        }

        if (request.History != primary.View.History || request.Since is not { } since)
        {
            return null;
        }

        return primary.Log.Epochs.Contains(since, end) ? since : null;
    }

    private InvalidationReply Refused() => new(primary.NewestView);

    private void OnReport(LocalEntriesReport? report)
    {
        if (report is not null)
        {
            _localHolders.OnReport(report);
        }
    }

    private static LocalEntriesDirectory CreateDirectory(NodeContext context) =>
        new(context.Random.NextInt64(1, long.MaxValue), context.Time, context.Settings.LocalOnlyBound);
}
