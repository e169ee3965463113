// A shop that runs in any number of instances. All that they share is in one cluster. Sessions, data protection keys,
// cached prices and a rate limit use the standard packages for Redis. Flags and a lease use the Diststore client.
using System.Text.Json;
using Diststore.Client;
using Microsoft.AspNetCore.DataProtection;
using RedisRateLimiting;
using Shop;
using StackExchange.Redis;
using ZiggyCreatures.Caching.Fusion;

WebApplicationBuilder builder = WebApplication.CreateBuilder(args);

builder.Configuration.AddDiststore("config/shop/");
builder.Services.AddDiststoreClient().Bind(builder.Configuration.GetSection("Diststore"));
builder.Services.AddHealthChecks().AddDiststore();
builder.Services.AddHostedService<OfferJob>();
builder.Services.AddSingleton<Prices>();

// Without FailFast, a command for a node that has just failed would wait 5 s for that node.
var nodes = ConfigurationOptions.Parse(builder.Configuration.GetConnectionString("Redis")!);
nodes.BacklogPolicy = BacklogPolicy.FailFast;
await using IConnectionMultiplexer redis = await ConnectionMultiplexer.ConnectAsync(nodes);
builder.Services.AddStackExchangeRedisCache(options =>
{
    options.ConnectionMultiplexerFactory = () => Task.FromResult(redis);
    options.InstanceName = "shop/cache/";
});
builder.Services.AddSession();
builder
    .Services.AddDataProtection()
    .SetApplicationName("shop")
    .PersistKeysToStackExchangeRedis(redis, "shop/data-protection");
builder
    .Services.AddFusionCache()
    .WithDefaultEntryOptions(options => options.Duration = TimeSpan.FromMinutes(5))
    .WithSystemTextJsonSerializer(new JsonSerializerOptions { IncludeFields = true })
    .WithRegisteredDistributedCache()
    .WithStackExchangeRedisBackplane(options => options.ConnectionMultiplexerFactory = () => Task.FromResult(redis));
builder.Services.AddRateLimiter(options =>
{
    options.RejectionStatusCode = StatusCodes.Status429TooManyRequests;
    options.AddPolicy("orders", context =>
        RedisRateLimitPartition.GetFixedWindowRateLimiter(
            $"orders/{context.Connection.RemoteIpAddress}",
            _ => new RedisFixedWindowRateLimiterOptions
            {
                ConnectionMultiplexerFactory = () => redis,
                PermitLimit = 10,
                Window = TimeSpan.FromHours(1),
            }
        )
    );
});
builder.Services.AddProblemDetails();

WebApplication app = builder.Build();
app.UseExceptionHandler();
app.UseSession();
app.UseRateLimiter();
app.MapHealthChecks("/health");

// A disconnected instance has missed the messages of the backplane, so it expires its own entries.
IFusionCache cache = app.Services.GetRequiredService<IFusionCache>();
FusionCacheEntryOptions onlyHere = cache
    .CreateEntryOptions(duration: TimeSpan.FromDays(10))
    .SetSkipBackplaneNotifications(true)
    .SetSkipDistributedCacheWrite(true, true);
redis.ConnectionRestored += (_, _) => cache.Clear(allowFailSafe: true, onlyHere);

app.MapGet("/", async (HttpContext context, IConfiguration settings, DiststoreClient store, Prices prices) =>
{
    ISession? cart = await TryLoadAsync(context.Session);
    DiststoreEntry? offer = await store.GetAsync(OfferJob.Key, new ReadOptions { MaxStale = TimeSpan.FromMinutes(1) });
    string[] shown = await Task.WhenAll(Products.All.Select(product => GetPriceAsync(product, prices)));
    string page = Page.Render(app.Urls.First(), settings["Banner"], offer?.GetText().Split(' ')[0], shown, cart);
    return Results.Content(page, "text/html; charset=utf-8");
});

// The middleware only logs it if a session cannot be read or stored. LoadAsync and CommitAsync fail the request.
app.MapPost("/cart/{product}", async (string product, HttpContext context) =>
{
    await context.Session.LoadAsync();
    context.Session.SetInt32(product, (context.Session.GetInt32(product) ?? 0) + 1);
    await context.Session.CommitAsync();
    return Results.Redirect("/");
});

app.MapPost("/orders", async (HttpContext context) =>
    {
        await context.Session.LoadAsync();
        context.Session.Clear();
        await context.Session.CommitAsync();
        return Results.Redirect("/");
    })
    .RequireRateLimiting("orders");

app.MapPost("/products/{product}", async (string product, decimal price, Prices prices) =>
{
    await prices.SetAsync(product, price);
    await cache.RemoveAsync($"price/{product}");
    return Results.NoContent();
});

await app.RunAsync();

// If the cart cannot be read, the page shows "?" for it.
static async Task<ISession?> TryLoadAsync(ISession session)
{
    try
    {
        await session.LoadAsync();
        return session;
    }
    catch (Exception e) when (e is RedisException or RedisTimeoutException)
    {
        return null;
    }
}

// Real prices depend on stock, customers and contracts, and take long to compute.
async Task<string> GetPriceAsync(string product, Prices prices) =>
    await cache.GetOrSetAsync($"price/{product}", cancellationToken => prices.GetAsync(product, cancellationToken));
