using StackExchange.Redis;

namespace Shop.Tests;

public sealed class TwoFixturesTests : IAsyncLifetime
{
    private readonly DiststoreFixture _first = new();
    private readonly DiststoreFixture _second = new();

    public Task InitializeAsync() => Task.WhenAll(_first.InitializeAsync(), _second.InitializeAsync());

    public Task DisposeAsync() => Task.WhenAll(_first.DisposeAsync(), _second.DisposeAsync());

    [Fact]
    public async Task Each_fixture_has_its_own_data()
    {
        await new Prices(_first.Client).SetAsync("cup", 4.50m);

        Assert.Null(await _second.Client.GetAnywhereAsync("shop/prices/cup"));
        await _second.Client.DeleteAllAsync();

        // The default timeouts of 5 s are too short for a busy build server.
        string configuration = $"{_first.Redis},connectTimeout=60000,asyncTimeout=60000";
        await using ConnectionMultiplexer redis = await ConnectionMultiplexer.ConnectAsync(configuration);
        Assert.Equal("4.50", (string?)await redis.GetDatabase().StringGetAsync("shop/prices/cup"));
    }
}
