using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes.Polling;
using Diststore.Cluster.Replication;
using Diststore.Core.Concurrency;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Writes;

namespace Diststore.Cluster.Nodes.LocalOnly;

/// <summary>Writes the local-only entries of this node, which are never replicated. Node scheduler only.</summary>
internal sealed class LocalOnlyEntries(NodeContext context, RoleManager roleManager, InvalidationPoller poller)
{
    /// <summary>Stores an entry, so that <see cref="LocalOnlySearch"/> finds it from every node.</summary>
    public async Task<WriteResult> PutAsync(Entry entry)
    {
        bool isDiskLow = context.IsDiskLow;
        long maxBytes = isDiskLow ? 0 : context.Settings.LocalMaxBytes;
        WriteOutcome outcome = await context.Store.PutLocalOnlyAsync(entry, maxBytes);
        if (outcome == WriteOutcome.OverQuota)
        {
            const string Full =
                "this node's local-only entries would exceed Data:LocalMaxBytes: delete some, or raise that setting";
            const string DiskLow = "this node's disk is nearly full: free space";
            return new WriteResult(outcome, Version: default, context.Name, isDiskLow ? DiskLow : Full);
        }

        // Searches skip this node until a poll has told the primary that it has entries. If this poll fails, the entry
        // is stored nevertheless, and a later poll reports it.
        if (roleManager.Primary is null && !poller.HasReportedLocalOnly)
        {
            Task poll = poller.RefreshAsync();
            context.Supervise(poll);
            await poll.IgnoreFailure();
        }

        return new WriteResult(outcome, Version: default, context.Name);
    }

    /// <summary>Deletes an entry.</summary>
    public async Task<WriteResult> DeleteAsync(string key)
    {
        if (await context.Store.DeleteLocalOnlyAsync(key))
        {
            return new WriteResult(WriteOutcome.Deleted, Version: default, context.Name);
        }

        const string Missing = "this node does not have this key local-only";
        return new WriteResult(WriteOutcome.NotFound, Version: default, context.Name, Missing);
    }
}
