using Diststore.Client;
using NSubstitute;

namespace Shop.Tests;

public sealed class PricesMockTests
{
    [Fact]
    public async Task A_price_comes_from_a_strong_read()
    {
        var entry = new DiststoreEntry(new EntryInfo { Key = "shop/prices/cup" }, "4.50"u8.ToArray());
        DiststoreClient store = Substitute.For<DiststoreClient>();
        store.GetAsync(entry.Key, ReadOptions.Strong, Arg.Any<CancellationToken>()).Returns(entry);

        Assert.Equal("4.50", await new Prices(store).GetAsync("cup", TestContext.Current.CancellationToken));
    }
}
