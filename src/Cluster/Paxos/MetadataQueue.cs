using Diststore.Core.Concurrency;

namespace Diststore.Cluster.Paxos;

/// <summary>
/// Reads and changes the cluster metadata for all callers, one Paxos round at a time. Changes that arrive during a
/// round share the next round, so that their ballots do not compete. Runs only on the voter's scheduler.
/// </summary>
internal sealed class MetadataQueue
{
    /// <summary>The maximum number of waiting changes. Further ones fail at once.</summary>
    public const int MaxWaiting = 1000;

    private readonly Proposer _proposer;
    private readonly SingleFlight<MetadataValue> _reads;
    private List<WaitingChange> _waiting = [];
    private bool _isRunning;

    public MetadataQueue(Proposer proposer)
    {
        _proposer = proposer;
        _reads = new SingleFlight<MetadataValue>(ReadAsync);
    }

    /// <summary>Returns the cluster metadata as it was at some time after the call.</summary>
    public Task<MetadataValue> GetAsync() => _reads.NextAsync();

    /// <summary>
    /// Changes the cluster metadata. If <paramref name="change"/> is null, the round only completes changes that other
    /// proposers have begun, and returns the value.
    /// </summary>
    public Task<ProposalReply> ChangeAsync(MetadataChange? change)
    {
        if (_waiting.Count >= MaxWaiting)
        {
            throw new MetadataUnavailableException($"{MaxWaiting} changes are waiting already");
        }

        var waiting = new WaitingChange(change);
        _waiting.Add(waiting);
        if (!_isRunning)
        {
            _isRunning = true;
            _ = RunRoundsAsync();
        }

        return waiting.Reply;
    }

    private async Task<MetadataValue> ReadAsync()
    {
        if (await _proposer.TryReadAsync() is { } value)
        {
            return value;
        }

        // A plain read found no value on which a majority agrees. A round without a change makes a majority choose one.
        ProposalReply reply = await ChangeAsync(change: null);
        return reply.Value;
    }

    private async Task RunRoundsAsync()
    {
        while (_waiting.Count > 0)
        {
            // The round applies all waiting changes, one after the other, and proposes the result as one value.
            List<WaitingChange> round = _waiting;
            _waiting = [];
            try
            {
                MetadataValue chosen = await _proposer.ChangeAsync(value =>
                    round.Aggregate(value, static (next, waiting) => waiting.Apply(next))
                );
                round.ForEach(waiting => waiting.Complete(chosen));
            }
            catch (Exception exception)
            {
                round.ForEach(waiting => waiting.Fail(exception));
            }
        }

        _isRunning = false;
    }

    private sealed class WaitingChange(MetadataChange? change)
    {
        private readonly TaskCompletionSource<ProposalReply> _reply = new();
        private ProposalOutcome _outcome = ProposalOutcome.Done;
        private bool _wasProposed;

        public Task<ProposalReply> Reply => _reply.Task;

        // Returns the value with this change, or unchanged if the change is refused. The proposer calls this method for
        // each attempt, and the last call decides the outcome.
        public MetadataValue Apply(MetadataValue value)
        {
            if (change is null)
            {
                return value;
            }

            MetadataValue? next = change.Apply(value);
            if (next is null)
            {
                // If an earlier attempt proposed this change, a majority may have accepted the change, and a later
                // change may have overwritten it.
                _outcome = _wasProposed ? ProposalOutcome.Unknown : ProposalOutcome.Refused;
                return value;
            }

            _outcome = ProposalOutcome.Done;
            _wasProposed = true;
            return next;
        }

        public void Complete(MetadataValue chosen) => _reply.SetResult(new ProposalReply(_outcome, chosen));

        public void Fail(Exception exception) => _reply.SetException(exception);
    }
}
