using Diststore.Cli.Redis;

namespace Diststore.Client.Tests.Cli;

public sealed class SourceHistoryTests
{
    [Theory]
    [InlineData(0, false)]
    [InlineData(1, true)]
    public void A_database_that_a_cluster_is_still_flushing_does_not_count_as_left(int pending, bool isFlushed)
    {
        var earlier = new Dictionary<string, string>
        {
            ["db0"] = "keys=1",
            ["db1"] = "keys=1",
            ["total_flushdb"] = "1",
            ["pending_flushes"] = $"{pending}",
        };
        var later = new Dictionary<string, string>(earlier) { ["total_flushdb"] = "2" };

        Assert.Equal(isFlushed, new SourceHistory(later).MayBeFlushedSince(new SourceHistory(earlier)));
    }
}
