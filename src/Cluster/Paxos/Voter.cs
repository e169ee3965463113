using System.Net;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Microsoft.Extensions.Logging;

namespace Diststore.Cluster.Paxos;

/// <summary>The settings and services of a voter.</summary>
/// <param name="Address">The address at which this process listens. Host names may lead to it too.</param>
/// <param name="JoinAddresses">
/// The addresses of the cluster's first voters, from the settings. All processes have the same list.
/// </param>
/// <param name="Transport">Connects to the others.</param>
/// <param name="Storage">Keeps the state.</param>
/// <param name="Time">The clock.</param>
/// <param name="Random">The random number generator, for ids and retry delays.</param>
/// <param name="Log">The log.</param>
public sealed record VoterContext(
    string Address,
    string[] JoinAddresses,
    IVoterTransport Transport,
    IVoterStorage Storage,
    TimeProvider Time,
    Random Random,
    ILogger Log
)
{
    /// <summary>The timeouts.</summary>
    public VoterTimeouts Timeouts { get; init; } = VoterTimeouts.Default;
}

/// <summary>
/// One of the processes that keep the cluster metadata. Any majority of these processes can read and change the
/// metadata. The algorithm is CASPaxos (D. Rystsov, 2018, arXiv:1802.07000); a voter is its acceptor. Not thread-safe:
/// all calls must run on one scheduler.
/// </summary>
public sealed partial class Voter : IVoter
{
    /// <summary>
    /// The maximum number of cluster members for which an <see cref="IAmAlive"/> is kept. The oldest report is dropped
    /// first.
    /// </summary>
    public const int MaxMembers = 1000;

    private readonly VoterContext _context;
    private readonly ILogger _log;
    private readonly VoterCalls _calls;
    private readonly VoterDiscovery _discovery;
    private readonly Proposer _proposer;
    private readonly MetadataQueue _queue;
    private readonly SingleFlight<bool> _saves;
    private readonly SingleFlight<bool> _attemptsToStartVoting;
    private readonly Dictionary<string, IAmAlive> _iAmAliveTable = [];
    private readonly DateTime _startedAt;

    // The write count of each voter, as far as this process knows: how often that voter has written its state to disk
    // (VoterState.WriteCount). If a voter's own count is lower than the count that another voter remembers for it, its
    // disk was restored.
    private readonly Dictionary<Guid, long> _writeCounts;
    private readonly RetryLog _saveFailures = new();
    private VoterState _state;
    private VoterState? _savedState;
    private VoterState? _savingState; // the state of the save that began last
    private bool _mayVote; // false until the check for a restored disk has ended, see TryStartVotingOnceAsync

    /// <summary>
    /// Creates a voter from its state on disk. If <paramref name="state"/> is null, the voter is new.
    /// </summary>
    public Voter(VoterContext context, VoterState? state)
    {
        _context = context;
        _log = context.Log;
        _savedState = state;
        _state = state ?? new VoterState(RandomIds.Create(context.Random));
        _startedAt = context.Time.GetUtcNow().UtcDateTime;
        _saves = new SingleFlight<bool>(SaveOnceAsync);
        _attemptsToStartVoting = new SingleFlight<bool>(TryStartVotingOnceAsync);
        _writeCounts = new Dictionary<Guid, long>(_state.WriteCounts ?? new Dictionary<Guid, long>());
        Incarnation = RandomIds.Create(context.Random);
        _calls = new VoterCalls(context, this);
        _discovery = new VoterDiscovery(context, _calls, this);
        _proposer = new Proposer(context, _calls, _discovery, this);
        _queue = new MetadataQueue(_proposer);
    }

    /// <summary>
    /// The voters of the newest value that this process knows a majority to have accepted. Thread-safe.
    /// </summary>
    public KnownVoters? ChosenVoters => _state.ChosenVoters;

    /// <summary>
    /// The voters, and whether each answered its last call. Empty if this process is not a voter. Thread-safe.
    /// </summary>
    public VoterReport Report
    {
        get
        {
            IReadOnlyList<VoterId> silent = _calls.SilentVoters;
            VoterSet? known = ChosenVoters?.Voters;
            VoterId? own = known?.Members.FirstOrDefault(voter => voter.Id == Id);
            if (known is null || own is null)
            {
                return VoterReport.None;
            }

            VoterStatus[] statuses =
            [
                .. known.Members.Select(voter => new VoterStatus(voter.Address, !silent.Contains(voter))),
            ];
            return new VoterReport(known.Number, statuses, own.Address);
        }
    }

    /// <summary>
    /// The addresses of the voters, beginning with this process' own address. If no voters are known, these are the
    /// addresses in the settings. Thread-safe.
    /// </summary>
    public IReadOnlyList<string> Addresses
    {
        get
        {
            if (ChosenVoters?.Voters.Members is not { } members)
            {
                return _context.JoinAddresses;
            }

            IEnumerable<string> addresses = members.Select(CurrentAddressOf);
            return [.. addresses.OrderByDescending(address => address == _context.Address)];
        }
    }

    /// <summary>
    /// A random id of this process. Each ballot includes this id. So ballots stay unique, although a restarted process
    /// may use a ballot number again.
    /// </summary>
    internal Guid Incarnation { get; }

    /// <summary>The id of this process's cluster metadata; empty if it has not joined a cluster.</summary>
    internal Guid MetadataId => _state.MetadataId;

    /// <summary>The number of times that an operator has started the cluster metadata anew.</summary>
    internal long Generation => _state.Generation;

    /// <summary>The error of the last write of the state; <see langword="null"/> if it succeeded.</summary>
    internal string? SaveError { get; private set; }

    private Guid Id => _state.Id;

    /// <summary>
    /// The newer of two sets of voters: <see cref="ChosenVoters"/>, and the set in the value that this voter accepted
    /// last. It is possible that no majority has accepted that value.
    /// </summary>
    internal KnownVoters? NewestVoters
    {
        get
        {
            bool isChosenNewer = ChosenVoters?.Ballot > _state.Accepted;
            if (_state.Value is null || isChosenNewer)
            {
                return ChosenVoters;
            }

            return new KnownVoters(_state.Accepted, _state.Value.Voters);
        }
    }

    /// <summary>
    /// Starts to vote, and updates this process' slot: its place in the voter set. If the disk of this process was lost
    /// or restored, the process takes the slot of the former voter at the same address. If the process has moved, the
    /// slot gets the new address.
    /// </summary>
    /// <returns>False if the slot needs an update that did not succeed. The caller should try again.</returns>
    /// <exception cref="MetadataUnavailableException">No majority answers. The message says what to do.</exception>
    public async Task<bool> JoinAsync()
    {
        await _discovery.CheckClusterAsync(Id);
        MetadataValue? value = null;
        if (await TryStartVotingAsync())
        {
            value = await GetOrNullAsync();
        }

        if (value is null)
        {
            VoterSet newest = NewestVoters!.Voters;
            VoterInfo?[] replies = await _discovery.DescribeVotersAsync(newest);
            throw new MetadataUnavailableException(VoterAdvice.ExplainNoMajority(newest, replies, SaveError));
        }

        VoterSet voters = value.Voters;
        VoterId? slot = voters.Members.FirstOrDefault(voter => voter.Id == Id);
        if (slot is not null && slot.Address != _context.Address)
        {
            // If another process answers at the slot's address with the same voter id, this process runs on a copy of
            // that process' folder.
            VoterInfo? other = await _calls.DescribeAsync(slot.Address, Guid.Empty);
            if (other is not null && other.Id == Id && other.Incarnation != Incarnation)
            {
                LogCopiedOrRestored(Id);
                BecomeNewVoter(_state.ChosenVoters, _state.Generation);
                slot = null;
            }
        }

        slot ??= voters.Members.FirstOrDefault(voter => _discovery.IsAddressOfThisProcess(voter.Address));
        var own = new VoterId(_discovery.FindAddress(slot), Id);
        // Without a slot, this process is not one of the voters, so there is nothing to update.
        if (slot is null || slot == own)
        {
            return true;
        }

        VoterId[] next = [.. voters.Members.Select(voter => voter == slot ? own : voter)];
        ProposalReply reply = await _queue.ChangeAsync(
            new VotersChange(RandomIds.Create(_context.Random), voters.Number, next)
        );
        if (reply.Outcome == ProposalOutcome.Done)
        {
            LogReplaced(slot, own);
        }

        return reply.Outcome == ProposalOutcome.Done;
    }

    /// <summary>
    /// Returns the voters that answer, but cannot call this voter back by its host name. That happens after a move,
    /// while DNS still gives the former address. Those voters cannot get this voter's vote.
    /// </summary>
    public async Task<VoterId[]> FindVotersThatCannotCallBackAsync()
    {
        VoterId[] members = ChosenVoters?.Voters.Members ?? [];
        VoterId? own = members.FirstOrDefault(voter => voter.Id == Id);
        if (own is null || IPEndPoint.TryParse(own.Address, out _))
        {
            return [];
        }

        VoterId[] others = [.. members.Where(voter => voter != own)];
        bool[] cannotCallBack = await Task.WhenAll(
            others.Select(other => _discovery.CannotCallBackAsync(other, own.Id))
        );
        return [.. others.Where((_, i) => cannotCallBack[i])];
    }

    /// <inheritdoc/>
    public async Task<VoterInfo> ProbeAsync(Guid voter)
    {
        VoterId? other = NewestVoters?.Voters.All.FirstOrDefault(member => member.Id == voter);
        VoterInfo? info = other is null ? null : await _calls.DescribeAsync(_discovery.AddressOf(other), Guid.Empty);
        return info ?? throw new MetadataUnavailableException("that voter does not answer");
    }

    /// <inheritdoc/>
    public async Task<VoterInfo> DescribeAsync(Guid askingVoterId)
    {
        // The caller may put this voter's id into the first voter set (VoterDiscovery.FormFirstSet), so the id has to
        // be on disk.
        await SaveAsync();
        if (ChosenVoters?.Voters.Members.FirstOrDefault(voter => voter.Id == askingVoterId) is { } askingVoter)
        {
            _calls.OnContact(askingVoter, hasAnswered: true);
        }

        return new VoterInfo(
            Id,
            Incarnation,
            _context.JoinAddresses,
            NewestVoters,
            _writeCounts.GetValueOrDefault(askingVoterId),
            _state.Generation,
            MetadataId
        );
    }

    /// <inheritdoc/>
    public Task<VoterInfo> ResetToGenerationAsync(long generation)
    {
        if (generation > _state.Generation)
        {
            LogNewGeneration(generation);
            BecomeNewVoter(known: null, generation);
        }

        return DescribeAsync(Guid.Empty);
    }

    /// <inheritdoc/>
    public async Task<VoterReply> ReadAcceptedAsync(Guid voter)
    {
        bool isGranted = await TryStartVotingAsync() && voter == Id;
        return await ReplyAsync(isGranted);
    }

    /// <inheritdoc/>
    public async Task<VoterReply> PrepareAsync(Guid voter, Ballot ballot)
    {
        // The same ballot is granted again, because a voter whose address is changing is asked at both addresses.
        bool isGranted = await TryStartVotingAsync() && voter == Id && ballot >= _state.Promised;
        if (isGranted)
        {
            _state = _state with { Promised = ballot };
        }

        return await ReplyAsync(isGranted);
    }

    /// <inheritdoc/>
    public async Task<VoterReply> AcceptAsync(
        Guid voter,
        Ballot ballot,
        MetadataValue value,
        IReadOnlyDictionary<Guid, long> writeCounts
    )
    {
        bool isGranted = await TryStartVotingAsync() && voter == Id && ballot >= _state.Promised;
        if (isGranted)
        {
            // The paper erases the promise here. Raising it to the ballot has the same effect.
            _state = _state with { Promised = ballot, Accepted = ballot, Value = value };
            MergeWriteCounts(writeCounts);
        }

        VoterReply reply = await ReplyAsync(isGranted);
        return reply with { Value = null };
    }

    /// <inheritdoc/>
    public async Task<VoterReply> SaveWriteCountsAsync(Guid voter, IReadOnlyDictionary<Guid, long> writeCounts)
    {
        bool isGranted = await TryStartVotingAsync() && voter == Id;
        if (isGranted)
        {
            MergeWriteCounts(writeCounts);
        }

        VoterReply reply = await ReplyAsync(isGranted);
        return reply with { Value = null };
    }

    /// <inheritdoc/>
    public Task<MetadataValue> GetAsync() => _queue.GetAsync();

    /// <inheritdoc/>
    public Task<ProposalReply> ChangeAsync(MetadataChange change) =>
        change is VotersChange voters ? ChangeVotersAsync(voters) : _queue.ChangeAsync(change);

    /// <inheritdoc/>
    public Task<IAmAliveTable> ReportAliveAsync(IAmAlive? own)
    {
        if (own is not null)
        {
            _iAmAliveTable[own.Member] = own;
            if (_iAmAliveTable.Count > MaxMembers)
            {
                _iAmAliveTable.Remove(_iAmAliveTable.Values.MinBy(static report => report.Time)!.Member);
            }
        }

        return Task.FromResult(new IAmAliveTable(_startedAt, [.. _iAmAliveTable.Values]));
    }

    /// <summary>
    /// Remembers the voters of a value that a majority has accepted, so that this process finds these voters after a
    /// restart.
    /// </summary>
    internal async Task<VoterState> RememberChosenVotersAsync(Ballot ballot, MetadataValue chosen)
    {
        bool isDifferent = chosen.Voters != ChosenVoters?.Voters || chosen.MetadataId != MetadataId;
        bool isStale = ChosenVoters?.Ballot > ballot;
        if (isDifferent && !isStale)
        {
            _state = _state with
            {
                ChosenVoters = new KnownVoters(ballot, chosen.Voters),
                MetadataId = chosen.MetadataId,
            };
            await SaveAsync();
        }

        return _state;
    }

    internal void RememberWriteCount(Guid voter, long writeCount) =>
        _writeCounts[voter] = Math.Max(writeCount, _writeCounts.GetValueOrDefault(voter));

    /// <summary>Returns the write counts of these voters, as far as this process knows.</summary>
    internal IReadOnlyDictionary<Guid, long> WriteCountsOf(VoterSet voters) =>
        _writeCounts.Where(count => voters.All.Any(voter => voter.Id == count.Key)).ToDictionary();

    private string CurrentAddressOf(VoterId voter) => voter.Id == Id ? _context.Address : _discovery.AddressOf(voter);

    // Merges a proposer's write counts into the state. Drops the count of each voter that has left. The proposer knows
    // the newest voters, so a voter has left if it is neither in `writeCounts` nor in the value that this voter
    // accepted last.
    private void MergeWriteCounts(IReadOnlyDictionary<Guid, long> writeCounts)
    {
        foreach ((Guid voter, long writeCount) in writeCounts)
        {
            RememberWriteCount(voter, writeCount);
        }

        IEnumerable<Guid> acceptedVoters = _state.Value?.Voters.All.Select(static voter => voter.Id) ?? [];
        Guid[] formerVoters = [.. _writeCounts.Keys.Except(writeCounts.Keys).Except(acceptedVoters)];
        foreach (Guid former in formerVoters)
        {
            _writeCounts.Remove(former);
        }

        if (_state.WriteCounts is null || _writeCounts.Except(_state.WriteCounts).Any())
        {
            _state = _state with { WriteCounts = new Dictionary<Guid, long>(_writeCounts) };
        }
    }

    // First checks that a majority of the new voters can vote. A voter with a restored disk reports its former id until
    // it detects the restore, and then takes a new id. If a majority of the new voters needed the former id, no
    // majority could ever answer, and the cluster metadata would be lost.
    private async Task<ProposalReply> ChangeVotersAsync(VotersChange change)
    {
        var next = new VoterSet(change.Expected + 1, change.Members, Leaving: []);
        if (!await _proposer.IsMajorityVotingAsync(next))
        {
            throw new MetadataUnavailableException(VoterAdvice.NewVotersCannotVote(change.Members));
        }

        return await _queue.ChangeAsync(change);
    }

    // Returns null if the voters are known, but no majority of them answers.
    private async Task<MetadataValue?> GetOrNullAsync()
    {
        try
        {
            return await GetAsync();
        }
        catch (MetadataUnavailableException) when (NewestVoters is not null)
        {
            return null;
        }
    }

    private Task<bool> TryStartVotingAsync() => _mayVote ? Task.FromResult(true) : _attemptsToStartVoting.NextAsync();

    // After a start, this voter votes only once a majority of the voters has answered it. This voter counts toward that
    // majority. If any reply has a higher write count for this voter than its own state has, its disk was restored and
    // has lost promises. This process then becomes a new voter.
    private async Task<bool> TryStartVotingOnceAsync()
    {
        if (_mayVote)
        {
            return true;
        }

        VoterInfo?[] replies = await _discovery.DiscoverAndAdoptGenerationAsync(Id);
        VoterInfo[] found = [.. replies.OfType<VoterInfo>()];
        VoterSet? remembered = NewestVoters?.Voters;
        if (_mayVote)
        {
            return true; // an operator has started a new generation meanwhile
        }

        VoterSet? newest = _discovery.FindNewestVoters(found)?.Voters;
        bool hasForgottenWrites = found.Any(info => info.CallerWriteCount > _state.WriteCount);
        bool isRestored = hasForgottenWrites || HasForgottenChange(remembered, newest);
        if (isRestored)
        {
            LogCopiedOrRestored(Id);
            BecomeNewVoter(_state.ChosenVoters, _state.Generation);
        }

        var answered = found.Select(static info => info.Id).Append(Id).ToHashSet();
        if (remembered is null || HasEnoughAnswers(answered, remembered, newest!))
        {
            _mayVote = true;
        }

        return _mayVote;
    }

    // Detects a restored disk in a case that write counts miss: the others drop the count of a voter that has left the
    // set. If this voter was the only member of the remembered set, no change of the voters could begin without it, so
    // it has accepted the next set too. Each step of a change raises VoterSet.Number by one. So if the newest set is
    // more than one step ahead of the remembered set, this voter has forgotten a set that it accepted.
    private bool HasForgottenChange(VoterSet? remembered, VoterSet? newest)
    {
        if (remembered is null)
        {
            return false;
        }

        bool wasOnlyVoter = remembered.Members.Length == 1 && remembered.Members[0].Id == Id;
        return wasOnlyVoter && newest!.Number > remembered.Number + 1;
    }

    // Returns true if enough voters have answered to rule out an undetected restore. A majority of the newest set
    // always suffices. The members of the remembered set may have been replaced since, and then know nothing of this
    // voter's later promises. So a majority of the remembered set suffices only while its members are the leaving
    // voters of the newest set.
    private static bool HasEnoughAnswers(HashSet<Guid> answered, VoterSet remembered, VoterSet newest)
    {
        if (newest.HasMajority(answered))
        {
            return true;
        }

        return remembered.HasMajority(answered) && remembered.Members.SequenceEqual(newest.Leaving);
    }

    private async Task<VoterReply> ReplyAsync(bool isGranted)
    {
        // The reply describes the state before the await, because later changes may not be on disk yet.
        VoterState state = _state;
        await SaveAsync();
        return new VoterReply(
            _mayVote ? state.Id : Guid.Empty,
            isGranted && _mayVote,
            state.Promised,
            state.Accepted,
            state.Value,
            _savedState!.WriteCount
        );
    }

    // Waits until the present state, or a later one, is on disk.
    private async Task SaveAsync()
    {
        // A voter that already has a state on disk does not write again until it may vote. Otherwise a restored voter
        // could catch up with the write count that the others know, and its restore would stay undetected.
        bool mayWrite = _mayVote || _savedState is null;
        bool hasChanged = !ReferenceEquals(_state, _savedState);
        if (!hasChanged || !mayWrite)
        {
            return;
        }

        // If the running save covers the state, no further save begins. Otherwise reads alone would keep a slow disk
        // busy, because each save changes the write count.
        bool isCovered = ReferenceEquals(_state, _savingState);
        long neededWriteCount = isCovered ? _state.WriteCount : _state.WriteCount + 1;
        try
        {
            while (_savedState is null || _savedState.WriteCount < neededWriteCount)
            {
                await _saves.JoinAsync().WaitAsync(_context.Timeouts.Attempt, _context.Time);
            }
        }
        catch (TimeoutException)
        {
            // The caller has given up by now. Without this limit, calls would pile up for as long as the disk hangs.
            throw new MetadataUnavailableException($"the disk of the voter at {_context.Address} does not answer");
        }
    }

    // Always returns true or throws. The result exists only because SingleFlight needs one.
    private async Task<bool> SaveOnceAsync()
    {
        _state = _state with { WriteCount = _state.WriteCount + 1 };
        VoterState next = _state;
        _savingState = next;
        try
        {
            await _context.Storage.SaveAsync(next);
        }
        catch (Exception exception)
        {
            SaveError = exception.Message;
            if (_saveFailures.OnFailure(exception.Message))
            {
                LogNotSaved(ExceptionText.ReasonOf(exception));
            }

            throw;
        }

        _savedState = next;
        SaveError = null;
        _saveFailures.OnSuccess();
        return true;
    }

    // The new voter keeps the former voter's write count, because the storage (VoterFolder) takes the state with the
    // higher count as the newer one. The new voter has promised nothing, so it may vote at once.
    private void BecomeNewVoter(KnownVoters? known, long generation)
    {
        _state = new VoterState(
            RandomIds.Create(_context.Random),
            _state.WriteCount,
            ChosenVoters: known,
            Generation: generation,
            MetadataId: MetadataId
        );
        _mayVote = true;
    }

    [LoggerMessage(
        200,
        LogLevel.Warning,
        "The folder of the voter {Id} is a copy or was restored, so this process becomes another voter"
    )]
    private partial void LogCopiedOrRestored(Guid id);

    [LoggerMessage(203, LogLevel.Error, "The voter cannot write its state, so it does not vote: {Reason}")]
    private partial void LogNotSaved(string reason);

    [LoggerMessage(
        202,
        LogLevel.Warning,
        "An operator has begun cluster metadata {Generation}. This process forgets the former one"
    )]
    private partial void LogNewGeneration(long generation);

    [LoggerMessage(
        201,
        LogLevel.Information,
        "This process has another address or a new disk, and keeps its slot among the voters: {Former} is now {Own}"
    )]
    private partial void LogReplaced(VoterId former, VoterId own);
}
