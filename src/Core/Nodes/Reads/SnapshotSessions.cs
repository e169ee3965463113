using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Replication;

namespace Diststore.Core.Nodes.Reads;

/// <summary>
/// Reads <em>snapshots</em>: the entries of many keys from one state of this primary. A snapshot is sent in
/// <em>parts</em> of one message each. The parts after the first stay in memory until the caller has fetched them, or
/// until <see cref="IdleLimit"/> has passed. Node scheduler only.
/// </summary>
internal sealed class SnapshotSessions(NodeContext context, RoleManager roleManager)
{
    /// <summary>
    /// Limits the snapshots that are being read from the store at the same time. Each needs memory for the answer to
    /// one multi-get.
    /// </summary>
    public const int MaxReading = 16;

    /// <summary>
    /// Limits the reads that wait because of <see cref="MaxReading"/>, each for at most one reply timeout.
    /// </summary>
    public const int MaxWaiting = 1024;

    /// <summary>
    /// Limits the snapshots whose remaining parts stay in memory. Further reads that need more than one part are
    /// refused.
    /// </summary>
    public const int MaxHeld = 16;

    private readonly Dictionary<Guid, HeldSnapshot> _held = [];
    private readonly ConcurrencyLimiter _limiter = new(
        MaxReading,
        MaxWaiting,
        context.Settings.ReplyTimeout,
        context.Time
    );

    // The remaining parts are dropped if the caller has not asked for a part for this long.
    private TimeSpan IdleLimit => 4 * context.Settings.ReplyTimeout;

    /// <summary>Reads a complete snapshot, for a read on this node.</summary>
    public Task<SnapshotReply> ReadAsync(MultiGetRequest query) =>
        _limiter.RunAsync(
            () => ReadAsPrimaryAsync(query),
            () => SnapshotReply.WithoutEntries(SnapshotStatus.Busy, context.Settings.Name)
        );

    /// <summary>Reads a snapshot, returns its first part and holds the rest.</summary>
    public async Task<SnapshotReply> ReadFirstPartAsync(MultiGetRequest query)
    {
        SnapshotReply snapshot = await ReadAsync(query);
        Entry?[] first = TakePart(snapshot.Entries, from: 0);
        if (first.Length == snapshot.Entries.Length)
        {
            return snapshot;
        }

        if (_held.Count >= MaxHeld)
        {
            return SnapshotReply.WithoutEntries(SnapshotStatus.Busy, context.Settings.Name);
        }

        var held = new HeldSnapshot(RandomIds.Create(context.Random), snapshot.Entries)
        {
            LastReadAt = context.Time.GetTimestamp(),
        };
        _held.Add(held.Id, held);
        context.RunInBackground(RemoveWhenIdleAsync(held.Id));
        return snapshot with { Entries = first, ContinuationId = held.Id };
    }

    /// <summary>
    /// Returns the part that begins with the entry at index <paramref name="from"/>. The part is empty if the snapshot
    /// is no longer held.
    /// </summary>
    public SnapshotPart ReadRest(Guid id, int from)
    {
        if (!_held.TryGetValue(id, out HeldSnapshot? held) || from < 0 || from >= held.Entries.Length)
        {
            return new SnapshotPart([]);
        }

        Entry?[] part = TakePart(held.Entries, from);
        held.LastReadAt = context.Time.GetTimestamp();
        if (from + part.Length == held.Entries.Length)
        {
            _held.Remove(id);
        }

        return new SnapshotPart(part);
    }

    // Returns as many entries as fit into one message, but at least one.
    private static Entry?[] TakePart(Entry?[] entries, int from)
    {
        long bytes = 0;
        int end = from;
        while (end < entries.Length)
        {
            bytes += entries[end]?.SizeBytes ?? 0;
            if (bytes > BatchLimits.MaxResponseBytes && end > from)
            {
                break;
            }

            end++;
        }

        return entries[from..end];
    }

    private async Task<SnapshotReply> ReadAsPrimaryAsync(MultiGetRequest query)
    {
        if (roleManager.Primary is { } primary)
        {
            return await primary.Reads.ReadSnapshotAsync(query);
        }

        return SnapshotReply.WithoutEntries(SnapshotStatus.Unknown, context.Settings.Name, roleManager.Views.Newest);
    }

    // The parameter is an id, because a reference to the HeldSnapshot would keep its entries in memory during the
    // delay, even after the last part was fetched.
    private async Task RemoveWhenIdleAsync(Guid id)
    {
        while (_held.ContainsKey(id))
        {
            await context.Delay(IdleLimit);
            RemoveIfIdle(id);
        }
    }

    private void RemoveIfIdle(Guid id)
    {
        if (_held.TryGetValue(id, out HeldSnapshot? held) && context.Time.GetElapsedTime(held.LastReadAt) >= IdleLimit)
        {
            _held.Remove(id);
        }
    }

    private sealed record HeldSnapshot(Guid Id, Entry?[] Entries)
    {
        public long LastReadAt { get; set; }
    }
}
