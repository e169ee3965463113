using Diststore.Cluster.Nodes;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Writes;
using Diststore.Redis.Commands;
using Diststore.Tests.Common.Redis;

namespace Diststore.Server.Tests.RedisApi;

/// <summary>A write of the key "waits" waits for MayEnd. A write of "fails" has an unknown outcome.</summary>
internal sealed class ObservedWrites
{
    private int _extensions;
    private volatile bool _hasWaitingWrite;

    public TaskCompletionSource MayEnd { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

    public bool HasWaitingWrite => _hasWaitingWrite;

    /// <summary>The number of deadlines that the node has postponed.</summary>
    public int Extensions => Volatile.Read(ref _extensions);

    public SlowStore StoreOf(Node node) => new(node) { OnWrite = request => WriteAsync(node, request) };

    private async Task<WriteResult> WriteAsync(Node node, CommandRequest request)
    {
        List<string> keys = request.ListKeys();
        if (keys.Contains("fails"))
        {
            WriteOutcome outcome = request.IsRepeat ? WriteOutcome.PositionExpired : WriteOutcome.Unknown;
            return SlowStore.Unknown with { Outcome = outcome };
        }

        if (keys.Contains("waits"))
        {
            _hasWaitingWrite = true;
            await MayEnd.Task;
        }

        WriteResult result = await node.WriteAsync(request);
        foreach ((Command[] pipeline, PipelineResult done) in request.Pipelines.Zip(result.Pipelines ?? []))
        {
            Interlocked.Add(ref _extensions, pipeline[0] is ExtendAckDeadline ? done.Results.Length : 0);
        }

        return result;
    }
}
