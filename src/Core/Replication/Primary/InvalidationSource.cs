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
    // The maximum bytes of older changes that one poll reads from the store. A node that needs more drops all copies.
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
            roleManager.LocalEntries.CreateReport(default).HasAny
        );

    /// <summary>Returns the changes since a node's last poll, and their freshness.</summary>
    public async Task<InvalidationReply> HandleAsync(InvalidationRequest request)
    {
        OnReport(request.LocalEntries);
        InvalidationReply reply = await ReadChangesAsync(request);

        // A new view may have begun meanwhile, with a new directory.
        OnReport(request.LocalEntries);
        return reply with { Timestamp = _localHolders.Now };
    }

    private async Task<InvalidationReply> ReadChangesAsync(InvalidationRequest request)
    {
        if (!IsForThisView())
        {
            return Refused();
        }

        // The view may change during the verification, so it is checked again.
        bool isCurrent = await primary.Verifier.IsCurrentAsync(context.Settings.MaxStaleness / 3);
        if (!isCurrent || !IsForThisView())
        {
            return Refused();
        }

        LogPosition? since = FindStart(request);
        InvalidationPage page = roleManager.Changes.PageAfter(since, roleManager.ReadSource.Age(context.Time));
        if (page.RequiresReset && since is { } old)
        {
            ChangePage stored = await context.Store.ReadChangesAsync(old.Sequence, MaxReadBytes);
            if (stored.IsComplete && old.Sequence >= stored.CompactedThrough)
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

        // A secondary applies its log up to the position in the reply. That position is valid only within one view.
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

    private InvalidationReply Refused() => new(primary.Newest);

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
