using Diststore.Core.Concurrency;

namespace Diststore.Cluster.Paxos;

/// <summary>
/// Reads and changes the cluster metadata by asking a majority of its voters, as the proposer of CASPaxos. A value is
/// chosen once a majority has accepted it. Callers must not run two changes at once. Runs only on the voter's
/// scheduler.
/// </summary>
/// <remarks>
/// <see cref="RunRoundAsync"/> is the round of the paper (D. Rystsov, 2018, arXiv:1802.07000). The paper's acceptor is
/// a <see cref="Voter"/>, and its change function is the <c>edit</c>. Three things differ from the paper. A value that
/// is known to be chosen is not proposed again. The set of voters is a part of the value, and changes by two majorities
/// (<see cref="ChangeInProgress"/>), whereas section 2.3 reconfigures each proposer from outside. And the messages
/// carry write counts, which reveal a restored disk.
/// </remarks>
/// <param name="context">The voter's services.</param>
/// <param name="calls">Calls the voters.</param>
/// <param name="discovery">Finds the voters.</param>
/// <param name="ownVoter">The voter of this process.</param>
internal sealed class Proposer(VoterContext context, VoterCalls calls, VoterDiscovery discovery, Voter ownVoter)
{
    private static readonly TimeSpan FirstPause = TimeSpan.FromMilliseconds(20);
    private static readonly TimeSpan MaxPause = TimeSpan.FromMilliseconds(500);

    private long _highestBallotNumber;

    private enum RoundResult
    {
        Chosen,
        VotersChanged, // the newest value names other voters, so the next round must ask those
        Preempted, // a majority has answered, but some of it has promised a higher ballot
        NoQuorum, // no majority has answered
    }

    /// <summary>
    /// Reads the current value without a Paxos round. Returns null if no majority agrees on a value, or if the voters
    /// have changed or are changing. The caller must then run a Paxos round with <see cref="ChangeAsync"/>.
    /// </summary>
    public async Task<MetadataValue?> TryReadAsync()
    {
        if (ownVoter.ChosenVoters?.Voters is not { } voters)
        {
            return null;
        }

        VoterReply[] replies = await ReadAcceptedAsync(voters);
        if (!IsChosen(voters, replies))
        {
            return null;
        }

        MetadataValue value = replies[0].Value!;
        bool areVotersUnchanged = value.Voters == voters && voters.Leaving.Length == 0;
        return areVotersUnchanged ? value : null;
    }

    /// <summary>Returns whether a majority of these voters answers, and may vote.</summary>
    public async Task<bool> IsMajorityVotingAsync(VoterSet voters) =>
        IsGranted(voters, await ReadAcceptedAsync(voters));

    /// <summary>Changes the value and returns the chosen one.</summary>
    /// <param name="edit">
    /// Returns the changed value, or its argument if nothing is to change. After a failed attempt the function is
    /// called again, and its argument may then include the change already.
    /// </param>
    /// <exception cref="MetadataUnavailableException">No majority answers in time. The outcome is unknown.</exception>
    public async Task<MetadataValue> ChangeAsync(Func<MetadataValue, MetadataValue> edit)
    {
        var change = new ChangeInProgress(edit) { VotersToAsk = ownVoter.ChosenVoters?.Voters };
        long began = context.Time.GetTimestamp();
        TimeSpan pause = FirstPause;
        while (true)
        {
            // The search may adopt a newer generation, and then discards this voter's state.
            change.VotersToAsk ??= await discovery.FindVotersAsync();
            RoundResult result = await RunRoundAsync(change);
            if (change.IsComplete)
            {
                return change.Chosen!;
            }

            if (context.Time.GetElapsedTime(began) > context.Timeouts.Retries)
            {
                // The caller's change has succeeded, and only the last steps of a change of the voters remain. A
                // later round completes them.
                if (change.Chosen is { } chosen)
                {
                    return chosen;
                }

                IEnumerable<VoterId> silent = change.VotersToAsk!.All.Intersect(calls.SilentVoters);
                throw new MetadataUnavailableException(VoterAdvice.NoMajorityWithout(silent));
            }

            if (result is RoundResult.Preempted or RoundResult.NoQuorum)
            {
                await Task.Delay(pause * context.Random.NextDouble(), context.Time);
                pause = (pause * 2).AtMost(MaxPause);
            }

            // The next attempt looks for the voters only if they were silent, because the search waits for each one.
            if (result == RoundResult.NoQuorum)
            {
                change.VotersToAsk = null;
            }
        }
    }

    // Runs one Paxos round with a new ballot: collects promises, then asks the voters to accept the next value.
    private async Task<RoundResult> RunRoundAsync(ChangeInProgress change)
    {
        // Prepare: each voter promises to refuse lower ballots, and returns the value that it accepted last.
        VoterSet asked = change.VotersToAsk!;
        _highestBallotNumber++;
        var ballot = new Ballot(_highestBallotNumber, ownVoter.Incarnation);
        VoterReply[] promises = await AskAsync(asked, (voter, id) => voter.PrepareAsync(id, ballot));
        if (!IsGranted(asked, promises))
        {
            return FailureOf(asked, promises);
        }

        // If the newest value names other voters than the asked ones, the next round must ask the voters that it names.
        // There is one exception, asked.AfterChange: the value that ends a change of the voters names only the new
        // members, but the leaving voters must accept that value too.
        MetadataValue? newest = promises.MaxBy(static reply => reply.Accepted)!.Value;
        if (newest is not null && newest.Voters != asked && newest.Voters != asked.AfterChange)
        {
            change.VotersToAsk = newest.Voters;
            return RoundResult.VotersChanged;
        }

        // Apply the change to the value with the highest ballot, or to the first value if no voter has accepted one.
        MetadataValue next = change.Next(newest ?? discovery.FirstValue(asked));
        bool isChosenAlready = ReferenceEquals(next, newest) && IsChosen(asked, promises);
        if (!isChosenAlready)
        {
            // Accept: each voter stores the value, unless it has promised a higher ballot meanwhile.
            IReadOnlyDictionary<Guid, long> writeCounts = ownVoter.WriteCountsOf(next.Voters);
            var allCallsEnded = new TaskCompletionSource();
            VoterReply[] accepted = await AskAsync(
                asked,
                (voter, id) => voter.AcceptAsync(id, ballot, next, writeCounts),
                allCallsEnded
            );
            if (!IsGranted(asked, accepted))
            {
                return FailureOf(asked, accepted);
            }

            _ = SendWriteCountsAsync(asked, next.Voters, allCallsEnded.Task);
        }

        // The value is chosen. A failure to write this process' own state is ignored, because a majority has the value.
        await calls.CallOwnOrNullAsync(voter => voter.RememberChosenVotersAsync(ballot, next));
        change.OnChosen(next);
        return RoundResult.Chosen;
    }

    // Sends the voters each other's write counts (how often each has written its state to disk) after a change. With
    // these counts, Voter.TryStartVotingOnceAsync detects a disk that was restored to a state before this change. The
    // change does not wait for this method.
    private async Task SendWriteCountsAsync(VoterSet asked, VoterSet next, Task allCallsEnded)
    {
        await allCallsEnded;
        IReadOnlyDictionary<Guid, long> writeCounts = ownVoter.WriteCountsOf(next);
        await AskAsync(asked, (voter, id) => voter.SaveWriteCountsAsync(id, writeCounts));
    }

    private Task<VoterReply[]> ReadAcceptedAsync(VoterSet voters) =>
        AskAsync(voters, static (voter, id) => voter.ReadAcceptedAsync(id));

    // Calls all voters, and returns their replies once these are a majority or all calls have ended. Refusals count
    // too. Otherwise a refused ballot would wait for a frozen voter. Calls that have not ended by then continue in the
    // background. The last call to end completes allCallsEnded.
    private async Task<VoterReply[]> AskAsync(
        VoterSet voters,
        Func<IVoter, Guid, Task<VoterReply>> call,
        TaskCompletionSource? allCallsEnded = null
    )
    {
        var replies = new Dictionary<Guid, VoterReply>();
        var majorityOrAllEnded = new TaskCompletionSource();
        VoterId[] all = [.. voters.All];
        int pendingCalls = all.Length;
        foreach (VoterId voter in all)
        {
            _ = AskOneAsync(voter);
        }

        await majorityOrAllEnded.Task;
        return [.. replies.Values];

        async Task AskOneAsync(VoterId voter)
        {
            string address = discovery.AddressOf(voter);
            VoterReply? reply = await calls.CallOrNullAsync(address, called => call(called, voter.Id), isVote: true);
            pendingCalls--;
            // A reply with another id comes from a process that is not this voter, or may not vote yet.
            bool hasAnswered = reply?.Voter == voter.Id;
            calls.OnContact(voter, hasAnswered);
            if (hasAnswered)
            {
                calls.EndOutage(address);
                ownVoter.RememberWriteCount(voter.Id, reply!.WriteCount);

                // A refusal is the paper's "conflict". The next ballot must exceed the promised one.
                _highestBallotNumber = Math.Max(_highestBallotNumber, reply.Promised.Number);
                replies[voter.Id] = reply;
            }

            if (pendingCalls == 0)
            {
                allCallsEnded?.TrySetResult();
            }

            if (pendingCalls == 0 || voters.HasMajority(replies.Keys.ToHashSet()))
            {
                majorityOrAllEnded.TrySetResult();
            }
        }
    }

    private static bool HasMajority(VoterSet voters, VoterReply[] replies) =>
        voters.HasMajority(replies.Select(static reply => reply.Voter).ToHashSet());

    private static bool IsGranted(VoterSet voters, VoterReply[] replies) =>
        HasMajority(voters, replies) && replies.All(static reply => reply.IsGranted);

    private static RoundResult FailureOf(VoterSet voters, VoterReply[] replies) =>
        HasMajority(voters, replies) ? RoundResult.Preempted : RoundResult.NoQuorum;

    // True if a majority has accepted a value at the same ballot.
    private static bool IsChosen(VoterSet voters, VoterReply[] replies) =>
        IsGranted(voters, replies)
        && replies.All(reply => reply.Accepted == replies[0].Accepted)
        && replies[0].Value is not null;

    // The state of one ChangeAsync across its rounds. A change of a document needs one successful round.
    // A change of the voters takes three more rounds, as in Raft's joint consensus:
    // 1. The members and the leaving voters accept the value that names both.
    // 2. They accept the value that names only the members.
    // 3. The members alone confirm that value.
    private sealed class ChangeInProgress(Func<MetadataValue, MetadataValue> edit)
    {
        private VoterSet? _lastChosenBy; // the voters of the last successful round

        /// <summary>The voters to ask next; null if they are unknown.</summary>
        public VoterSet? VotersToAsk { get; set; }

        /// <summary>The chosen value with the caller's change.</summary>
        public MetadataValue? Chosen { get; private set; }

        public bool IsComplete { get; private set; }

        /// <summary>Returns the value to propose, given the newest accepted one.</summary>
        public MetadataValue Next(MetadataValue value)
        {
            // VoterSet.AfterChange is not null while the voters are changing. This round is then step 1 or 2 in the
            // comment of this class, and does not apply the caller's edit.
            if (VotersToAsk!.AfterChange is { } completed)
            {
                bool isJointValueChosen = _lastChosenBy == VotersToAsk;
                return isJointValueChosen ? value with { Voters = completed } : value;
            }

            return Chosen is null ? edit(value) : value;
        }

        /// <summary>Records that a majority of the asked voters has accepted a value.</summary>
        public void OnChosen(MetadataValue value)
        {
            // Only a round outside a change of the voters has applied the caller's edit. If that edit names other
            // voters, the three steps in the comment of this class must follow.
            if (VotersToAsk!.AfterChange is null)
            {
                Chosen ??= value;
                IsComplete = value.Voters == VotersToAsk;
            }

            _lastChosenBy = VotersToAsk;
            VotersToAsk = value.Voters;
        }
    }
}
