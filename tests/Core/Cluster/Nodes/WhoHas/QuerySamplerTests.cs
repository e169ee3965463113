using Diststore.Cluster.Nodes.WhoHas;

namespace Diststore.Core.Tests.Cluster.Nodes.WhoHas;

/// <summary>The sample of nodes that handle a query.</summary>
public sealed class QuerySamplerTests
{
    private const int Queries = 20_000;

    [Theory]
    [InlineData(1)]
    [InlineData(4)]
    [InlineData(5)]
    [InlineData(30)]
    [InlineData(1000)]
    public void Four_nodes_besides_the_masters_handle_a_query_on_average(int nodes)
    {
        QuerySampler[] samplers = [.. Enumerable.Range(1, nodes).Select(number => Of($"node-{number}", nodes))];
        var random = new Random(1);
        Datagram[] queries = [.. Enumerable.Range(0, Queries).Select(_ => CreateQuery(random))];
        int[] handling = [.. queries.Select(query => samplers.Count(sampler => sampler.Accepts(query)))];

        int expected = Math.Min(nodes, QuerySampler.SampleSize);
        Assert.InRange(handling.Average(), 0.97 * expected, 1.03 * expected);

        // The nodes are independent: a sample is empty with a probability of about (1 - 4/N)^N.
        double empty = Math.Pow(1 - ((double)expected / nodes), nodes);
        Assert.InRange(handling.Count(static count => count == 0) / (double)Queries, 0.8 * empty, 1.2 * empty);
    }

    [Fact]
    public void Some_nodes_handle_every_query()
    {
        var random = new Random(1);
        for (int i = 0; i < 1000; i++)
        {
            Datagram query = CreateQuery(random);
            Assert.True(Of("a", 1000, isMaster: true).Accepts(query));
            Assert.True(Of("a", 1000).Accepts(query with { AsksEveryNode = true }));
        }
    }

    private static QuerySampler Of(string node, int members, bool isMaster = false) =>
        QuerySampler.Of(DatagramCodec.SenderOf(node), members, isMaster);

    private static Datagram CreateQuery(Random random) =>
        new(DatagramType.WhoHas, DatagramCodec.SenderOf("asker"), (ulong)random.NextInt64(long.MinValue, long.MaxValue))
        {
            Key = "key",
        };
}
