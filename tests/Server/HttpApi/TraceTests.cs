using System.Collections.Concurrent;
using System.Diagnostics;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;

namespace Diststore.Server.Tests.HttpApi;

/// <summary>Which requests are traced.</summary>
public sealed class TraceTests
{
    [Fact]
    public async Task A_client_without_a_valid_token_cannot_have_its_requests_traced()
    {
        var names = new ConcurrentDictionary<string, string?>(StringComparer.Ordinal); // by trace; null if not recorded
        using var listener = new ActivityListener
        {
            ShouldListenTo = static source => source.Name == "Microsoft.AspNetCore",
            Sample = static (ref _) => ActivitySamplingResult.AllDataAndRecorded,
            ActivityStopped = activity =>
                names[$"{activity.TraceId}"] = activity.Recorded ? activity.DisplayName : null,
        };
        ActivitySource.AddActivityListener(listener);
        await using TestServer server = await TestServer.StartAsync(static options => options.UseAdminTokens("one"));
        Assert.NotNull(await NameAsync("/v1/kv/k", "one", 404));
        Assert.Null(await NameAsync("/v1/kv/k", "two", 401));
        Assert.Null(await NameAsync("/v1/kv/%", "two", 401));

        async Task<string?> NameAsync(string target, string token, int status)
        {
            var trace = ActivityTraceId.CreateRandom();
            string headers =
                $"Authorization: Bearer {token}\r\ntraceparent: 00-{trace}-{ActivitySpanId.CreateRandom()}-01\r\n";
            Assert.Equal(status, (await server.SendAsync("GET", target, headers)).Status);
            string? name = null;
            await Eventually.TrueAsync(() => names.TryGetValue($"{trace}", out name));
            return name;
        }
    }
}
