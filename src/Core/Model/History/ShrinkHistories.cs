using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;

namespace Diststore.Core.Model.History;

/// <summary>Deletes the oldest records of some keys, to make room. Only the primary itself creates it.</summary>
/// <param name="Keys">The keys whose histories begin earliest.</param>
/// <param name="Through">Later records stay, because other keys may have older ones. In Unix milliseconds.</param>
/// <param name="Bytes">The bytes to free.</param>
[GenerateSerializer, Immutable, Alias("diststore.shrinkhistories")]
public sealed record ShrinkHistories(
    [property: Id(0)] string[] Keys,
    [property: Id(1)] long Through,
    [property: Id(2)] long Bytes
) : StoreCommand
{
    /// <inheritdoc/>
    public override bool IsValid => false;

    /// <inheritdoc/>
    public override byte[] Evaluate(KeySpace keys)
    {
        var oldestFirst = new PriorityQueue<HistoryIndex, long>(
            Keys.Select(key => HistoryIndex.Load(keys, key)).Select(static index => (index, index.OldestTime))
        );
        long freed = 0;
        while (freed < Bytes && oldestFirst.TryDequeue(out HistoryIndex? index, out long time) && time <= Through)
        {
            if (index.Times is [])
            {
                Drop(index, keys);
                continue;
            }

            freed +=
                SizeOf(keys.Find(index.RecordKeyOf(index.First))) + SizeOf(keys.Find(index.ValueKeyOf(index.First)));
            index = index.DeleteOldest(keys, count: 1);
            index.Save(keys);
            oldestFirst.Enqueue(index, index.OldestTime);
        }

        return [];
    }

    private static long SizeOf(EntryHeader? header) => header is null ? 0 : header.Key.Length + header.ValueBytes;

    // An index without records would come first in each further step. Without it, its whole prefix is incomplete.
    private static void Drop(HistoryIndex index, KeySpace keys)
    {
        var coverage = new HistoryCoverage(keys.ValueOf(SystemKeys.HistoryCoverage));
        keys.Put(SystemKeys.HistoryCoverage, coverage.WithGap([index.Key], until: index.CompleteSince));
        keys.DeleteExisting(HistoryIndex.KeyOf(index.Key));
    }
}
