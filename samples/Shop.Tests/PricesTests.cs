namespace Shop.Tests;

public sealed class PricesTests(DiststoreFixture node) : IClassFixture<DiststoreFixture>, IAsyncLifetime
{
    // Empties the node before each test.
    public async ValueTask InitializeAsync() => await node.Client.DeleteAllAsync();

    public ValueTask DisposeAsync() => ValueTask.CompletedTask;

    [Theory]
    [InlineData(4, "4")]
    [InlineData(25, "25")]
    public async Task A_new_price_replaces_the_default(int price, string shown)
    {
        var prices = new Prices(node.Client);
        Assert.Equal("10.00", await prices.GetAsync("cup", TestContext.Current.CancellationToken));

        await prices.SetAsync("cup", price);

        Assert.Equal(shown, await prices.GetAsync("cup", TestContext.Current.CancellationToken));
    }
}
