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
    private string? _logged;

    /// <summary>Polls the node. Returns null if that failed; the next call uses another node.</summary>
    public async Task<GatewayInvalidationReply?> PollAsync(GatewayInvalidationRequest request, TimeSpan timeout)
    {
        bool stays =
            _node is { IsLeaving: false } before
            && !before.IsEjected(time.GetTimestamp())
            && nodes.All.Contains(before);
        _node = stays ? _node : nodes.Next();
        if (_node is not { } node)
        {
            return null;
        }

        try
        {
            if (
                await node.Grain.GetGatewayInvalidationsAsync(request).WaitAsync(timeout, time, node.Ended) is { } reply
            )
            {
                LogOnce(node.Name);
                return reply;
            }
        }
        catch (Exception exception)
        {
            nodes.Eject(node, isGone: exception is NodeNotFoundException);
            LogLost(node.Name, exception.Message);
        }

        _node = null;
        return null;
    }

    private void LogOnce(string node)
    {
        if (node != _logged)
        {
            _logged = node;
            LogFollowing(node);
        }
    }

    [LoggerMessage(2041, LogLevel.Information, "Polling {Node} for invalidations.")]
    private partial void LogFollowing(string node);

    [LoggerMessage(2040, LogLevel.Debug, "Polling {Node} for invalidations failed: {Reason}")]
    private partial void LogLost(string node, string reason);
}
