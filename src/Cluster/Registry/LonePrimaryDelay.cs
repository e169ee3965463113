using Diststore.Core.Model;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;

namespace Diststore.Cluster.Registry;

/// <summary>
/// Delays a view that takes the second disk from a primary, while most voters have no running node. A voter answers
/// seconds before its node has joined, and for a moment after that node has stopped. Its vote must not store a view that
/// lacks a witness only because that very node is away. No witness can be added later. Registry scheduler only.
/// </summary>
/// <param name="transport">Knows the members.</param>
/// <param name="ping">Pings a node without a write. Returns null if it does not reply.</param>
/// <param name="limit">The longest delay.</param>
/// <param name="time">The clock.</param>
internal sealed class LonePrimaryDelay(
    ITransport transport,
    Func<string, Task<PingReply?>> ping,
    TimeSpan limit,
    TimeProvider time
)
{
    // After this time without an attempt, the voters had no majority, and the next attempt begins a new delay.
    private static readonly TimeSpan MaxPause = TimeSpan.FromSeconds(10);

    private (long First, long Last)? _attempts; // timestamps

    /// <summary>Returns true if <paramref name="next"/> must not replace <paramref name="view"/> yet.</summary>
    public async Task<bool> DelaysAsync(MasterView? view, MasterView next, FailureDetector detector)
    {
        bool takesSecondDisk = view?.Partner is not null && next.Partner is null && next.Timeline == view.Timeline;
        if (!takesSecondDisk || await DoMostVotersRunAsync(detector))
        {
            return false;
        }

        long now = time.GetTimestamp();
        long first = _attempts is { } earlier && time.GetElapsedTime(earlier.Last) < MaxPause ? earlier.First : now;
        _attempts = (first, now);
        return time.GetElapsedTime(first) < limit;
    }

    // A node counts only if the detector knows it. Otherwise the view was made without considering it as the witness.
    private async Task<bool> DoMostVotersRunAsync(FailureDetector detector)
    {
        if (!detector.RecentReplies.Any())
        {
            return false; // a new registry does not know yet how many voters there are
        }

        int voters = WitnessPolicy.CountVoters(detector.RecentReplies);
        if (voters < VoterReport.MinToSpareOne)
        {
            return true;
        }

        List<Task<PingReply?>> pings = [.. transport.Members.Select(ping)];
        int running = 0;
        while (pings.Count > 0 && running <= voters / 2)
        {
            Task<PingReply?> ended = await Task.WhenAny(pings);
            pings.Remove(ended);
            if (await ended is { Voters: not null, IsLeaving: false } reply)
            {
                running += detector.RecentReplies.Count(known => known.Id == reply.Id);
            }
        }

        return running > voters / 2;
    }
}
