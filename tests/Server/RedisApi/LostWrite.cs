using Diststore.Cluster.Nodes;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Writes;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.Server.Tests.RedisApi;

/// <summary>
/// Loses the answer to one request, and holds its fence back until its sender's time is up. So the client gets UNKNOWN.
/// </summary>
/// <param name="portTime">The clock of the port. Its timers must fire.</param>
/// <param name="isLost">Selects the request. The first match is lost.</param>
internal sealed class LostWrite(TestTime portTime, Predicate<CommandRequest> isLost)
{
    private readonly TaskCompletionSource _mayFence = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <summary>True if the request has reached the primary.</summary>
    public bool HasRun { get; init; }

    /// <summary>The request, which a test can deliver late.</summary>
    public CommandRequest? Request { get; private set; }

    public void LetFencePass() => _mayFence.TrySetResult();

    public SlowStore StoreOf(Node node) => new(node) { OnWrite = request => WriteAsync(node, request) };

    private async Task<WriteResult> WriteAsync(Node node, CommandRequest request)
    {
        if (Request is null && isLost(request))
        {
            Request = request;
            if (HasRun)
            {
                await node.WriteAsync(request);
            }

            return SlowStore.Unknown;
        }

        if (request.IsRepeat && !_mayFence.Task.IsCompleted)
        {
            portTime.Advance(RedisTestServer.Times.MaxWait);
            await _mayFence.Task;
        }

        return await node.WriteAsync(request);
    }
}
