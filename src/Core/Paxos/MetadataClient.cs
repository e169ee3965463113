namespace Diststore.Core.Paxos;

/// <summary>
/// Reads and changes the register through the first voter that answers, so that many processes do not compete.
/// Thread-safe if its transport is.
/// </summary>
/// <param name="transport">Connects to the voters.</param>
/// <param name="addresses">Returns the addresses to try, the preferred one first.</param>
/// <param name="time">The clock.</param>
public sealed class MetadataClient(IVoterTransport transport, Func<IReadOnlyList<string>> addresses, TimeProvider time)
{
    /// <summary>The time for one voter. It asks the others, which usually takes milliseconds.</summary>
    public static readonly TimeSpan AttemptTimeout = Proposer.Timeout + TimeSpan.FromSeconds(1);

    /// <summary>The time for all attempts.</summary>
    public static readonly TimeSpan Timeout = TimeSpan.FromSeconds(3);

    private static readonly TimeSpan Patience = TimeSpan.FromMilliseconds(300); // then the next voter is asked too
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(100);

    private volatile string? _last; // the address that answered last

    /// <summary>Returns the current value.</summary>
    /// <exception cref="MetadataUnavailableException">No voter answers, or no majority.</exception>
    public async Task<MetadataValue> GetAsync() => (await CallAsync(static voter => voter.GetAsync())).Reply;

    /// <summary>Changes the register. A change that was sent several times is done once.</summary>
    /// <exception cref="MetadataUnavailableException">
    /// No voter answers, or no majority. The outcome is unknown.
    /// </exception>
    public async Task<ChangeReply> ChangeAsync(MetadataChange change)
    {
        (ChangeReply reply, bool isRepeated) = await CallAsync(voter => voter.ChangeAsync(change));
        return reply.Outcome == ChangeOutcome.Refused && isRepeated
            ? reply with
            {
                Outcome = ChangeOutcome.Unknown,
            }
            : reply;
    }

    /// <summary>
    /// Returns the latest signs of life of all members, from a majority of the voters: one that has just started knows
    /// none.
    /// </summary>
    /// <exception cref="MetadataUnavailableException">No voter answers.</exception>
    public async Task<SignsOfLife> GetSignsAsync()
    {
        List<Task<SignsOfLife>> open =
        [
            .. addresses()
                .Select(address => transport.At(address).ReportAliveAsync(null).WaitAsync(AttemptTimeout, time)),
        ];
        var found = new List<SignsOfLife>();
        int majority = (open.Count / 2) + 1;
        while (open.Count > 0 && found.Count < majority)
        {
            Task<SignsOfLife> done = await Task.WhenAny(open);
            open.Remove(done);
            if (done.IsCompletedSuccessfully)
            {
                found.Add(await done);
            }
        }

        return found.Count == 0
            ? throw new MetadataUnavailableException("no majority of the voters answers")
            : new SignsOfLife(
                found.Min(static signs => signs.Since),
                [
                    .. found
                        .SelectMany(static signs => signs.Latest)
                        .GroupBy(static sign => sign.Member)
                        .Select(static signs => signs.MaxBy(static sign => sign.Time)!),
                ]
            );
    }

    /// <summary>Reports to all voters that a member is alive. Fails only if none answers.</summary>
    /// <exception cref="MetadataUnavailableException">No voter answers.</exception>
    public async Task ReportAliveAsync(SignOfLife own)
    {
        bool[] arrived = await Task.WhenAll(addresses().Select(ReportAsync));
        if (!arrived.Contains(true))
        {
            throw new MetadataUnavailableException("no majority of the voters answers");
        }

        async Task<bool> ReportAsync(string address)
        {
            Task<SignsOfLife> report = transport.At(address).ReportAliveAsync(own).WaitAsync(AttemptTimeout, time);
            await ((Task)report).ConfigureAwait(
                ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext
            );
            return report.IsCompletedSuccessfully;
        }
    }

    private async Task<(T Reply, bool IsRepeated)> CallAsync<T>(Func<IVoter, Task<T>> call)
    {
        long began = time.GetTimestamp();
        bool isRepeated = false;
        while (true)
        {
            var calls = new List<Task<T>>();
            foreach (string address in addresses().OrderBy(address => address != _last))
            {
                calls.Add(CallOneAsync(address));
                if (await FindReplyAsync(calls, Patience) is { } reply)
                {
                    return (reply.Result, isRepeated || calls.Count > 1);
                }
            }

            if (await FindReplyAsync(calls, AttemptTimeout) is { } late)
            {
                return (late.Result, true);
            }

            if (time.GetElapsedTime(began) > Timeout)
            {
                Exception[] failures =
                [
                    .. calls.Select(static call => call.Exception?.GetBaseException()).OfType<Exception>(),
                ];
                throw failures.FirstOrDefault(static failure => failure is MetadataUnavailableException)
                    ?? new MetadataUnavailableException(
                        $"no majority of the voters answers: {failures.LastOrDefault()?.Message}"
                    );
            }

            isRepeated = true;
            await Task.Delay(Pause, time);
        }

        async Task<T> CallOneAsync(string address)
        {
            T reply = await call(transport.At(address)).WaitAsync(AttemptTimeout, time);
            _last = address;
            return reply;
        }
    }

    // Returns the first call that succeeds within the time, or null.
    private async Task<Task<T>?> FindReplyAsync<T>(List<Task<T>> calls, TimeSpan patience)
    {
        try
        {
            return await FindAsync([.. calls]).WaitAsync(patience, time);
        }
        catch (TimeoutException)
        {
            return null;
        }

        static async Task<Task<T>?> FindAsync(List<Task<T>> open)
        {
            while (open.Count > 0)
            {
                Task<T> done = await Task.WhenAny(open);
                open.Remove(done);
                if (done.IsCompletedSuccessfully)
                {
                    return done;
                }
            }

            return null;
        }
    }
}
