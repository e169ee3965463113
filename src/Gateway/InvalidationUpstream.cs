using Diststore.Core.Model.Protocol;

namespace Diststore.Gateway;

/// <summary>
/// The source of invalidations for the gateway's local cache. Polls the same node until a poll fails, and then chooses
/// another node. Not thread-safe.
/// </summary>
internal sealed partial class InvalidationUpstream(
    NodePool nodes,
    TimeProvider time,
    ILogger<InvalidationUpstream> logger
)
{
    private ClusterNode? _polledNode;
    private string? _lastLoggedNode;

    /// <summary>Polls the chosen node. Returns null if the poll failed; the next call uses another node.</summary>
    public async Task<GatewayInvalidationReply?> PollAsync(GatewayInvalidationRequest request, TimeSpan timeout)
    {
        if (_polledNode is null || !IsUsable(_polledNode))
        {
            _polledNode = nodes.Next();
        }

        if (_polledNode is not { } node)
        {
            return null;
        }

        try
        {
            Task<GatewayInvalidationReply?> poll = node.Grain.GetGatewayInvalidationsAsync(request);
            GatewayInvalidationReply? reply = await poll.WaitAsync(timeout, time, node.Ended);
            if (reply is not null)
            {
                LogIfNodeChanged(node.Name);
                return reply;
            }
        }
        catch (Exception exception)
        {
            nodes.Eject(node, isGone: exception is NodeNotFoundException);
            LogPollFailed(node.Name, exception.Message);
        }

        _polledNode = null;
        return null;
    }

    private bool IsUsable(ClusterNode node) => node.IsUsable(time.GetTimestamp()) && nodes.All.Contains(node);

    private void LogIfNodeChanged(string node)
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
