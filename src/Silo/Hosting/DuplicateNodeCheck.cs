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
/// copied. Only a reply proves a duplicate. The check waits for a former incarnation that has not ended yet.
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
    public static readonly TimeSpan Timeout = TimeSpan.FromSeconds(30);

    // The limit for waiting for a silent node that may have the same store. By then it has replied or is declared dead.
    private static readonly TimeSpan SilenceTimeout = TimeSpan.FromSeconds(5);

    private static readonly TimeSpan ReplyTimeout = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan Period = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(250);

    /// <summary>Returns when this node may take part.</summary>
    /// <exception cref="JoinRefusedException">Another node has its name or its store.</exception>
    public async Task RunAsync(CancellationToken stopping)
    {
        long began = time.GetTimestamp();
        while (await FindOtherAsync(time.GetElapsedTime(began) > SilenceTimeout) is { } problem)
        {
            if (problem.IsCertain || time.GetElapsedTime(began) > Timeout)
            {
                throw new JoinRefusedException(problem.Message);
            }

            await Task.Delay(Pause, time, stopping);
        }
    }

    /// <summary>
    /// Repeats the check for the name, because nodes that join together may miss each other. Returns a problem, or null
    /// if it was stopped.
    /// </summary>
    public async Task<string?> WatchAsync(CancellationToken stopping)
    {
        try
        {
            using var timer = new PeriodicTimer(Period, time);
            while (await timer.WaitForNextTickAsync(stopping))
            {
                foreach (
                    SiloAddress namesake in members.Current.DuplicateSilos.Where(other =>
                        MemberSet.HasPrecedenceOver(other, local.SiloAddress)
                    )
                )
                {
                    if (
                        await PingAsync(MemberSet.KeyOf(namesake)) is { IsLeaving: false } reply
                        && reply.Id.IncarnationId != node.Id.IncarnationId
                    )
                    {
                        return NameTaken(namesake);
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

    // A running node always wins. Of two nodes that are starting, the one that joined first wins.
    private async Task<Problem?> FindOtherAsync(bool ignoresSilence)
    {
        MemberSet current = members.Current;
        Problem? silent = null;
        foreach (SiloAddress namesake in current.DuplicateSilos)
        {
            PingReply? reply = await PingAsync(MemberSet.KeyOf(namesake));
            if (reply is not { IsStarting: true } || MemberSet.HasPrecedenceOver(namesake, local.SiloAddress))
            {
                // Without a reply, the other node may be dead and not yet declared so.
                silent = new Problem(NameTaken(namesake), IsCertain: reply is { IsLeaving: false });
                if (silent.IsCertain)
                {
                    return silent;
                }
            }
        }

        string[] others = [.. current.Names.Where(name => name != node.Name)];
        PingReply?[] replies = await Task.WhenAll(others.Select(PingAsync));
        PingReply? twin = replies.OfType<PingReply>().FirstOrDefault(reply => reply.Id.StoreId == node.Id.StoreId);
        if (silent is null && !ignoresSilence && Array.IndexOf(replies, null) is >= 0 and var first)
        {
            silent = new Problem(
                $"{others[first]} does not reply, and may use the data in {settings.DataPath} too.",
                IsCertain: false
            );
        }

        return twin is null
            ? silent
            : new Problem(
                $"The data in {settings.DataPath} belongs to {twin.Id.Name}, which runs at {current.EndpointOf(twin.Id.Name)}. Two nodes cannot use "
                    + "copies of one data directory. Set Diststore:Data:Path to another directory.",
                IsCertain: !twin.IsLeaving
            );
    }

    private string NameTaken(SiloAddress namesake) =>
        $"Another node named {node.Name} runs at {namesake.Endpoint}. Stop it, or set Diststore:Node:Name to another name.";

    private async Task<PingReply?> PingAsync(string key)
    {
        try
        {
            return await grains.GetGrain<IPeerGrain>(key).PingAsync(write: false).WaitAsync(ReplyTimeout, time);
        }
        catch (Exception)
        {
            // The membership decides whether the node is dead.
            return null;
        }
    }

    private sealed record Problem(string Message, bool IsCertain);
}
