using System.Text;
using Diststore.Cluster.Nodes;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.Redis.Tests;

/// <summary>SCRIPT KILL, while a disk is slow or an answer is lost.</summary>
[Trait("Category", "long")]
public sealed class ScriptKillTests
{
    private const string Killed = "an admin has sent SCRIPT KILL";

    private static readonly string Endless = $"EVAL {Wire.Quote("redis.call('set', 'a', 1) while true do end")} 0";

    [Fact]
    public async Task The_reply_waits_until_the_result_of_the_script_is_committed()
    {
        var reached = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var released = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        await using RedisTestServer server = await StartAsync(disk: store => Spy.On(store, HoldRecordOfKill));
        using Wire client = await server.ConnectAsync();
        using Wire admin = await server.ConnectAsync();
        Task<string> script = client.AskAsync(Endless);

        Task<string> kill = KillAsync(admin);
        await reached.Task.WaitAsync(Eventually.Timeout);

        // Only time can show that no reply comes.
        bool isEarly = await kill.EndsWithinAsync(TimeSpan.FromMilliseconds(200), TimeProvider.System);
        released.SetResult();
        Assert.False(isEarly);
        Assert.Equal("+OK", await kill);
        Assert.EndsWith(Killed, await script, StringComparison.Ordinal);

        object? HoldRecordOfKill(object?[] arguments, object? result) =>
            arguments is [_, Batch batch] && batch.Entries.Any(static entry => HasKilled(entry.Whole?.Value))
                ? new ValueTask<AppendResult>(HoldAsync((ValueTask<AppendResult>)result!))
                : result;

        static bool HasKilled(byte[]? record) => Encoding.ASCII.GetString(record ?? []).Contains(Killed);

        async Task<AppendResult> HoldAsync(ValueTask<AppendResult> append)
        {
            reached.TrySetResult();
            await released.Task;
            return await append;
        }
    }

    [Fact]
    public async Task A_kill_whose_answer_is_lost_spares_the_next_script()
    {
        Func<CommandRequest, Task<Reply<PipelineResult[]>>> onQuery = null!;
        await using RedisTestServer server = await StartAsync(store: node => new SlowStore(node)
        {
            OnQuery = request => onQuery(request),
        });
        using Wire client = await server.ConnectAsync();
        using Wire admin = await server.ConnectAsync();
        Task<string> first = client.AskAsync(Endless);
        Task<string>? second = null;
        onQuery = LoseAnswerOfKillAsync;

        Assert.Equal("+OK", await KillAsync(admin));

        await WaitForScriptAsync(server.Node, second!);
        Assert.False(second!.IsCompleted);
        Assert.Equal("+OK", await KillAsync(admin));
        Assert.EndsWith(Killed, await second, StringComparison.Ordinal);

        async Task<Reply<PipelineResult[]>> LoseAnswerOfKillAsync(CommandRequest request)
        {
            Reply<PipelineResult[]> reply = await server.Node.QueryAsync(request);
            if (second is not null || !HasKilled(request, reply))
            {
                return reply;
            }

            Assert.EndsWith(Killed, await first, StringComparison.Ordinal);
            second = client.AskAsync(Endless);
            await WaitForScriptAsync(server.Node, second);
            return Refusal.Unavailable("no answer");
        }

        static bool HasKilled(CommandRequest request, Reply<PipelineResult[]> reply) =>
            request.Pipelines is [[KillScripts]] && reply.Value is [{ Results: [{ Reply: [1] }] }];
    }

    [Fact]
    public async Task A_kill_that_reaches_another_primary_has_an_unknown_outcome_and_spares_its_script()
    {
        await using RedisTestServer next = await StartAsync();
        Node target = next.Node;
        await using RedisTestServer former = await StartAsync(store: node => new SlowStore(node)
        {
            OnQuery = request => (request.Pipelines is [[KillScripts]] ? target : node).QueryAsync(request).AsTask(),
        });
        using Wire formerClient = await former.ConnectAsync();
        using Wire nextClient = await next.ConnectAsync();
        using Wire formerAdmin = await former.ConnectAsync();
        using Wire nextAdmin = await next.ConnectAsync();
        await formerClient.WriteAsync(Wire.Encode(Endless));
        Task<string> script = nextClient.AskAsync(Endless);
        await WaitForScriptAsync(next.Node, script);

        Assert.StartsWith("-UNKNOWN", await KillAsync(formerAdmin), StringComparison.Ordinal);

        Assert.False(script.IsCompleted);
        Assert.Equal("+OK", await KillAsync(nextAdmin));
        target = former.Node;
        Assert.Equal("+OK", await KillAsync(formerAdmin));
    }

    private static Task<RedisTestServer> StartAsync(
        Func<IStore, IStore>? disk = null,
        Func<Node, IDiststore>? store = null
    ) =>
        RedisTestServer.StartAsync(
            settings: static usual => usual with { LargeLimits = CommandLimits.Large(Eventually.Timeout, 128 << 20) },
            store: store,
            disk: disk
        );

    // An endless script is not found at the beginning of each of its two attempts.
    private static async Task<string> KillAsync(Wire admin)
    {
        string reply = "";
        await Eventually.TrueAsync("a script runs", async () =>
        {
            reply = await admin.AskAsync("SCRIPT KILL");
            return !reply.StartsWith("-NOTBUSY", StringComparison.Ordinal);
        });
        return reply;
    }

    private static Task WaitForScriptAsync(Node node, Task script) =>
        Eventually.TrueAsync("the script runs, or has ended", async () =>
        {
            Reply<PipelineResult[]> slow = await node.QueryAsync(CommandRequest.Of(new ReadSlow()));
            string json = Encoding.UTF8.GetString(slow.Value![0].Results[0].Reply!);
            return script.IsCompleted || json.Contains("\"running\":true");
        });
}
