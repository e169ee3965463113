using Diststore.Core.Model.Protocol;

namespace Diststore.Gateway;

/// <summary>Polls one node for invalidations until it fails, then another one. Not thread-safe.</summary>
internal sealed partial class InvalidationUpstream(
    NodePool nodes,
    TimeProvider time,
    ILogger<InvalidationUpstream> logger
)
{
    private ClusterNode? _node;
    private string? _lastLoggedNode;

    /// <summary>Polls the node. Returns null if that failed; the next call uses another node.</summary>
    public async Task<GatewayInvalidationReply?> PollAsync(GatewayInvalidationRequest request, TimeSpan timeout)
    {
        if (_node is null || !IsUsable(_node))
        {
            _node = nodes.Next();
        }

        if (_node is not { } node)
        {
            return null;
        }

        try
        {
            Task<GatewayInvalidationReply?> poll = node.Grain.GetGatewayInvalidationsAsync(request);
            GatewayInvalidationReply? reply = await poll.WaitAsync(timeout, time, node.Ended);
            if (reply is not null)
            {
                LogIfChanged(node.Name);
                return reply;
            }
        }
        catch (Exception exception)
        {
            nodes.Eject(node, isGone: exception is NodeNotFoundException);
            LogPollFailed(node.Name, exception.Message);
        }

        _node = null;
        return null;
    }

    private bool IsUsable(ClusterNode node) =>
        !node.IsLeaving && !node.IsEjected(time.GetTimestamp()) && nodes.All.Contains(node);

    private void LogIfChanged(string node)
    {
        if (node != _lastLoggedNode)
        {
            _lastLoggedNode = node;
            LogPolling(node);
        }
    }

    [LoggerMessage(2041, LogLevel.Information, "Polling {Node} for invalidations.")]
    private partial void LogPolling(string node);

    [LoggerMessage(2040, LogLevel.Debug, "Polling {Node} for invalidations failed: {Reason}")]
    private partial void LogPollFailed(string node, string reason);
}
