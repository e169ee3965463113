using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Microsoft.Extensions.Logging;

namespace Diststore.Core.Paxos;

/// <summary>What a voter needs to know and to reach.</summary>
/// <param name="Address">The address at which this process listens. Names can lead there too.</param>
/// <param name="Listed">The addresses of the first voters, the same at all processes.</param>
/// <param name="Transport">Connects to the others.</param>
/// <param name="Storage">Keeps the state.</param>
/// <param name="Time">The clock.</param>
/// <param name="Random">The source of ids and pauses.</param>
/// <param name="Log">The log.</param>
public sealed record VoterContext(
    string Address,
    string[] Listed,
    IVoterTransport Transport,
    IVoterStorage Storage,
    TimeProvider Time,
    Random Random,
    ILogger Log
);

/// <summary>
/// One of the processes that keep the register: a value that any majority of them can read and change. The algorithm is
/// CASPaxos (D. Rystsov, 2018, arXiv:1802.07000); a voter is its acceptor. Not thread-safe: all calls must run on one
/// scheduler.
/// </summary>
public sealed partial class Voter : IVoter
{
    /// <summary>The maximum number of members whose reports are kept. The oldest report is dropped first.</summary>
    public const int MaxMembers = 1000;

    private readonly VoterContext _context;
    private readonly ILogger _log;
    private readonly Proposer _proposer;
    private readonly MetadataQueue _queue;
    private readonly SingleFlight<bool> _saves;
    private readonly SingleFlight<bool> _starts;
    private readonly Dictionary<string, SignOfLife> _alive = new(StringComparer.Ordinal);
    private readonly DateTime _started;

    // How often each voter has written its state, as far as this process knows.
    private readonly Dictionary<Guid, long> _counts;
    private readonly RetryLog _saveFailures = new();
    private VoterState _state;
    private VoterState? _saved;
    private bool _mayVote;

    /// <summary>Creates a voter from its state on disk, or a new one from null.</summary>
    public Voter(VoterContext context, VoterState? state)
    {
        ArgumentNullException.ThrowIfNull(context);
        (_context, _log, _saved) = (context, context.Log, state);
        _state = state ?? new VoterState(RandomIds.Create(context.Random));
        _started = context.Time.GetUtcNow().UtcDateTime;
        _saves = new SingleFlight<bool>(SaveOnceAsync);
        _starts = new SingleFlight<bool>(TryStartOnceAsync);
        _counts = new Dictionary<Guid, long>(_state.Counts ?? new Dictionary<Guid, long>());
        _proposer = new Proposer(context, this);
        _queue = new MetadataQueue(_proposer);
    }

    /// <summary>The newest voters that this process knows. Thread-safe.</summary>
    public KnownVoters? Known => _state.Known;

    /// <summary>The voters, and who of them answered last. None if this process is no voter. Thread-safe.</summary>
    public VoterReport Report
    {
        get
        {
            IReadOnlyList<VoterId> silent = _proposer.Silent;
            return Known?.Voters is { } known && known.Members.FirstOrDefault(voter => voter.Id == Id) is { } own
                ? new VoterReport(
                    known.Number,
                    [.. known.Members.Select(voter => new VoterStatus(voter.Address, !silent.Contains(voter)))],
                    own.Address
                )
                : VoterReport.None;
        }
    }

    /// <summary>
    /// The addresses of the voters, that of this process first. If none are known, those in the settings. Thread-safe.
    /// </summary>
    public IReadOnlyList<string> Addresses =>
        Known?.Voters.Members is { } members
            ?
            [
                .. members
                    .Select(voter => voter.Id == Id ? _context.Address : _proposer.AddressOf(voter))
                    .OrderBy(address => address != _context.Address),
            ]
            : _context.Listed;

    /// <summary>The register that this process belongs to; empty if it has not joined any.</summary>
    internal Guid Register => _state.Register;

    /// <summary>Why the state cannot be written; <see langword="null"/> if it can.</summary>
    internal string? Problem { get; private set; }

    private Guid Id => _state.Id;

    /// <summary>The newest voters that this process knows, also if no majority has accepted their value.</summary>
    internal KnownVoters? NewestKnown =>
        _state.Value is { } value && !(Known?.Ballot > _state.Accepted)
            ? new KnownVoters(_state.Accepted, value.Voters)
            : Known;

    /// <summary>
    /// Begins to vote, and takes the place of a voter that was at this address: its disk was lost or restored. If this
    /// voter has moved to another address, tells the others. Returns whether this process has its place, if it has one
    /// at all.
    /// </summary>
    /// <exception cref="MetadataUnavailableException">No majority answers. The message says what to do.</exception>
    public async Task<bool> TakePlaceAsync()
    {
        await _proposer.CheckClusterAsync(Id);
        VoterSet voters =
            await TryStartAsync() && await TryGetAsync() is { } value
                ? value.Voters
                : throw new MetadataUnavailableException(await _proposer.ExplainAsync(NewestKnown!.Voters));
        VoterId? place = voters.Members.FirstOrDefault(voter => voter.Id == Id);
        if (
            place is not null
            && place.Address != _context.Address
            && await _proposer.DescribeAsync(place.Address, Guid.Empty) is { } there
            && there.Id == Id
            && there.Incarnation != _proposer.Incarnation
        )
        {
            LogCopied(Id);
            BecomeAnother(_state.Known, _state.Generation);
            place = null;
        }

        place ??= voters.Members.FirstOrDefault(voter => _proposer.LeadsHere(voter.Address));
        var own = new VoterId(_proposer.FindAddress(place), Id);
        if (place is null || place == own)
        {
            return true;
        }

        VoterId[] next = [.. voters.Members.Select(voter => voter == place ? own : voter)];
        ChangeReply reply = await _queue.ChangeAsync(
            new VotersChange(RandomIds.Create(_context.Random), voters.Number, next)
        );
        if (reply.Outcome == ChangeOutcome.Done)
        {
            LogReplaced(place, own);
        }

        return reply.Outcome == ChangeOutcome.Done;
    }

    /// <inheritdoc/>
    public async Task<VoterInfo> DescribeAsync(Guid asking)
    {
        // The id may become a part of the first value, so it has to be on disk.
        await SaveAsync();
        if (Known?.Voters.Members.FirstOrDefault(voter => voter.Id == asking) is { } starting)
        {
            _proposer.OnContact(starting, isThere: true);
        }

        return new VoterInfo(
            Id,
            _proposer.Incarnation,
            _context.Listed,
            NewestKnown,
            _counts.GetValueOrDefault(asking),
            _state.Generation,
            Register
        );
    }

    /// <inheritdoc/>
    public Task<VoterInfo> StartNewClusterAsync(long generation)
    {
        if (generation > _state.Generation)
        {
            LogNewCluster(generation);
            BecomeAnother(known: null, generation);
        }

        return DescribeAsync(Guid.Empty);
    }

    /// <inheritdoc/>
    public async Task<VoterReply> ReadAcceptedAsync(Guid voter) =>
        await ReplyAsync(isGranted: await TryStartAsync() && voter == Id);

    /// <inheritdoc/>
    public async Task<VoterReply> PrepareAsync(Guid voter, Ballot ballot)
    {
        bool isGranted = await TryStartAsync() && voter == Id && ballot > _state.Promised;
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
        IReadOnlyDictionary<Guid, long> counts
    )
    {
        bool isGranted = await TryStartAsync() && voter == Id && ballot >= _state.Promised;
        if (isGranted)
        {
            _state = _state with { Promised = ballot, Accepted = ballot, Value = value };
            KeepCounts(counts);
        }

        return await ReplyAsync(isGranted) with
        {
            Value = null,
        };
    }

    /// <inheritdoc/>
    public async Task<VoterReply> KeepCountsAsync(Guid voter, IReadOnlyDictionary<Guid, long> counts)
    {
        bool isGranted = await TryStartAsync() && voter == Id;
        if (isGranted)
        {
            KeepCounts(counts);
        }

        return await ReplyAsync(isGranted) with
        {
            Value = null,
        };
    }

    /// <inheritdoc/>
    public Task<MetadataValue> GetAsync() => _queue.GetAsync();

    /// <inheritdoc/>
    public Task<ChangeReply> ChangeAsync(MetadataChange change) =>
        change is VotersChange voters ? ChangeVotersAsync(voters) : _queue.ChangeAsync(change);

    /// <inheritdoc/>
    public Task<SignsOfLife> ReportAliveAsync(SignOfLife? own)
    {
        if (own is not null)
        {
            _alive[own.Member] = own;
            if (_alive.Count > MaxMembers)
            {
                _alive.Remove(_alive.Values.MinBy(static sign => sign.Time)!.Member);
            }
        }

        return Task.FromResult(new SignsOfLife(_started, [.. _alive.Values]));
    }

    /// <summary>Remembers the voters of a chosen value, so that this process finds them after a restart.</summary>
    internal async Task<VoterState> RememberAsync(Ballot ballot, MetadataValue chosen)
    {
        if ((chosen.Voters != Known?.Voters || chosen.Register != Register) && !(Known?.Ballot > ballot))
        {
            _state = _state with { Known = new KnownVoters(ballot, chosen.Voters), Register = chosen.Register };
            await SaveAsync();
        }

        return _state;
    }

    /// <summary>Remembers how often a voter has written its state.</summary>
    internal void OnCount(Guid voter, long syncs) => _counts[voter] = Math.Max(syncs, _counts.GetValueOrDefault(voter));

    /// <summary>Returns how often these voters have written their state, as far as this process knows.</summary>
    internal IReadOnlyDictionary<Guid, long> CountsOf(VoterSet voters) =>
        _counts.Where(count => voters.All.Any(voter => voter.Id == count.Key)).ToDictionary();

    // Drops the counts of voters that have left. The sender knows the newest voters.
    private void KeepCounts(IReadOnlyDictionary<Guid, long> counts)
    {
        foreach ((Guid voter, long syncs) in counts)
        {
            OnCount(voter, syncs);
        }

        foreach (
            Guid left in _counts
                .Keys.Except(counts.Keys)
                .Except(_state.Value?.Voters.All.Select(static voter => voter.Id) ?? [])
                .ToArray()
        )
        {
            _counts.Remove(left);
        }

        if (_state.Counts is null || _counts.Except(_state.Counts).Any())
        {
            _state = _state with { Counts = new Dictionary<Guid, long>(_counts) };
        }
    }

    // A restored voter has its former id until it finds that out. A register that needs that id would be lost.
    private async Task<ChangeReply> ChangeVotersAsync(VotersChange change) =>
        await _proposer.IsMajorityVotingAsync(new VoterSet(change.Expected + 1, change.Members, []))
            ? await _queue.ChangeAsync(change)
            : throw new MetadataUnavailableException(
                $"no majority of {string.Join(", ", change.Members.Select(static voter => voter.Address))} can vote now; start them, and try again"
            );

    // Returns null if the voters are known, but no majority of them answers.
    private async Task<MetadataValue?> TryGetAsync()
    {
        try
        {
            return await GetAsync();
        }
        catch (MetadataUnavailableException) when (NewestKnown is not null)
        {
            return null;
        }
    }

    private Task<bool> TryStartAsync() => _mayVote ? Task.FromResult(true) : _starts.NextAsync();

    // A voter does not vote before a majority, itself included, has answered it. If one of them knows a newer state of
    // this voter, the disk was restored, and the promises since are lost. So this process becomes another voter.
    private async Task<bool> TryStartOnceAsync()
    {
        if (_mayVote)
        {
            return true;
        }

        VoterInfo[] found = [.. (await _proposer.DescribeAsync(Id)).OfType<VoterInfo>()];
        KnownVoters? own = NewestKnown;
        if (_mayVote)
        {
            return true; // an operator has begun a new register meanwhile
        }

        // The others drop the count of a voter that has left. But no change gets past its first step
        // without the only voter.
        VoterSet? newest = _proposer.FindNewest(found)?.Voters;
        bool hasForgottenChange =
            own?.Voters.Members is [var only] && only.Id == Id && newest!.Number > own.Voters.Number + 1;
        if (hasForgottenChange || found.Any(info => info.Syncs > _state.Syncs))
        {
            LogCopied(Id);
            BecomeAnother(_state.Known, _state.Generation);
        }

        // The voters that it knows may have been replaced, and then know nothing of its later promises. They count only
        // while they are leaving.
        var there = found.Select(static info => info.Id).Append(Id).ToHashSet();
        _mayVote |=
            own is null
            || newest!.HasMajority(there)
            || (own.Voters.HasMajority(there) && own.Voters.Members.SequenceEqual(newest.Leaving));
        return _mayVote;
    }

    private async Task<VoterReply> ReplyAsync(bool isGranted)
    {
        VoterState state = _state;
        await SaveAsync();
        return new VoterReply(
            _mayVote ? state.Id : Guid.Empty,
            isGranted && _mayVote,
            state.Promised,
            state.Accepted,
            state.Value,
            _saved!.Syncs
        );
    }

    // Before it votes, only a new voter writes. Otherwise a restored one could reach the count that the others know.
    private Task SaveAsync() =>
        ReferenceEquals(_state, _saved) || (!_mayVote && _saved is not null) ? Task.CompletedTask : _saves.NextAsync();

    private async Task<bool> SaveOnceAsync()
    {
        VoterState next = _state = _state with { Syncs = _state.Syncs + 1 };
        try
        {
            await _context.Storage.SaveAsync(next);
        }
        catch (Exception exception)
        {
            Problem = exception.Message;
            if (_saveFailures.OnFailure(exception.Message))
            {
                LogNotSaved(exception.Message);
            }

            throw;
        }

        (_saved, Problem) = (next, null);
        _saveFailures.OnSuccess();
        return true;
    }

    // The count goes on, so that the newer state is recognized on disk. The new voter has promised nothing, so it may
    // vote at once.
    private void BecomeAnother(KnownVoters? known, long generation)
    {
        _state = new VoterState(
            RandomIds.Create(_context.Random),
            _state.Syncs,
            Known: known,
            Generation: generation,
            Register: Register
        );
        _mayVote = true;
    }

    [LoggerMessage(
        200,
        LogLevel.Warning,
        "The folder of the voter {Id} is a copy or was restored, so this process becomes another voter"
    )]
    private partial void LogCopied(Guid id);

    [LoggerMessage(203, LogLevel.Error, "The voter cannot write its state, so it does not vote: {Reason}")]
    private partial void LogNotSaved(string reason);

    [LoggerMessage(
        202,
        LogLevel.Warning,
        "An operator has begun register {Generation}. This process forgets the former one"
    )]
    private partial void LogNewCluster(long generation);

    [LoggerMessage(
        201,
        LogLevel.Information,
        "This process has another address or a new disk, and keeps its place among the voters: {Former} is now {Own}"
    )]
    private partial void LogReplaced(VoterId former, VoterId own);
}
