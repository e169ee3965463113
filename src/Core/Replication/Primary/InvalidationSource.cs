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
    // Bytes of older changes that are read from the store. A node that needs more must drop all copies.
    private const int MaxReadBytes = 64 << 10;

    // Of this view; another primary may have received newer reports since.
    private LocalEntriesDirectory _localHolders = CreateDirectory(context);

    /// <summary>Enters a new view of this primary.</summary>
    public void Enter() => _localHolders = CreateDirectory(context);

    /// <summary>Returns the nodes that may hold local-only entries; <see langword="null"/> if too many.</summary>
    public string[]? NameLocalHolders() =>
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
        if (
            !IsAddressed()
            || !await primary.Verifier.IsCurrentAsync(context.Settings.MaxStaleness / 3)
            || !IsAddressed()
        )
        {
            return Refused();
        }

        // The secondary needs only the committed position.
        LogPosition end = roleManager.Changes.End;
        LogPosition? since =
            request.IsMaster ? end
            : request.History == primary.View.History
            && request.Since is { } known
            && primary.Log.Epochs.Contains(known, end)
                ? known
            : null;
        InvalidationPage page = roleManager.Changes.PageAfter(since, roleManager.ReadSource.Age(context.Time));
        if (page.RequiresReset && since is { } old)
        {
            ChangePage stored = await context.Store.ReadChangesAsync(old.Sequence, MaxReadBytes);
            if (stored.IsComplete && old.Sequence >= stored.CompactedThrough)
            {
                IEnumerable<Entry> entries = stored.Entries.Where(static entry => !InternalKeys.Is(entry.Key));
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

        // The committed position is valid only within one view.
        bool IsAddressed() => !request.IsMaster || request.Epoch == primary.View.Epoch;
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
