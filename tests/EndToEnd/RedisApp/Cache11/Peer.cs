using System.Threading.Channels;
using Microsoft.AspNetCore.DataProtection;
using Microsoft.AspNetCore.DataProtection.KeyManagement;
using Microsoft.AspNetCore.SignalR;
using Microsoft.AspNetCore.SignalR.Client;
using StackExchange.Redis;
using ZiggyCreatures.Caching.Fusion;
using ZiggyCreatures.Caching.Fusion.Locking.Distributed.Redis;

namespace Diststore.RedisApp;

/// <summary>The scenarios in which several instances work together, for <c>RedisPushTests</c>.</summary>
internal static class Peer
{
    private static readonly TimeSpan Minutes = TimeSpan.FromMinutes(10);

    public static void AddServices(IServiceCollection services, ConfigurationOptions redis)
    {
        services.AddSignalR().AddStackExchangeRedis(options => options.Configuration = redis);
        services
            .AddFusionCache()
            .WithDefaultEntryOptions(static options => options.Duration = Minutes)
            .WithSystemTextJsonSerializer()
            .WithRegisteredDistributedCache()
            .WithStackExchangeRedisBackplane(options => options.ConfigurationOptions = redis)
            .WithRedisDistributedLocker(options => options.ConfigurationOptions = redis);
    }

    /// <summary>
    /// Serves a SignalR hub with one client, and a FusionCache. Prints the URL and the client's id, and runs until it
    /// is killed.
    /// </summary>
    public static async Task ServeAsync(WebApplication app, ConfigurationOptions redis)
    {
        redis.ReconnectRetryPolicy = new LinearRetry(500); // otherwise a restarted node would be noticed late
        var received = Channel.CreateUnbounded<string>();
        IHubContext<Chat> hub = app.Services.GetRequiredService<IHubContext<Chat>>();
        app.MapHub<Chat>("/chat");
        app.MapPost("/join/{id}/{group}", (string id, string group) => hub.Groups.AddToGroupAsync(id, group));
        app.MapPost("/leave/{id}/{group}", (string id, string group) => hub.Groups.RemoveFromGroupAsync(id, group));
        app.MapPost("/group/{group}/{text}", (string group, string text) =>
            hub.Clients.Group(group).SendAsync("say", text)
        );
        app.MapPost("/client/{id}/{text}", (string id, string text) => hub.Clients.Client(id).SendAsync("say", text));
        app.MapPost("/ask/{id}/{text}", (string id, string text) =>
            hub.Clients.Client(id).InvokeAsync<string>("ask", text, default)
        );
        app.MapPost("/received", async () => await received.Reader.ReadAsync());

        IFusionCache cache = app.Services.GetRequiredService<IFusionCache>();
        app.MapPost("/set/{key}/{value}", async (string key, string value) => await cache.SetAsync(key, value));
        app.MapPost("/remove/{key}", async (string key) => await cache.RemoveAsync(key));
        app.MapPost("/get/{key}", async (string key) => await cache.GetOrDefaultAsync(key, "nothing"));
        app.MapPost("/create/{key}", async (string key) =>
            await cache.GetOrSetAsync(key, static async cancellationToken =>
            {
                await Task.Delay(500, cancellationToken); // simulates a slow database
                return $"{Environment.ProcessId}";
            })
        );

        Uri url = await Site.StartAsync(app);
        await using HubConnection client = new HubConnectionBuilder().WithUrl(new Uri(url, "chat")).Build();
        client.On("say", (string text) => received.Writer.WriteAsync(text).AsTask());
        client.On("ask", static (string text) => text.ToUpperInvariant());
        await client.StartAsync();
        await client.InvokeAsync(nameof(Chat.Join), "everyone");
        Console.WriteLine($"{url} {client.ConnectionId}");
        await app.WaitForShutdownAsync();
    }

    /// <summary>
    /// Adds a data protection key, and writes a payload to the working directory. Prints all payloads there when there
    /// are so many.
    /// </summary>
    public static async Task ProtectAsync(ConfigurationOptions redis, string text, int payloads)
    {
        var services = new ServiceCollection();
        services.AddDataProtection().PersistKeysToStackExchangeRedis(await ConnectionMultiplexer.ConnectAsync(redis));
        await using ServiceProvider provider = services.BuildServiceProvider();
        IKeyManager keys = provider.GetRequiredService<IKeyManager>();
        keys.CreateNewKey(DateTimeOffset.UtcNow, DateTimeOffset.UtcNow.AddDays(90));
        IDataProtector protector = provider.GetDataProtector("test");
        await File.WriteAllTextAsync(text, protector.Protect(text));
        File.Move(text, $"{text}.payload");

        static string[] Files() => Directory.GetFiles(".", "*.payload");
        SpinWait.SpinUntil(() => Files().Length == payloads, Minutes);
        Console.Write(
            $"{keys.GetAllKeys().Count} keys: {string.Join(' ', Files().Select(File.ReadAllText).Select(protector.Unprotect).Order())}"
        );
    }

    private sealed class Chat : Hub
    {
        public Task Join(string group) => Groups.AddToGroupAsync(Context.ConnectionId, group);
    }
}
