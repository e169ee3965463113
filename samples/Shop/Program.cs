// A shop that runs in any number of instances. All that they share is in the store: sessions, cached pages and prices,
// settings that change while it runs, a limit of orders, and a job that one of them does.
using System.Globalization;
using Diststore.Client;
using Diststore.Extensions.RateLimiting;
using Microsoft.AspNetCore.DataProtection;
using Microsoft.AspNetCore.OutputCaching;
using Microsoft.Extensions.Caching.Hybrid;
using OpenTelemetry;
using OpenTelemetry.Trace;
using Shop;
using StackExchange.Redis;

WebApplicationBuilder builder = WebApplication.CreateBuilder(args);
builder.Configuration.AddDiststore("shop/settings/");
builder.Services.AddDiststoreClient().Bind(builder.Configuration.GetSection("Diststore"));
builder.Services.AddDiststoreCache(); // for sessions
builder.Services.AddDiststoreOutputCache();
builder.Services.AddDiststoreHybridCache();
builder.Services.AddDiststoreFixedWindow("orders", static options => (options.PermitLimit, options.Window) = (10, TimeSpan.FromMinutes(1)));
await using var redis = await ConnectionMultiplexer.ConnectAsync(builder.Configuration.GetConnectionString("Redis")!); // the same nodes
builder.Services.AddDataProtection().SetApplicationName("shop").PersistKeysToStackExchangeRedis(redis, "shop/data-protection");
builder.Services.AddHealthChecks().AddDiststore();
builder.Services.AddOpenTelemetry()
    .WithTracing(static tracing => tracing.AddAspNetCoreInstrumentation().AddSource("Diststore.Client"))
    .WithMetrics(static metrics => metrics.AddMeter("Diststore.Client"))
    .UseOtlpExporter();

builder.Services.AddSession();
builder.Services.AddOutputCache();
builder.Services.AddRateLimiter(static limits =>
{
    limits.RejectionStatusCode = StatusCodes.Status429TooManyRequests;
    limits.AddPolicy("orders", static context =>
        context.RequestServices.GetRequiredKeyedService<DiststoreRateLimit>("orders").GetPartition($"{context.Connection.RemoteIpAddress}"));
});
builder.Services.AddHostedService<OfferJob>();

WebApplication app = builder.Build();
app.UseSession();
app.UseRateLimiter();
app.UseOutputCache();
app.MapHealthChecks("/health");

app.MapGet("/", async (HttpContext context, IConfiguration settings, HybridCache cache, DiststoreClient store) =>
{
    ISession? cart = await LoadCartAsync(context.Session);
    DiststoreEntry? offer = await store.GetAsync(OfferJob.Key, new ReadOptions { MaxStale = TimeSpan.FromMinutes(1) });
    string[] prices = await Task.WhenAll(Products.All.Select(product => PriceAsync(product, cache, store)));
    string page = Page.Render(app.Urls.First(), settings["Banner"], offer?.GetText().Split(' ')[0], prices, cart);
    return Results.Content(page, "text/html; charset=utf-8");
});

// Both an order and the number of pieces in the cart are lost if the session cannot be stored. So the request fails then.
app.MapPost("/cart/{product}", async (string product, HttpContext context) =>
{
    await context.Session.LoadAsync();
    context.Session.SetInt32(product, (context.Session.GetInt32(product) ?? 0) + 1);
    await context.Session.CommitAsync();
    return Results.Redirect("/");
});

app.MapGet("/cart/{product}", async (string product, HttpContext context) =>
{
    await context.Session.LoadAsync();
    return context.Session.GetInt32(product) ?? 0;
});

app.MapPost("/orders", async (HttpContext context) =>
{
    await context.Session.LoadAsync();
    context.Session.Clear();
    await context.Session.CommitAsync();
    return Results.Redirect("/");
}).RequireRateLimiting("orders");

// The same list for everybody, made once for all instances until a price changes.
app.MapGet("/products", async (HybridCache cache, DiststoreClient store) =>
{
    string[] prices = await Task.WhenAll(Products.All.Select(product => PriceAsync(product, cache, store)));
    return Results.Text(string.Concat(Products.All.Zip(prices, static (product, price) => $"{product} {price}\n")));
}).CacheOutput(static policy => policy.Tag("products"));

app.MapPost("/products/{product}", async (string product, decimal price, HybridCache cache, IOutputCacheStore pages, DiststoreClient store) =>
{
    await store.PutAsync($"shop/prices/{product}", price.ToString(CultureInfo.InvariantCulture));
    await cache.RemoveAsync($"price/{product}");
    await pages.EvictByTagAsync("products", default);
    return Results.NoContent();
});

app.Run();

// If the cart cannot be read, the page shows "?" for it. It needs the offer and the prices: it waits up to 30 seconds for each, and then fails.
static async Task<ISession?> LoadCartAsync(ISession session)
{
    try
    {
        await session.LoadAsync();
        return session;
    }
    catch (DiststoreException)
    {
        return null;
    }
}

// Real prices depend on stock, customers and contracts, and take long to find out.
static async Task<string> PriceAsync(string product, HybridCache cache, DiststoreClient store) => await cache.GetOrCreateAsync(
    $"price/{product}", async cancellation => (await store.GetAsync($"shop/prices/{product}", ReadOptions.Strong, cancellation))?.GetText() ?? "10.00");
