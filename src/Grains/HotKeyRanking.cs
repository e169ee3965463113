using Diststore.Core.Model.Monitoring;

namespace Diststore.Grains;

/// <summary>Ranks keys by their reads.</summary>
internal static class HotKeyRanking
{
    /// <summary>Returns the keys with the most reads at all processes together.</summary>
    public static KeyStats[] Merge(IEnumerable<ProcessStats> processes)
    {
        int characters = 0;
        return
        [
            .. processes
                .SelectMany(static process => process.Keys)
                .GroupBy(static key => key.Key, static key => key.Reads, StringComparer.Ordinal)
                .Select(static reads => new KeyStats(reads.Key, reads.Sum()))
                .OrderByDescending(static key => key.Reads)
                .Take(ProcessStats.MaxKeys)
                .TakeWhile(key => (characters += key.Key.Length) <= ProcessStats.MaxKeyCharacters),
        ];
    }

    /// <summary>
    /// Returns the average number of nodes that hold a key: of rank 1, 2 to 3, 4 to 7 and so on, and of all other keys.
    /// </summary>
    /// <param name="holders">The number of nodes that hold the key of each rank.</param>
    /// <param name="allKeys">The number of keys in the cluster; 0 if it is unknown.</param>
    /// <param name="allHeld">The sum of the numbers of keys that the nodes hold.</param>
    public static RankHolders[] Rank(int[] holders, long allKeys, long allHeld)
    {
        var ranks = new List<RankHolders>();
        for (int from = 1; from <= holders.Length; from *= 2)
        {
            int to = Math.Min((2 * from) - 1, holders.Length);
            ranks.Add(new RankHolders(from, to, holders.Take((from - 1)..to).Average()));
        }

        // Keys that do not exist have a rank, but they are not among all keys.
        int ranked = holders.Count(static nodes => nodes > 0);
        if (allKeys > ranked)
        {
            double others = Math.Max(0, allHeld - holders.Sum()) / (double)(allKeys - ranked);
            ranks.Add(new RankHolders(holders.Length + 1, holders.Length + allKeys - ranked, others));
        }

        return [.. ranks];
    }
}
