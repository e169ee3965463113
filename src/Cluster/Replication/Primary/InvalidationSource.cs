using Diststore.Cluster.Caching;
using Diststore.Cluster.Context;
using Diststore.Cluster.Replication.Primary.Reads;
using Diststore.Cluster.Replication.Primary.Replica;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;

namespace Diststore.Cluster.Replication.Primary;

/// <summary>
/// Serves invalidations to the nodes that poll this primary. With each poll, a node also reports whether it holds
/// local-only entries. Node scheduler only.
/// </summary>
internal sealed class InvalidationSource(
    NodeContext context,
    PrimaryState primary,
    LogTail log,
    PrimaryVerifier verifier,
    RecentChanges changes,
    ReadSourceTracker readSource
)
{
    // Recent changes are in memory (RecentChanges). For a node that needs older changes, a poll reads at most
    // this many bytes from the store. If that is not enough, the node is told to clear its local cache.
    private const int MaxReadBytes = 64 << 10;

    // The nodes whose last poll said that they have no local-only entries. Searches need not wait for such a node, even
    // if it has died since.
    private readonly HashSet<string> _withoutLocalOnly = [];

    /// <summary>Returns the nodes that may hold local-only entries.</summary>
    public string[] GetLocalOnlyHolders()
    {
        OnReport(context.Name, hasLocalOnly: context.State.LocalOnlyEntries > 0);
        return [.. context.Transport.Members.Where(node => !_withoutLocalOnly.Contains(node))];
    }

    /// <summary>
    /// Answers a poll: records the node's report, and returns the changes since the node's last poll.
    /// </summary>
    public async Task<Reply<InvalidationReply>> HandleAsync(InvalidationRequest request)
    {
        OnReport(request.Node, request.HasLocalOnly);
        if (!IsForThisView())
        {
            return primary.NotPrimary;
        }

        // The node adds the age in the reply to the age of its local cache. So the reply may be at most a third of the
        // staleness bound old. IsForThisView is checked again, because the view may change during the await.
        bool isCurrent = await verifier.IsCurrentAsync(context.Settings.MaxStaleness / 3);
        if (!isCurrent || !IsForThisView())
        {
            return primary.NotPrimary;
        }

        LogPosition? since = FindStart(request);
        InvalidationPage page = changes.PageAfter(since, readSource.Current.Age(context.Time));

        // The changes in memory do not reach back far enough. Read the older changes from the store, so that the node
        // need not clear its local cache. A node that a flood of writes has left behind would get no complete page.
        if (
            page.RequiresReset
            && since is { } start
            && changes.End.Sequence - start.Sequence < RecentChanges.MaxChanges
        )
        {
            ChangePage stored = await context.Store.ReadChangesAsync(start.Sequence, MaxReadBytes);

            // The stored changes lack the keys that a pending flush has not reached.
            bool hasFlush = stored.Entries.Any(static entry => entry.Key == PendingFlushes.Key && !entry.IsTombstone);
            if (stored.IsComplete && start.Sequence >= stored.CompactedThrough && !hasFlush)
            {
                IEnumerable<Entry> entries = stored.Entries.Where(static entry => !SystemKeys.IsSystem(entry.Key));
                page = page with
                {
                    Changes = [.. entries.Select(static entry => new ChangedKey(entry.Key, entry.Version))],
                    Through = stored.Applied,
                    RequiresReset = false,
                };
            }
        }

        return primary.HasEnded
            ? primary.NotPrimary
            : new InvalidationReply(primary.View, page, context.UtcNow, context.Clock.Doubt);

        // IsMaster marks a poll of the secondary, which applies its log up to the position in the reply. That is safe
        // only if both masters are in the same view. Other nodes may poll from any view.
        bool IsForThisView() => !request.IsMaster || request.Epoch == primary.View.Epoch;
    }

    // Returns the position after which the node needs changes, or null if request.Since is not in this primary's log.
    private LogPosition? FindStart(InvalidationRequest request)
    {
        LogPosition end = changes.End;
        if (request.IsMaster)
        {
            return end; // the secondary needs only the committed position
        }

        if (request.Timeline != primary.View.Timeline || request.Since is not { } since)
        {
            return null;
        }

        return log.Epochs.Contains(since, end) ? since : null;
    }

    private void OnReport(string node, bool hasLocalOnly)
    {
        if (hasLocalOnly)
        {
            _withoutLocalOnly.Remove(node);
        }
        else if (_withoutLocalOnly.Add(node))
        {
            _withoutLocalOnly.IntersectWith(context.Transport.Members); // forgets the nodes that have left
        }
    }
}
