using Diststore.Core.Concurrency;

namespace Diststore.Core.Paxos;

/// <summary>
/// Does reads and changes of the register for all callers, one round after the other. What waits meanwhile shares the
/// next round, so that many processes do not compete. Voter's scheduler only.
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

    /// <summary>Returns the value of the register at some time after the call.</summary>
    public Task<MetadataValue> GetAsync() => _reads.NextAsync();

    /// <summary>Changes the register. Without a change, returns its value after all that others have begun.</summary>
    public Task<ChangeReply> ChangeAsync(MetadataChange? change)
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

    private async Task<MetadataValue> ReadAsync() => await _proposer.TryReadAsync() ?? (await ChangeAsync(null)).Value;

    private async Task RunRoundsAsync()
    {
        while (_waiting.Count > 0)
        {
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
        private readonly TaskCompletionSource<ChangeReply> _reply = new();
        private ChangeOutcome _outcome = ChangeOutcome.Done;
        private bool _wasProposed;

        public Task<ChangeReply> Reply => _reply.Task;

        public MetadataValue Apply(MetadataValue value)
        {
            if (change is null)
            {
                return value;
            }

            MetadataValue? next = change.Apply(value);
            _outcome =
                next is not null ? ChangeOutcome.Done
                : _wasProposed ? ChangeOutcome.Unknown
                : ChangeOutcome.Refused;
            _wasProposed |= next is not null;
            return next ?? value;
        }

        public void Complete(MetadataValue chosen) => _reply.SetResult(new ChangeReply(_outcome, chosen));

        public void Fail(Exception exception) => _reply.SetException(exception);
    }
}
