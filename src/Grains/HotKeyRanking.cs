using Diststore.Core.Model.Monitoring;

namespace Diststore.Grains;

internal static class HotKeyRanking
{
    /// <summary>
    /// Adds up the requests of each key over all processes, and returns the keys, the most used first. The result is
    /// limited by <see cref="ProcessStats.MaxKeys"/> and <see cref="ProcessStats.MaxKeyCharacters"/>.
    /// </summary>
    public static KeyStats[] Merge(IEnumerable<ProcessStats> processes)
    {
        IEnumerable<KeyStats> keys = processes
            .SelectMany(static process => process.Keys)
            .GroupBy(static key => key.Key, static key => key.Requests)
            .Select(static requests => new KeyStats(requests.Key, requests.Sum()));
        return ProcessStats.MostUsed(keys);
    }

    /// <summary>
    /// Groups the keys by rank, where rank 1 is the most used key. The groups are rank 1, ranks 2 to 3, ranks 4 to 7
    /// and so on; the last group has all keys without a rank. Returns for each group the average number of nodes that
    /// hold one of its keys.
    /// </summary>
    /// <param name="holderCounts">For each ranked key, from rank 1 on, the number of nodes that hold it.</param>
    /// <param name="clusterKeyCount">The number of keys in the cluster; 0 if it is unknown.</param>
    /// <param name="heldKeyCountOfAllNodes">The sum of the numbers of keys that the nodes hold.</param>
    public static RankHolders[] AverageHoldersByRank(
        int[] holderCounts,
        long clusterKeyCount,
        long heldKeyCountOfAllNodes
    )
    {
        // Clients also ask for keys that do not exist, such as an empty queue. No node holds them, so they get no rank.
        holderCounts = Array.FindAll(holderCounts, static nodes => nodes > 0);
        var groups = new List<RankHolders>();
        for (int firstRank = 1; firstRank <= holderCounts.Length; firstRank *= 2)
        {
            int lastRank = Math.Min((2 * firstRank) - 1, holderCounts.Length);
            groups.Add(new RankHolders(firstRank, lastRank, holderCounts.Take((firstRank - 1)..lastRank).Average()));
        }

        if (clusterKeyCount > holderCounts.Length)
        {
            long unrankedKeys = clusterKeyCount - holderCounts.Length;
            double averageHolders = Math.Max(0, heldKeyCountOfAllNodes - holderCounts.Sum()) / (double)unrankedKeys;
            groups.Add(new RankHolders(holderCounts.Length + 1, clusterKeyCount, averageHolders));
        }

        return [.. groups];
    }
}
