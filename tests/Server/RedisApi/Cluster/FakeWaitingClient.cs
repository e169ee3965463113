using Diststore.RedisApi.Cluster;
using Diststore.RedisApi.Sessions;
using Diststore.Server.Calls;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.Server.Tests.RedisApi.Cluster;

/// <summary>A client that gives its pipelines directly to the senders of a process.</summary>
internal sealed class FakeWaitingClient(RedisServices services) : IWaitingClient
{
    public bool HasLeft { get; set; }

    public bool HasGivenUp(bool isDelayed) => isDelayed && HasLeft;

    public async Task<PipelineOutcome> WriteAsync(
        string[] commands,
        TimeSpan expectedCost = default,
        bool isLarge = false
    )
    {
        RequestWait wait = services.Writes.Calls.BeginWrite(this);
        Task<FencedResult> sending = services.Writes.SendAsync(
            [.. commands.Select(TestCommands.Parse)],
            wait,
            new SendOptions(expectedCost, isLarge)
        );
        return await services.Cluster.WithReceiversAsync(
            PipelineOutcome.Of(await sending.WaitAsync(Eventually.Timeout)),
            wait
        );
    }

    /// <summary>Returns the reply to a write, or its failure.</summary>
    public async Task<string> AskAsync(string command, bool isLarge = false)
    {
        PipelineOutcome outcome = await WriteAsync([command], isLarge: isLarge);
        return outcome.Failure?.Text ?? outcome.Result!.Results[0].Text();
    }
}
