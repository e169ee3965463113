using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes;
using Diststore.Cluster.Nodes.WhoHas;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Views;
using Diststore.Tests.Common;

namespace Diststore.Integration.Tests;

/// <summary>
/// Follows a miss through the real responders and sockets. A read also succeeds without them, because the node then
/// changes to unicast or asks the primary. So this test checks each step, and not only the value.
/// </summary>
public sealed class MulticastTests(ITestOutputHelper output)
{
    // On a busy machine, the default limits would end in one of the fallbacks.
    private static readonly NodeSettings Patient = new()
    {
        Name = "",
        WhoHasTimeout = TimeSpan.FromSeconds(10),
        MaxStaleness = TimeSpan.FromMinutes(1),
    };

    [Fact]
    public async Task A_miss_is_multicast_and_fetched_from_the_cache_node_that_answers()
    {
        MulticastProbe.SkipWithoutMulticast();
        await using TestNodes nodes = await TestNodes.StartAsync(output, 4, Patient);
        MasterView view = await nodes.ElectAsync();
        Node[] cacheNodes = await nodes.CacheNodesAsync(view);
        Node holder = cacheNodes[0];
        Node asker = cacheNodes[1];
        await TestNodes.PutAsync(nodes.Named(view.Primary.Name), "key", "value");
        await holder.GetAsync("key");

        // The masters have the key too, and one of them could answer first.
        nodes.TapOf(view.Primary.Name).DropUnicast();
        nodes.TapOf(view.Other!.Name).DropUnicast();
        ReadResult fetched = await asker.GetAsync("key");

        SentDatagram query = Assert.Single(nodes.TapOf(asker.Name).QueriesFor("key"));
        Assert.Equal(DatagramTap.Group, query.Receiver);

        SentDatagram answer = Assert.Single(nodes.TapOf(holder.Name).AnswersTo(query));
        Assert.Equal(DatagramType.Have, answer.Datagram.Type);
        Assert.Equal(asker.Name, answer.Receiver);

        Assert.Equal(holder.Name, fetched.FetchedFrom);
        Assert.Equal("value"u8.ToArray(), fetched.Entry?.Value);

        ReadResult copy = await asker.GetAsync("key");
        Assert.Equal(fetched.Entry, copy.Entry);
        Assert.Null(copy.FetchedFrom);
        Assert.Single(nodes.TapOf(asker.Name).QueriesFor("key"));
    }

    [Fact]
    public async Task A_local_post_is_searched_by_multicast_and_fetched_from_its_node()
    {
        MulticastProbe.SkipWithoutMulticast();
        await using TestNodes nodes = await TestNodes.StartAsync(output, 4, Patient);
        Node[] cacheNodes = await nodes.CacheNodesAsync(await nodes.ElectAsync());
        Node holder = cacheNodes[0];
        Node asker = cacheNodes[1];
        await holder.Calls.Entries.PutLocalAsync("key", [1], contentType: null);

        // On a busy machine, the poll of the post or the search can time out.
        var anywhere = new ReadOptions(ReadScope.IncludingLocalOnly);
        await Eventually.TrueAsync(async () => (await asker.GetAsync("key", anywhere)).FetchedFrom == holder.Name);

        SentDatagram query = nodes.TapOf(asker.Name).QueriesFor("key").Last();
        Assert.True(query.Datagram.IsForLocalOnly);
        Assert.Equal(DatagramTap.Group, query.Receiver);

        // The asker calls the holder if the answer is late, so the read can end before the answer is sent.
        await Eventually.TrueAsync(() => nodes.TapOf(holder.Name).AnswersTo(query).Any());
        SentDatagram answer = Assert.Single(nodes.TapOf(holder.Name).AnswersTo(query));
        Assert.Equal(DatagramType.HaveLocal, answer.Datagram.Type);
        Assert.Equal(asker.Name, answer.Receiver);
    }
}
