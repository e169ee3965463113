using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;
using Diststore.Simulation.Harness;

namespace Diststore.Simulation.Workloads;

/// <summary>
/// Clients that put local-only entries on one node, read them from any node and delete them again. A read may find only
/// the right value, and none after the delete. Faults can hide an entry. Once they have ended, no read may return "not
/// found" from the acknowledgement until the delete begins.
/// </summary>
internal sealed class SimLocalClients(Pump pump, IReadOnlyList<SimNode> nodes)
{
    private const int ReadsAtOnce = 3;
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(6);

    private int _keys;

    public bool IsStopped { get; set; }

    /// <summary>The time from which no fault has an effect any more.</summary>
    public TimeSpan CalmFrom { get; set; }

    public int Found { get; private set; }

    public void Start(int number)
    {
        var scheduler = new SimScheduler(pump, $"client-local-{number}", 180 + number);
        var clock = new SimClock(pump, scheduler, 1, TimeSpan.Zero);
        scheduler.Post(async () =>
        {
            while (!IsStopped)
            {
                await Task.Delay(TimeSpan.FromMilliseconds(pump.Random.Next(1, 1500)), clock);
                if (PickNode() is { } node)
                {
                    await RunEntryAsync(node, $"local-{++_keys}", clock);
                }
            }
        });
    }

    private SimNode? PickNode() =>
        nodes.Where(static node => node.IsResponsive).ToList() is { Count: > 0 } candidates
            ? pump.Pick(candidates)
            : null;

    private async Task RunEntryAsync(SimNode holder, string key, TimeProvider clock)
    {
        byte[] value = BitConverter.GetBytes(_keys);
        bool isCalm = pump.Elapsed >= CalmFrom;
        Task<WriteResult> put = holder.Node!.Calls.Entries.PutLocalAsync(key, value, null);
        if (await WithTimeoutAsync(put, clock) is not { Outcome: WriteOutcome.Created })
        {
            return;
        }

        var entry = new LocalEntry(key, value, holder, holder.StoreGeneration, isCalm);
        for (int round = pump.Random.Next(1, 8); round > 0; round--)
        {
            await Task.WhenAll(Enumerable.Range(0, ReadsAtOnce).Select(_ => ReadAsync(entry, clock)));
            await Task.Delay(TimeSpan.FromMilliseconds(pump.Random.Next(1, 300)), clock);
        }

        entry.IsDeleting = true;
        if (
            holder.IsResponsive
            && await WithTimeoutAsync(holder.Node!.Calls.Entries.DeleteLocalAsync(key), clock) is { } deleted
        )
        {
            bool isLost = deleted.Outcome == WriteOutcome.NotFound && holder.StoreGeneration == entry.StoreGeneration;
            pump.Require(!isLost, $"{holder.Name} acknowledged {key}, but does not have it");
            entry.IsDeleted =
                deleted.Outcome == WriteOutcome.Deleted && holder.StoreGeneration == entry.StoreGeneration;
            await ReadAsync(entry, clock);
        }
    }

    private async Task ReadAsync(LocalEntry entry, TimeProvider clock)
    {
        if (PickNode() is not { } node)
        {
            return;
        }

        (long began, bool isDeleted) = (pump.Now, entry.IsDeleted);
        var options = new ReadOptions(ReadScope.IncludingLocalOnly, IsStrong: pump.Random.Next(5) == 0);
        ReadResult? result = await WithTimeoutAsync(node.Node!.GetAsync(entry.Key, options).AsTask(), clock);
        bool mustExist = entry.IsCalm && !entry.IsDeleting;
        string description =
            $"{entry.Key} of {entry.Holder.Name}, read from {node.Name} at {TimeSpan.FromTicks(began)}";
        pump.Require(
            result?.Outcome != ReadOutcome.NotFound || !mustExist,
            $"{description}: acknowledged, but not found"
        );
        if (result is { Outcome: ReadOutcome.Found } read)
        {
            pump.Require(read.Entry!.Value.AsSpan().SequenceEqual(entry.Value), $"{description}: wrong value");
            pump.Require(!isDeleted, $"{description}: deleted, but found");
            Found++;
        }
    }

    private static async Task<T?> WithTimeoutAsync<T>(Task<T> request, TimeProvider clock)
        where T : struct
    {
        await Task.WhenAny(request, Task.Delay(Timeout, clock));
        return request.IsCompletedSuccessfully ? await request : null;
    }

    private sealed record LocalEntry(string Key, byte[] Value, SimNode Holder, int StoreGeneration, bool IsCalm)
    {
        /// <summary>True once a delete has begun. Reads may then find the entry or not.</summary>
        public bool IsDeleting { get; set; }

        public bool IsDeleted { get; set; }
    }
}
