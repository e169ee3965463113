using System.Text;
using Diststore.Cluster.Paxos;
using Diststore.Core.Concurrency;
using Diststore.Server.Settings;

namespace Diststore.Silo.Voters;

/// <summary>
/// Lets one node at a time make a planned restart. The permit is a document of the cluster metadata, which has the name
/// of its holder, or is empty.
/// </summary>
/// <param name="node">The name of the node that restarts.</param>
/// <param name="metadata">Reads and changes the document.</param>
/// <param name="transport">Connects to single voters.</param>
/// <param name="time">The clock.</param>
internal sealed class RestartPermit(string node, MetadataClient metadata, IVoterTransport transport, TimeProvider time)
{
    private static readonly TimeSpan PollPeriod = TimeSpan.FromSeconds(1);

    // Each waiter measures this time itself, so the clocks of the machines need not agree.
    private static readonly TimeSpan TakeoverTime = TimeSpan.FromMinutes(15);

    // Allows for the restart of a cluster's only voter.
    private static readonly TimeSpan VotersTimeout = TimeSpan.FromMinutes(2);

    /// <summary>Returns the name of the node that has the permit, or an empty text.</summary>
    public static string HolderOf(MetadataDocument permit) => Encoding.UTF8.GetString(permit.Content);

    /// <summary>Waits for the permit, and then until the voters can spare this node.</summary>
    /// <param name="ownVoter">The voter id of the node's process; null if it is unknown.</param>
    /// <param name="report">Gets sentences for the operator.</param>
    /// <exception cref="ConfigurationException">The voters cannot spare the node. The permit is released.</exception>
    /// <exception cref="MetadataUnavailableException">The node may or may not have the permit.</exception>
    public async Task TakeAsync(Guid? ownVoter, Action<string> report)
    {
        await WaitInQueueAsync(report);

        long takenAt = time.GetTimestamp();
        VoterId[] missing = [];
        await RepeatAsync(async value =>
        {
            missing = await FindMissingVotersAsync(value.Voters, ownVoter);
            return missing.Length == 0 || time.GetElapsedTime(takenAt) >= VotersTimeout;
        });
        if (missing.Length > 0)
        {
            await ReleaseAsync();
            string addresses = string.Join(", ", missing.Select(static voter => voter.Address));
            throw new ConfigurationException(
                $"The voters would have no majority without {node}, because these do not vote: {addresses}. "
                    + "Start or replace them. See 'diststore voters'."
            );
        }
    }

    /// <summary>Releases the permit if this node has it.</summary>
    /// <exception cref="MetadataUnavailableException">The outcome is unknown.</exception>
    public Task ReleaseAsync() =>
        RepeatAsync(async value =>
        {
            MetadataDocument permit = value.Get(DocumentKind.RestartPermit);
            return HolderOf(permit) != node || await TryReplaceAsync(permit, holder: "");
        });

    private Task WaitInQueueAsync(Action<string> report)
    {
        Guid seenTag = Guid.Empty;
        long seenAt = 0;
        return RepeatAsync(async value =>
        {
            MetadataDocument permit = value.Get(DocumentKind.RestartPermit);
            string holder = HolderOf(permit);

            // The holder writes the permit again. Its new tag restarts the time of the waiters, and makes the voters
            // refuse an earlier release that arrives late.
            if (holder.Length == 0 || holder == node)
            {
                return await TryReplaceAsync(permit, node);
            }

            if (permit.Tag != seenTag)
            {
                seenTag = permit.Tag;
                seenAt = time.GetTimestamp();
                report(
                    $"Waiting for the restart of {holder}, for at most {TakeoverTime.TotalMinutes} minutes. "
                        + $"If it is not restarting, run 'diststore release-permit {holder}'."
                );
            }

            return time.GetElapsedTime(seenAt) >= TakeoverTime && await TryReplaceAsync(permit, node);
        });
    }

    // Also returns false if the outcome is unknown. The next read shows the holder.
    private async Task<bool> TryReplaceAsync(MetadataDocument permit, string holder)
    {
        byte[] content = Encoding.UTF8.GetBytes(holder);
        var change = new DocumentChange(Guid.NewGuid(), DocumentKind.RestartPermit, permit.Tag, content);
        ProposalReply reply = await metadata.ChangeAsync(change);
        return reply.Outcome == ProposalOutcome.Done;
    }

    // Returns the voters that do not vote, unless the rest is a majority without this node. So the only voter of a
    // cluster may restart: no other voter is missing.
    private async Task<VoterId[]> FindMissingVotersAsync(VoterSet voters, Guid? ownVoter)
    {
        VoterId[] others = [.. voters.All.Where(voter => voter.Id != ownVoter)];
        bool[] votes = await Task.WhenAll(others.Select(DoesVoteAsync));
        VoterId[] voting = [.. others.Where((_, i) => votes[i])];

        // If the node's id is unknown, the node may be any of these voters.
        HashSet<Guid> remaining = [.. voting.Skip(ownVoter is null ? 1 : 0).Select(static voter => voter.Id)];
        return voters.HasMajority(remaining) ? [] : [.. others.Except(voting)];
    }

    private async Task<bool> DoesVoteAsync(VoterId voter)
    {
        Task<VoterReply> read = transport.At(voter.Address).ReadAcceptedAsync(voter.Id);
        await read.IgnoreFailure();
        return read.IsCompletedSuccessfully && (await read).IsGranted;
    }

    // Calls a step with the current cluster metadata, until the step returns true.
    private async Task RepeatAsync(Func<MetadataValue, Task<bool>> step)
    {
        long answeredAt = time.GetTimestamp();
        while (true)
        {
            try
            {
                if (await step(await metadata.GetAsync()))
                {
                    return;
                }

                answeredAt = time.GetTimestamp();
            }
            catch (MetadataUnavailableException) when (time.GetElapsedTime(answeredAt) < VotersTimeout)
            {
                // A voter may be restarting.
            }

            await Task.Delay(PollPeriod, time);
        }
    }
}
