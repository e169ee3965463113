using StackExchange.Redis;

namespace Shop.Tests;

public sealed class TwoFixturesTests : IAsyncLifetime
{
    private readonly DiststoreFixture _first = new();
    private readonly DiststoreFixture _second = new();

    public async ValueTask InitializeAsync() =>
        await Task.WhenAll(_first.InitializeAsync().AsTask(), _second.InitializeAsync().AsTask());

    public async ValueTask DisposeAsync() =>
        await Task.WhenAll(_first.DisposeAsync().AsTask(), _second.DisposeAsync().AsTask());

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
