using Diststore.Cluster.Nodes;
using Diststore.Contracts;
using Diststore.Core.Model.Protocol;
using Diststore.Grains;
using Diststore.Silo.Settings;

namespace Diststore.Silo.Hosting;

/// <summary>This node may not join the cluster. The message says why, and what to do.</summary>
internal sealed class JoinRefusedException(string message) : Exception(message);

/// <summary>
/// Ensures that no other live node has the name or the store id of this node, for example after a data directory was
/// copied. A silo with this node's name may also be a former incarnation that is dead, but not yet declared dead. So
/// only a reply to a ping proves a duplicate; without a reply, the check waits and tries again.
/// </summary>
internal sealed class DuplicateNodeCheck(
    IGrainFactory grains,
    ClusterMembers members,
    ILocalSiloDetails local,
    Node node,
    SiloSettings settings,
    TimeProvider time
)
{
    /// <summary>The longest wait for a former incarnation of this node to stop, or to be declared dead.</summary>
    public static readonly TimeSpan FormerIncarnationTimeout = TimeSpan.FromSeconds(30);

    // If a node with another name does not reply, its store id is unknown and could equal this node's. After this time,
    // the check ignores such a node, because a live node would have replied by then.
    private static readonly TimeSpan SilenceTimeout = TimeSpan.FromSeconds(5);

    private static readonly TimeSpan ReplyTimeout = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan WatchPeriod = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(250);

    /// <summary>Returns when this node may join the cluster.</summary>
    /// <exception cref="JoinRefusedException">Another node has this node's name or store id.</exception>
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
    /// While the node runs, keeps checking for another node with the same name, because two nodes that join at the same
    /// time may not see each other in <see cref="RunAsync"/>. Returns the error message if this node must give up its
    /// name, or null when <paramref name="stopping"/> is cancelled.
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

    // Looks once for another node with this node's name or store id. Returns null if this node may join.
    private async Task<Problem?> FindDuplicateAsync(bool ignoresSilentNodes)
    {
        MemberSet current = members.Current;
        Problem? nameProblem = null;
        foreach (SiloAddress duplicate in current.DuplicateSilos)
        {
            // A running node always keeps its name. Of two nodes that are starting, the one that joined first keeps the
            // name.
            PingReply? reply = await PingAsync(MemberSet.KeyOf(duplicate));
            if (reply is { IsStarting: true } && !HasPrecedenceOverThisNode(duplicate))
            {
                continue;
            }

            // The name may soon be free: the other node may be leaving, or be dead and not yet declared dead.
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

    // Of two silos with the same name, only one may keep the name. Returns true if that is the other silo.
    private bool HasPrecedenceOverThisNode(SiloAddress other) => MemberSet.HasPrecedenceOver(other, local.SiloAddress);

    private string NameTakenMessage(SiloAddress duplicate) =>
        $"Another node named {node.Name} runs at {duplicate.Endpoint}. "
        + "Stop it, or set Diststore:Node:Name to another name.";

    // Returns null if there is no reply. grainKey is normally a node's name. To address one of several silos with the
    // same name, pass the result of MemberSet.KeyOf.
    private async Task<PingReply?> PingAsync(string grainKey)
    {
        try
        {
            return await grains.GetGrain<IPeerGrain>(grainKey).PingAsync(write: false).WaitAsync(ReplyTimeout, time);
        }
        catch (Exception)
        {
            // A failed ping does not prove that the other node is dead. Only Orleans' membership decides that.
            return null;
        }
    }

    // A reason why this node may not join. If IsCertain is false, the problem may go away, so RunAsync checks again.
    private sealed record Problem(string Message, bool IsCertain);
}
