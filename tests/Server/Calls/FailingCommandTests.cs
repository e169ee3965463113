using Diststore.Core.Model.Commands;
using Diststore.Core.Model.History;
using Diststore.Core.Model.Writes;
using Diststore.Redis;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;
using Microsoft.Extensions.Logging;

namespace Diststore.Server.Tests.Calls;

/// <summary>A command whose evaluation fails gets an error, and neither its batch nor its node suffers.</summary>
public sealed class FailingCommandTests
{
    private const int InternalErrorEvent = 68;

    private static readonly string[] TenKeys = [.. Enumerable.Range(0, 10).Select(static i => $"lock{i}")];

    [Theory]
    [InlineData(true, 412)]
    [InlineData(false, 413)]
    public async Task A_transaction_that_touches_ten_of_the_longest_values_is_refused(bool hasConditions, int status)
    {
        await using BothPorts node = await BothPorts.StartAsync();
        await node.StoreAsync(TenKeys, Command.MaxBytes);

        (int Status, string Body) response = await node.TransactAsync(
            hasConditions ? TenKeys.Select(static key => new { key, value = "b3duZXI=" }) : [],
            TenKeys.Select(static key => new { touch = key, ttl = 60 })
        );

        Assert.Equal(status, response.Status);
        Assert.Equal([":-1", "+OK"], await node.Redis.SendAsync("TTL lock0", "SET other 1"));
    }

    [Fact]
    public async Task An_exception_in_the_history_fails_only_the_command_of_its_key()
    {
        await using BothPorts node = await StartWithDamagedHistoryAsync();

        string[] replies = await node.Redis.SendAsync("INCR n", "SET config/bad 1", "INCR n", "SET config/good 1");

        Assert.Equal([":1", ":2", "+OK"], replies.Where(static (_, index) => index != 1));
        Assert.StartsWith("-ERR internal error", replies[1], StringComparison.Ordinal);
        Assert.Equal(":0", await node.Redis.AskAsync("EXISTS config/bad"));
        Assert.Matches(@"Exception.*\n +at ", Assert.Single(node.Server.Log.AllOf(InternalErrorEvent)));
        node.Server.Log.TakeErrors();
    }

    [Theory]
    [InlineData(null)]
    [InlineData("3f0c8a52-0d0e-4b5c-9d37-5f0a4f6f7c11")]
    public async Task An_exception_in_the_history_gives_an_HTTP_client_500(string? idempotencyKey)
    {
        await using BothPorts node = await StartWithDamagedHistoryAsync();

        (int status, string body) = await node.TransactAsync(
            [],
            [new { put = "plain", value = "MQ==" }, new { put = "config/bad", value = "MQ==" }],
            idempotencyKey
        );

        Assert.Equal(500, status);
        Assert.Contains("nothing was done", body, StringComparison.Ordinal);
        Assert.Equal(":0", await node.Redis.AskAsync("EXISTS plain config/bad"));
        Assert.NotEmpty(node.Server.Log.TakeErrors());
    }

    [Fact]
    public async Task The_other_requests_of_a_batch_that_fails_are_each_done_once()
    {
        var engine = new HeldEngine();
        await using BothPorts node = await StartWithDamagedHistoryAsync(engine);
        engine.Hold = new TaskCompletionSource();
        Task<string> holding = node.Redis.AskAsync("EVAL return(1) 0");
        await engine.IsHeld.Task.WaitAsync(Eventually.Timeout);
        Task<WriteResult>[] writes =
        [
            .. ((string[])["INCR n", "SET config/bad 1", "INCR n"]).Select(text =>
                node.Server.Node.WriteAsync(CommandRequest.Of(TestCommands.Parse(text))).AsTask()
            ),
        ];

        engine.Hold.SetResult();

        WriteResult[] results = await Task.WhenAll(writes).WaitAsync(Eventually.Timeout);
        Assert.Equal([true, false, true], results.Select(static result => result.IsAcknowledged));
        Assert.Equal(":1", await holding);
        Assert.Equal("2", await node.Redis.AskAsync("GET n"));
        Assert.NotEmpty(node.Server.Log.TakeErrors());
    }

    private static async Task<BothPorts> StartWithDamagedHistoryAsync(ICommandEngine? engine = null)
    {
        BothPorts node = await BothPorts.StartAsync(usual => usual with { Commands = engine ?? usual.Commands });
        var damage = new Write(HistoryIndex.KeyOf("config/bad"), [1], ExpiresAt: DateTimeOffset.UtcNow.AddYears(1));
        Assert.True((await node.Server.Node.WriteAsync(damage)).IsAcknowledged);
        return node;
    }

    // Holds a script back on the command thread, so that the next writes share a batch.
    private sealed class HeldEngine : ICommandEngine
    {
        private readonly CommandEngine _engine = new();

        public TaskCompletionSource? Hold { get; set; }

        public TaskCompletionSource IsHeld { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

        public bool IsValid(Command command) => _engine.IsValid(command);

        public byte[]? Resume(DeferredTask task, KeySpace keys, ILogger logger) => _engine.Resume(task, keys, logger);

        public CommandResult Execute(Command command, KeySpace keys)
        {
            if (command.Cost == CostClass.Script)
            {
                IsHeld.TrySetResult();
                Hold?.Task.Wait(Eventually.Timeout);
            }

            return _engine.Execute(command, keys);
        }
    }
}
