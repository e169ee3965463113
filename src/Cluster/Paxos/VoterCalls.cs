using Diststore.Core.Concurrency;
using Microsoft.Extensions.Logging;

namespace Diststore.Cluster.Paxos;

/// <summary>
/// Calls one voter with a timeout, logs why a call has failed, and remembers which voters are silent. Runs only on
/// the voter's scheduler.
/// </summary>
/// <param name="context">The voter's services.</param>
/// <param name="ownVoter">The voter of this process, which is called without the transport.</param>
internal sealed partial class VoterCalls(VoterContext context, Voter ownVoter)
{
    private readonly ILogger _log = context.Log;
    private readonly Dictionary<string, RetryLog> _outages = []; // by address
    private volatile VoterId[] _silentVoters = [];

    /// <summary>The voters that did not answer the last call. Thread-safe.</summary>
    public IReadOnlyList<VoterId> SilentVoters => _silentVoters;

    /// <summary>Calls the process at an address. Returns null if the call fails or times out.</summary>
    public async Task<T?> CallOrNullAsync<T>(string address, Func<IVoter, Task<T>> call, bool isVote = false)
        where T : class
    {
        try
        {
            IVoter voter = address == context.Address ? ownVoter : context.Transport.At(address);
            return await call(voter).WaitAsync(isVote ? context.Timeouts.Vote : context.Timeouts.Call, context.Time);
        }
        catch (Exception exception)
        {
            // A failed call counts as no answer. The other voters may still be a majority.
            OnFailure(address, ExceptionText.ReasonOf(exception));
            return null;
        }
    }

    /// <summary>Calls the voter of this process. Returns null if its disk fails or is too slow.</summary>
    public Task<T?> CallOwnOrNullAsync<T>(Func<Voter, Task<T>> call)
        where T : class => CallOrNullAsync(context.Address, _ => call(ownVoter));

    /// <summary>Asks the process at an address for its ids. Returns null if it does not answer.</summary>
    public Task<VoterInfo?> DescribeAsync(string address, Guid askingVoterId) =>
        CallOrNullAsync(address, voter => voter.DescribeAsync(askingVoterId));

    /// <summary>Updates <see cref="SilentVoters"/> after a call to a voter, or from it.</summary>
    public void OnContact(VoterId voter, bool hasAnswered)
    {
        bool wasSilent = _silentVoters.Contains(voter);
        if (hasAnswered && wasSilent)
        {
            _silentVoters = [.. _silentVoters.Except([voter])];
        }
        else if (!hasAnswered && !wasSilent)
        {
            // Drops any other voter with the same address from the list, because this voter has replaced it.
            _silentVoters = [.. _silentVoters.Where(other => other.Address != voter.Address), voter];
        }
    }

    /// <summary>
    /// Ends an outage, so that the next failure is logged again. Other replies than votes do not end it. Otherwise a
    /// process that describes itself, but is too slow to vote, would fill the log.
    /// </summary>
    public void EndOutage(string address) => _outages.Remove(address);

    private void OnFailure(string address, string reason)
    {
        _outages.TryAdd(address, new RetryLog());
        if (_outages[address].OnFailure(reason))
        {
            LogCallFailed(address, reason);
        }
    }

    [LoggerMessage(204, LogLevel.Information, "A call to the voter at {Address} has failed: {Reason}")]
    private partial void LogCallFailed(string address, string reason);
}
