using System.Text.RegularExpressions;
using Diststore.RedisApi.PubSub;
using Diststore.RedisApi.Sessions;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.Server.Tests.RedisApi.PubSub;

/// <summary>The command MONITOR.</summary>
public sealed partial class MonitorTests
{
    [Theory]
    [InlineData(2)]
    [InlineData(3)]
    public async Task Only_an_admin_sees_the_commands_and_no_password_among_them(int protocol)
    {
        string[] tokens =
        [
            TestConfiguration.Line("shop", "write", "secret"),
            TestConfiguration.Line("root", "admin", "a"),
        ];
        await using RedisTestServer server = await RedisTestServer.StartAsync(options => options.UseTokens(tokens));
        using Wire monitor = await server.ConnectAsync();
        using Wire client = await server.ConnectAsync();
        Assert.Equal("+OK", (await monitor.SendAsync($"HELLO {protocol} AUTH root a", "MONITOR"))[1]);

        string[] replies = await client.SendAsync(
            "AUTH secret",
            "MONITOR",
            "ACL WHOAMI",
            "HELLO 2 AUTH shop secret",
            "AUTHH secret",
            "CONFIG SET requirepass secret",
            "SELECT 3",
            "SET k \"\\\r\n\u00ff",
            $"SET k {new string('v', 1 << 20)}"
        );

        Assert.StartsWith("-NOPERM", replies[1], StringComparison.Ordinal);
        Assert.Equal("shop", replies[2]);
        string[] lines = [.. (await monitor.ReadAsync(7)).Select(static line => Origin().Replace(line, "$1"))];
        Assert.Equal(
            [
                "0 \"AUTH\" \"(redacted)\"",
                "0 \"ACL\" \"WHOAMI\"",
                "0 \"HELLO\" \"(redacted)\" \"(redacted)\" \"(redacted)\" \"(redacted)\"",
                "0 \"CONFIG\" \"(redacted)\" \"(redacted)\" \"(redacted)\"",
                "0 \"SELECT\" \"3\"",
                """
                3 "SET" "k" "\"\\\r\n\xff"
                """,
            ],
            lines[..6]
        );
        Assert.Matches("""^3 "SET" "k" "v{16000,16384}" "\(truncated\)"$""", lines[6]);

        Assert.StartsWith("-ERR after MONITOR", await monitor.AskAsync("SUBSCRIBE news"), StringComparison.Ordinal);
        Assert.Equal("+RESET", await monitor.AskAsync("RESET"));
        await client.AskAsync("PING");
        Assert.Equal(["+OK", "+PONG"], await monitor.SendAsync("AUTH a", "PING"));
    }

    [Fact, Trait("Category", "long")]
    public async Task A_slow_monitor_is_disconnected_and_a_slow_subscriber_stays()
    {
        RedisServices services = new FakeCluster().RedisServices;
        var client = new FakeListener(services);
        var slow = new FakeListener(services);
        var fast = new FakeListener(services);
        var subscriber = new FakeListener(services);
        slow.Session.StartMonitor();
        fast.Session.StartMonitor();
        subscriber.Session.OpenMailbox().TryAdd(services.Pushes.Create("+hello\r\n"u8.ToArray(), isTailCounted: false));
        string value = new('v', 10_000);

        for (int bytes = 0; bytes < 2 * Mailbox.MaxLagBytes; bytes += value.Length)
        {
            await client.AskAsync($"ECHO {value}");
            Assert.EndsWith($"{value}\"", fast.TakePushes(), StringComparison.Ordinal);
        }

        Assert.True(slow.IsDisconnected);
        Assert.False(fast.IsDisconnected);
        Assert.False(subscriber.IsDisconnected);
    }

    [Fact]
    public void A_command_allocates_nothing_after_the_last_monitor_has_gone()
    {
        RedisServices services = new FakeCluster().RedisServices;
        Session session = new FakeListener(services).Session;
        var command = new QueuedCommand(new RespRequest(["PING"u8.ToArray()], SizeBytes: 4), new("ping", Arity: 1));
        session.StartMonitor();
        services.Monitors.Show(session, command);
        session.StopListening();

        long before = GC.GetAllocatedBytesForCurrentThread();
        services.Monitors.Show(session, command);

        Assert.Equal(before, GC.GetAllocatedBytesForCurrentThread());
    }

    [GeneratedRegex(@"^\+\d{10}\.\d{6} \[(\d+) 127\.0\.0\.1:\d+\]")]
    private static partial Regex Origin();
}
