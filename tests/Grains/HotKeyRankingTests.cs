using Diststore.Core.Model.Monitoring;

namespace Diststore.Grains.Tests;

public sealed class HotKeyRankingTests
{
    [Fact]
    public void Keys_that_do_not_exist_do_not_lower_the_number_of_nodes_for_each_key()
    {
        RankHolders[] ranks = HotKeyRanking.AverageHoldersByRank([0, 3, 0, 2, 0], clusterKeyCount: 10, 21);

        Assert.Equal([new(1, 1, 3), new(2, 2, 2), new(3, 10, 2)], ranks);
    }
}
