// An ASP.NET application that was written for Redis. Arguments: scenario, host, port.
using Diststore.RedisApp;
using Microsoft.AspNetCore.DataProtection;
using StackExchange.Redis;

var redis = ConfigurationOptions.Parse($"{args[1]}:{args[2]}");
WebApplicationBuilder builder = WebApplication.CreateSlimBuilder();
builder.Logging.ClearProviders();
builder.WebHost.UseUrls("http://127.0.0.1:0");
builder.Services.AddStackExchangeRedisCache(options => options.ConfigurationOptions = redis);
builder.Services.AddSingleton(_ => ConnectionMultiplexer.Connect(redis).GetDatabase());
builder.Services.AddHybridCache();
builder.Services.AddSession();

// Instances with the same working directory accept each other's cookies.
builder.Services.AddDataProtection().SetApplicationName("test").PersistKeysToFileSystem(new DirectoryInfo("keys"));
#if CACHE11
Peer.AddServices(builder.Services, redis);
builder.Services.AddOutputCache();
builder.Services.AddStackExchangeRedisOutputCache(options => options.ConfigurationOptions = redis);
#endif
await using WebApplication app = builder.Build();
await (
    args[0] switch
    {
        "cache" => Scenarios.CacheAsync(app),
        "hybrid" => Scenarios.HybridAsync(app),
        "session" => Scenarios.SessionAsync(app),
        "lock" => Scenarios.LockAsync(app),
        "serve" => Site.ServeAsync(app, redis),
#if CACHE11
        "output" => OutputCacheScenario.RunAsync(app),
        "orleans" => OrleansScenario.RunAsync(redis, int.Parse(args[2], provider: null)),
        "hangfire" => HangfireScenario.RunAsync(redis),
        "peer" => Peer.ServeAsync(app, redis),
        "protect" => Peer.ProtectAsync(redis, args[3], int.Parse(args[4], provider: null)),
#endif
        _ => throw new ArgumentException($"no scenario {args[0]}"),
    }
);
