using Diststore.Tests.Common;

namespace Diststore.Client.Tests;

public sealed class TestNodeTests
{
    [Fact]
    public async Task A_node_takes_writes_as_soon_as_it_has_started()
    {
        await using DiststoreTestNode node = await DiststoreTestNode.StartAsync();
        using DiststoreClient client = node.CreateClient();

        WriteResult written = await client.PutAsync("greeting", "hello");

        Assert.Equal(WriteStatus.Created, written.Status);
        Assert.Equal("hello", (await client.GetAsync("greeting", ReadOptions.Strong))?.GetText());
    }
}
