using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Writes;
using Diststore.Redis;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;
using Microsoft.Extensions.Logging;

namespace Diststore.Server.Tests.RedisApi.Cluster;

/// <summary>
/// On a busy machine, the first attempt of a script takes longer than its sender waits for the answer. The script
/// changes nothing in that attempt.
/// </summary>
public sealed class SlowAttemptTests : ICommandEngine
{
    private const int MaxLostAnswers = 4;

    private static readonly TimeSpan AttemptTime = TimeSpan.FromSeconds(5);

    private readonly CommandEngine _engine = new();
    private readonly TestTime _time = new() { HasSystemTimers = true };
    private readonly List<string> _runs = [];

    bool ICommandEngine.IsValid(Command command) => _engine.IsValid(command);

    byte[]? ICommandEngine.Resume(DeferredTask task, KeySpace keys, ILogger logger) =>
        _engine.Resume(task, keys, logger);

    CommandResult ICommandEngine.Execute(Command command, KeySpace keys)
    {
        if (command.Name == "EVALSHA")
        {
            _runs.Add(keys.Limits.IsLarge ? "large" : "normal");
            _time.Advance(keys.Limits.IsLarge ? TimeSpan.Zero : AttemptTime);
        }

        return _engine.Execute(command, keys);
    }

    [Theory]
    [InlineData("for i = 1, 20 do redis.call('setrange', i, 1e6, 'x') end return 7", "normal large")]
    [InlineData("return 7", "normal")]
    public async Task The_sender_learns_its_result_and_does_not_begin_it_anew(string script, string runs)
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync(
            settings: static usual => usual with { LargeLimits = CommandLimits.Large(Eventually.Timeout, 128 << 20) },
            services: usual => usual with { Commands = this },
            store: node => new SlowStore(node) { OnWrite = request => LoseLateAnswerAsync(node.WriteAsync, request) },
            portTime: AwakeTime.Clock,
            nodeTime: _time
        );
        using Wire client = await server.ConnectAsync();
        string digest = await client.AskAsync($"SCRIPT LOAD {Wire.Quote(script)}");

        Assert.Equal(":7", await client.AskAsync($"EVALSHA {digest} 0"));
        Assert.Equal(runs, string.Join(' ', _runs));
    }

    private async Task<WriteResult> LoseLateAnswerAsync(
        Func<CommandRequest, CancellationToken, ValueTask<WriteResult>> write,
        CommandRequest request
    )
    {
        long sentAt = _time.GetTimestamp();
        WriteResult result = await write(request, CancellationToken.None);
        bool isLate = _time.GetElapsedTime(sentAt) >= AttemptTime && _runs.Count < MaxLostAnswers;
        return isLate ? SlowStore.Unknown : result;
    }
}
