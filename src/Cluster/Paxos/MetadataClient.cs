using Diststore.Core.Concurrency;

namespace Diststore.Cluster.Paxos;

/// <summary>
/// Reads and changes the cluster metadata through the first voter that answers. If each process proposed its own
/// changes, their ballots would compete. This class is thread-safe if the transport is.
/// </summary>
/// <param name="transport">Connects to the voters.</param>
/// <param name="addresses">Returns the addresses to try, the preferred one first.</param>
/// <param name="time">The clock.</param>
public sealed class MetadataClient(IVoterTransport transport, Func<IReadOnlyList<string>> addresses, TimeProvider time)
{
    private const int MaxChangeAttempts = 3;

    // If a voter has not answered a read within this time, the client also asks the next one.
    private static readonly TimeSpan HedgeDelay = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(100);

    private volatile string? _lastAnsweredAddress;

    /// <summary>Raised with each result of <see cref="GetAsync"/>. Handlers must not block.</summary>
    public event Action<MetadataValue>? ValueRead;

    /// <summary>The timeouts.</summary>
    public VoterTimeouts Timeouts { get; init; } = VoterTimeouts.Default;

    /// <summary>
    /// The address of this process. If it is a voter, it is asked first, because it cannot be frozen while the client
    /// runs. Otherwise the client begins with the voter that answered last.
    /// </summary>
    public string? OwnAddress { get; init; }

    /// <summary>Returns the current value.</summary>
    /// <exception cref="MetadataUnavailableException">No voter answers, or no majority.</exception>
    public async Task<MetadataValue> GetAsync()
    {
        long began = time.GetTimestamp();
        while (true)
        {
            var calls = new List<Task<MetadataValue>>();
            foreach (string address in OrderAddresses())
            {
                calls.Add(CallAsync(address, static voter => voter.GetAsync()));
                if (await WaitForSuccessAsync(calls, HedgeDelay) is { } answeredCall)
                {
                    return OnRead(await answeredCall);
                }
            }

            if (await WaitForSuccessAsync(calls, Timeouts.Attempt) is { } lateCall)
            {
                return OnRead(await lateCall);
            }

            if (time.GetElapsedTime(began) > Timeouts.Retries)
            {
                throw FailureOf(calls);
            }

            await Task.Delay(RetryPause, time);
        }
    }

    /// <summary>
    /// Changes the cluster metadata. It asks one voter at a time, because a second proposer would undo the promises of
    /// the first. A change that was sent several times is done once.
    /// </summary>
    /// <exception cref="MetadataUnavailableException">
    /// No voter answers, or no majority. The outcome is unknown.
    /// </exception>
    public async Task<ProposalReply> ChangeAsync(MetadataChange change)
    {
        var calls = new List<Task<ProposalReply>>();
        string address = OrderAddresses().First();
        while (true)
        {
            calls.Add(CallAsync(address, voter => voter.ChangeAsync(change)));
            if (await WaitForSuccessAsync(calls, Timeouts.Attempt) is { } answeredCall)
            {
                // An earlier attempt may have succeeded, and a later change may have overwritten the result.
                ProposalReply reply = await answeredCall;
                bool isUnknown = reply.Outcome == ProposalOutcome.Refused && calls.Count > 1;
                return isUnknown ? reply with { Outcome = ProposalOutcome.Unknown } : reply;
            }

            if (calls.Count == MaxChangeAttempts)
            {
                throw FailureOf(calls);
            }

            // A read finds a voter that reaches a majority. The next voter of the list could be frozen.
            await GetAsync();
            address = _lastAnsweredAddress!;
        }
    }

    /// <summary>
    /// Returns each member's latest <see cref="IAmAlive"/>. Asks all voters, and waits for a majority, because a voter
    /// that has just started has no reports yet. If no majority answers, one reply is enough.
    /// </summary>
    /// <exception cref="MetadataUnavailableException">No voter answers.</exception>
    public async Task<IAmAliveTable> GetIAmAliveTableAsync()
    {
        List<Task<IAmAliveTable>> pendingCalls =
        [
            .. addresses()
                .Select(address => transport.At(address).ReportAliveAsync(own: null).WaitAsync(Timeouts.Attempt, time)),
        ];
        var replies = new List<IAmAliveTable>();
        int majority = (pendingCalls.Count / 2) + 1;
        while (pendingCalls.Count > 0 && replies.Count < majority)
        {
            Task<IAmAliveTable> done = await Task.WhenAny(pendingCalls);
            pendingCalls.Remove(done);
            if (done.IsCompletedSuccessfully)
            {
                replies.Add(await done);
            }
        }

        if (replies.Count == 0)
        {
            throw new MetadataUnavailableException(VoterAdvice.NoMajority);
        }

        IEnumerable<IAmAlive> latestOfEachMember = replies
            .SelectMany(static table => table.Latest)
            .GroupBy(static report => report.Member)
            .Select(static reports => reports.MaxBy(static report => report.Time)!);
        return new IAmAliveTable(replies.Min(static table => table.Since), [.. latestOfEachMember]);
    }

    /// <summary>Reports to all voters that a member is alive. Fails only if none answers.</summary>
    /// <exception cref="MetadataUnavailableException">No voter answers.</exception>
    public async Task ReportAliveAsync(IAmAlive own)
    {
        bool[] arrived = await Task.WhenAll(addresses().Select(ReportAsync));
        if (!arrived.Contains(true))
        {
            throw new MetadataUnavailableException(VoterAdvice.NoMajority);
        }

        async Task<bool> ReportAsync(string address)
        {
            Task<IAmAliveTable> report = transport.At(address).ReportAliveAsync(own).WaitAsync(Timeouts.Attempt, time);
            await report.IgnoreFailure();
            return report.IsCompletedSuccessfully;
        }
    }

    private MetadataValue OnRead(MetadataValue value)
    {
        ValueRead?.Invoke(value);
        return value;
    }

    private IEnumerable<string> OrderAddresses() =>
        addresses()
            .OrderByDescending(address => address == OwnAddress)
            .ThenByDescending(address => address == _lastAnsweredAddress);

    private async Task<T> CallAsync<T>(string address, Func<IVoter, Task<T>> call)
    {
        T reply = await call(transport.At(address)).WaitAsync(Timeouts.Attempt, time);
        _lastAnsweredAddress = address;
        return reply;
    }

    // Prefers a voter's own explanation to an error of the transport.
    private static Exception FailureOf(IEnumerable<Task> calls)
    {
        Exception[] failures = [.. calls.Select(static call => call.Exception?.GetBaseException()).OfType<Exception>()];
        if (failures.FirstOrDefault(static failure => failure is MetadataUnavailableException) is { } explained)
        {
            return explained;
        }

        string? lastError = failures.LastOrDefault()?.Message;
        return new MetadataUnavailableException($"no majority of the voters answers: {lastError}");
    }

    // Returns the first call that succeeds within the timeout, or null.
    private async Task<Task<T>?> WaitForSuccessAsync<T>(List<Task<T>> calls, TimeSpan timeout)
    {
        try
        {
            return await FirstSuccessAsync([.. calls]).WaitAsync(timeout, time);
        }
        catch (TimeoutException)
        {
            return null;
        }

        static async Task<Task<T>?> FirstSuccessAsync(List<Task<T>> pendingCalls)
        {
            while (pendingCalls.Count > 0)
            {
                Task<T> done = await Task.WhenAny(pendingCalls);
                pendingCalls.Remove(done);
                if (done.IsCompletedSuccessfully)
                {
                    return done;
                }
            }

            return null;
        }
    }
}
