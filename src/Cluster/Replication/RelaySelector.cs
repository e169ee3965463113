using Diststore.Cluster.Context;
using Diststore.Core.Model.Protocol;

namespace Diststore.Cluster.Replication;

/// <summary>
/// Selects a <see cref="Relay"/> while this node does not reach the primary, but another node does.
/// <see cref="NodeContext.Node"/> then sends every call for the primary through the relay. Node scheduler only.
/// </summary>
internal sealed class RelaySelector(NodeContext context, ViewTracker views)
{
    // The maximum number of nodes that one round tries as the relay. Later rounds try other nodes.
    private const int MaxCandidates = 3;

    // The node gives up a working relay only after this many direct replies in a row. Otherwise the node would return
    // again and again to a link that loses most packets.
    private const int RoundsBeforeDirect = 3;

    private static readonly TimeSpan RoundPause = TimeSpan.FromMilliseconds(250);

    private bool _isRunning;
    private int _directRounds; // rounds in a row with a direct reply
    private int _nextCandidate; // the index among the other members at which the round-robin choice starts

    /// <summary>Starts to look for a relay, because a call to the primary has failed.</summary>
    public void OnPrimaryFailed()
    {
        if (!_isRunning)
        {
            _isRunning = true;
            context.Supervise(RunAsync());
        }
    }

    private async Task RunAsync()
    {
        do
        {
            await RunRoundAsync(views.Newest!.Primary.Name);
            await context.Delay(RoundPause);
        } while (context.PrimaryCalls.Relay is not null);
        _isRunning = false;
    }

    private async Task RunRoundAsync(string primary)
    {
        if (context.PrimaryCalls.Relay is { } former && former.Primary != primary)
        {
            EndRelay(primary);
        }

        if (primary == context.Name)
        {
            return;
        }

        // The direct ping and the pings through the candidates start together. Otherwise a primary that pauses briefly
        // could miss the direct ping and answer a later relayed one, and the direct link would seem to be cut.
        Task<PingReply?> directPing = PingAsync(primary, () => context.Transport.Node(primary));
        string[] candidates = NextCandidates(primary);
        PingReply?[] replies = await Task.WhenAll(
            candidates.Select(relay => PingAsync(primary, () => context.Transport.NodeThrough(relay, primary)))
        );
        string? workingRelay = candidates.Where((_, i) => replies[i] is not null).FirstOrDefault();
        bool hasDirectReply = await directPing is not null;
        _directRounds = hasDirectReply ? _directRounds + 1 : 0;
        if (views.Newest!.Primary.Name != primary)
        {
            return;
        }

        if (hasDirectReply)
        {
            // NextCandidates puts the present relay first. So if that relay still works, it is workingRelay.
            bool keepsRelay = workingRelay == context.PrimaryCalls.Relay?.Name && _directRounds < RoundsBeforeDirect;
            if (context.PrimaryCalls.Relay is not null && !keepsRelay)
            {
                EndRelay(primary);
            }
        }
        else if (workingRelay is not null && workingRelay != context.PrimaryCalls.Relay?.Name)
        {
            context.PrimaryCalls.Relay = new Relay(workingRelay, primary);
            context.PrimaryCalls.EndEarlierCallsTo(primary);
            context.Log.Relaying(primary, workingRelay);
            context.Events.Relaying(primary, workingRelay);
        }
    }

    private void EndRelay(string primary)
    {
        context.PrimaryCalls.Relay = null;
        context.Log.RelayEnded(primary);
        context.Events.RelayEnded();
    }

    // In the order of preference: the present relay, the other master, then the other members in turn.
    private string[] NextCandidates(string primary)
    {
        string[] others = [.. context.Transport.Members.Where(name => name != primary && name != context.Name)];
        _nextCandidate++;
        if (_nextCandidate >= others.Length)
        {
            _nextCandidate = 0;
        }

        string?[] preferredNames = [context.PrimaryCalls.Relay?.Name, views.Newest!.Other?.Name];
        IEnumerable<string> preferred = preferredNames.OfType<string>().Intersect(others);

        // Appending all members again wraps around the end of the list. Union removes the duplicates.
        IEnumerable<string> roundRobin = others.Skip(_nextCandidate).Concat(others);
        return [.. preferred.Union(roundRobin).Take(MaxCandidates)];
    }

    private Task<PingReply?> PingAsync(string primary, Func<PeerCalls> route) =>
        context.CallAsync(primary, () => route().Peer.PingAsync(write: false));
}
