using Diststore.Core.Model.Monitoring;

namespace Diststore.Grains;

/// <summary>Ranks keys by their reads.</summary>
internal static class HotKeyRanking
{
    /// <summary>Returns the keys with the most reads at all processes together.</summary>
    public static KeyStats[] Merge(IEnumerable<ProcessStats> processes)
    {
        IEnumerable<KeyStats> ranking = processes
            .SelectMany(static process => process.Keys)
            .GroupBy(static key => key.Key, static key => key.Reads, StringComparer.Ordinal)
            .Select(static reads => new KeyStats(reads.Key, reads.Sum()))
            .OrderByDescending(static key => key.Reads)
            .Take(ProcessStats.MaxKeys);
        var top = new List<KeyStats>();
        int characters = 0;
        foreach (KeyStats key in ranking)
        {
            characters += key.Key.Length;
            if (characters > ProcessStats.MaxKeyCharacters)
            {
                break;
            }

            top.Add(key);
        }

        return [.. top];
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

        // Clients also read keys that do not exist. Such a key has a rank but no holder, and allKeys does not count it.
        int rankedKeys = holders.Count(static nodes => nodes > 0);
        if (allKeys > rankedKeys)
        {
            double averageOfOthers = Math.Max(0, allHeld - holders.Sum()) / (double)(allKeys - rankedKeys);
            ranks.Add(new RankHolders(holders.Length + 1, holders.Length + allKeys - rankedKeys, averageOfOthers));
        }

        return [.. ranks];
    }
}
