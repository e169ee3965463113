using Diststore.Contracts;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Nodes;
using Diststore.Grains;
using Diststore.Silo.Settings;

namespace Diststore.Silo.Hosting;

/// <summary>This node may not join the cluster. The message says why, and what to do.</summary>
internal sealed class JoinRefusedException(string message) : Exception(message);

/// <summary>
/// Ensures that no other live node has the name or the store id of this node, for example after a data directory was
/// copied. A silo with this node's name may also be a former incarnation that is dead, but not yet declared so. So only
/// a reply to a ping proves a duplicate; without a reply, the check waits and tries again.
/// </summary>
internal sealed class DuplicateNodeCheck(
    IGrainFactory grains,
    ClusterMembers members,
    ILocalSiloDetails local,
    Node node,
    HostedNodeSettings settings,
    TimeProvider time
)
{
    /// <summary>The limit for waiting until a former incarnation of this node has ended or is declared dead.</summary>
    public static readonly TimeSpan FormerIncarnationTimeout = TimeSpan.FromSeconds(30);

    // A node of another name that does not reply may have the same store id. After this time, the check ignores it,
    // because a live node would have replied by then.
    private static readonly TimeSpan SilenceTimeout = TimeSpan.FromSeconds(5);

    private static readonly TimeSpan ReplyTimeout = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan WatchPeriod = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(250);

    /// <summary>Returns when this node may take part.</summary>
    /// <exception cref="JoinRefusedException">Another node has its name or its store.</exception>
    public async Task RunAsync(CancellationToken stopping)
    {
        long startedAt = time.GetTimestamp();
        while (true)
        {
            bool ignoresSilentNodes = time.GetElapsedTime(startedAt) > SilenceTimeout;
            Problem? problem = await FindDuplicateAsync(ignoresSilentNodes);
            if (problem is null)
            {
                return;
            }

            if (problem.IsCertain || time.GetElapsedTime(startedAt) > FormerIncarnationTimeout)
            {
                throw new JoinRefusedException(problem.Message);
            }

            await Task.Delay(RetryPause, time, stopping);
        }
    }

    /// <summary>
    /// Repeats the check for the name while the node runs, because nodes that join together may miss each other.
    /// Returns the error message if this node must give up its name, or null when <paramref name="stopping"/> is
    /// cancelled.
    /// </summary>
    public async Task<string?> WatchAsync(CancellationToken stopping)
    {
        try
        {
            using var timer = new PeriodicTimer(WatchPeriod, time);
            while (await timer.WaitForNextTickAsync(stopping))
            {
                foreach (SiloAddress duplicate in members.Current.DuplicateSilos.Where(HasPrecedenceOverThisNode))
                {
                    PingReply? reply = await PingAsync(MemberSet.KeyOf(duplicate));
                    if (reply is { IsLeaving: false } && reply.Id.IncarnationId != node.Id.IncarnationId)
                    {
                        return NameTakenMessage(duplicate);
                    }
                }
            }
        }
        catch (OperationCanceledException) when (stopping.IsCancellationRequested)
        {
            // The node stops.
        }

        return null;
    }

    // Looks once for another node with this node's name or store id. Returns null if this node may take part.
    private async Task<Problem?> FindDuplicateAsync(bool ignoresSilentNodes)
    {
        MemberSet current = members.Current;
        Problem? nameProblem = null;
        foreach (SiloAddress duplicate in current.DuplicateSilos)
        {
            // A running node always keeps its name. Of two nodes that are starting, the one that joined first keeps it.
            PingReply? reply = await PingAsync(MemberSet.KeyOf(duplicate));
            if (reply is { IsStarting: true } && !HasPrecedenceOverThisNode(duplicate))
            {
                continue;
            }

            // The name may soon be free: the other node may be leaving, or be dead and not yet declared so.
            bool isRunning = reply is { IsLeaving: false };
            nameProblem = new Problem(NameTakenMessage(duplicate), IsCertain: isRunning);
            if (isRunning)
            {
                return nameProblem;
            }
        }

        string[] others = [.. current.Names.Where(name => name != node.Name)];
        PingReply?[] replies = await Task.WhenAll(others.Select(PingAsync));
        PingReply? sameStore = replies.OfType<PingReply>().FirstOrDefault(reply => reply.Id.StoreId == node.Id.StoreId);
        if (sameStore is not null)
        {
            string owner = sameStore.Id.Name;
            return new Problem(
                $"The data in {settings.DataPath} belongs to {owner}, which runs at {current.EndpointOf(owner)}. "
                    + "Two nodes cannot use copies of one data directory. "
                    + "Set Diststore:Data:Path to another directory.",
                IsCertain: !sameStore.IsLeaving
            );
        }

        if (nameProblem is not null)
        {
            return nameProblem;
        }

        int firstSilent = Array.IndexOf(replies, null);
        if (firstSilent < 0 || ignoresSilentNodes)
        {
            return null;
        }

        return new Problem(
            $"{others[firstSilent]} does not reply, and may use the data in {settings.DataPath} too.",
            IsCertain: false
        );
    }

    // Returns true if the other silo, and not this one, may keep the name that both have.
    private bool HasPrecedenceOverThisNode(SiloAddress other) => MemberSet.HasPrecedenceOver(other, local.SiloAddress);

    private string NameTakenMessage(SiloAddress duplicate) =>
        $"Another node named {node.Name} runs at {duplicate.Endpoint}. "
        + "Stop it, or set Diststore:Node:Name to another name.";

    // Returns null if there is no reply. The grain key is a node's name, or comes from MemberSet.KeyOf, which addresses
    // one of several silos with the same name.
    private async Task<PingReply?> PingAsync(string grainKey)
    {
        try
        {
            return await grains.GetGrain<IPeerGrain>(grainKey).PingAsync(write: false).WaitAsync(ReplyTimeout, time);
        }
        catch (Exception)
        {
            // The membership decides whether the node is dead.
            return null;
        }
    }

    // A reason why this node may not take part. If it is not certain, it may go away, so RunAsync checks again.
    private sealed record Problem(string Message, bool IsCertain);
}
