using Diststore.Core.Model;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Writes;
using Diststore.Redis.Scripts;
using Diststore.Server.Limits;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Server.Tests.RedisApi;

/// <summary>The commands that clients send by themselves when they connect. None gets a temporary error.</summary>
public sealed class SetupCommandTests
{
    private readonly TestTime _time = new();

    [Theory]
    [InlineData("SUBSCRIBE a")]
    [InlineData("PSUBSCRIBE a*")]
    [InlineData("SCRIPT LOAD return(1)")]
    public async Task Without_a_primary_the_connection_is_closed_after_the_earlier_replies(string command)
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync(
            portTime: _time,
            store: node => new SlowStore(node)
            {
                OnExchange = static _ => Task.FromResult<Reply<MessageReply>>(Refusal.Unavailable("no master")),
                OnWrite = static _ =>
                    Task.FromResult(new WriteResult(WriteOutcome.Unavailable, default, "", "no master")),
            }
        );
        using Wire client = await server.ConnectAsync();
        await client.WriteAsync(Wire.Encode("ECHO before") + Wire.Encode(command) + Wire.Encode("ECHO after"));

        Assert.Equal("before", await ReadWhileTimePassesAsync(client));
        Assert.Null(await ReadWhileTimePassesAsync(client));
    }

    [Fact]
    public async Task A_subscription_waits_for_a_primary()
    {
        int polls = 0;
        await using RedisTestServer server = await RedisTestServer.StartAsync(store: node => new SlowStore(node)
        {
            OnExchange = async request =>
                ++polls == 1 ? Refusal.Unavailable("no master") : await node.CallBrokerAsync(request),
        });
        using Wire client = await server.ConnectAsync();

        Assert.Equal("[subscribe a :1]", await client.AskAsync("SUBSCRIBE a"));
    }

    [Fact]
    public async Task They_run_behind_a_command_that_has_failed_and_other_commands_do_not()
    {
        var time = new TestTime { Runs = true };
        await using RedisTestServer server = await RedisTestServer.StartAsync(
            portTime: time,
            store: node => new SlowStore(node)
            {
                OnWrite = async request =>
                    request.ListKeys() is ["fails"] ? SlowStore.RefuseForGood(time) : await node.WriteAsync(request),
            }
        );
        using Wire client = await server.ConnectAsync();
        await client.AskAsync("HELLO 3");

        string[] replies = await client.SendAsync(
            "SET fails 1",
            "SUBSCRIBE a",
            "UNSUBSCRIBE a",
            "CLIENT TRACKING ON",
            "SELECT 1",
            "CLIENT SETNAME n",
            "SCRIPT LOAD return(1)",
            "SET b 1"
        );

        string digest = ScriptStore.DigestOf("return(1)"u8.ToArray());
        Assert.Equal(
            ["-LOADING", ">[subscribe", ">[unsubscribe", "+OK", "+OK", "+OK", digest, "-LOADING"],
            replies.Select(static reply => reply.Split(' ')[0])
        );
    }

    [Fact]
    public async Task Without_memory_they_are_answered_or_the_connection_is_closed()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        MemoryBudget memory = server.Services.GetRequiredService<MemoryBudget>();
        memory.Occupy(memory.MaxBytes);
        using Wire client = await server.ConnectAsync();

        string[] replies = await client.SendAsync(Enumerable.Repeat("COMMAND", 20));
        Assert.All(replies, static reply => Assert.Contains("[get ", reply, StringComparison.Ordinal));

        await client.WriteAsync(Wire.Encode($"SUBSCRIBE {string.Join(' ', Enumerable.Range(0, 2000))}"));
        Assert.Null(await client.ReadAsync());
    }

    private async Task<string?> ReadWhileTimePassesAsync(Wire client)
    {
        Task<string?> reply = client.ReadAsync();
        await _time.AdvanceUntilAsync(() => Task.FromResult(reply.IsCompleted));
        return await reply;
    }
}
