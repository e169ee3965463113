using System.Net;
using Diststore.Core.Model;

namespace Diststore.Core.Paxos;

/// <summary>
/// Reads and changes the register by asking a majority of its voters. One change at a time. Voter's scheduler only.
/// </summary>
internal sealed class Proposer(VoterContext context, Voter own)
{
    /// <summary>The time for one reply.</summary>
    public static readonly TimeSpan ReplyTimeout = TimeSpan.FromMilliseconds(500);

    /// <summary>The time for all attempts of a change.</summary>
    public static readonly TimeSpan Timeout = TimeSpan.FromSeconds(2);

    private static readonly TimeSpan FirstPause = TimeSpan.FromMilliseconds(20);
    private static readonly TimeSpan MaxPause = TimeSpan.FromMilliseconds(500);

    private volatile VoterId[] _silent = [];

    // To these listed addresses.
    private volatile IReadOnlyDictionary<VoterId, string> _moved = new Dictionary<VoterId, string>();
    private Dictionary<string, VoterInfo> _found = []; // the processes that answered last, by address
    private string[] _foreign = []; // the addresses that answered last for another cluster
    private Guid _metadata; // the own one, or that of the others; empty if there is none or they disagree
    private long _highest; // number of the highest ballot seen

    /// <summary>
    /// A random id of this process. With it, no ballot is used twice, although the counter is not on disk.
    /// </summary>
    public Guid Incarnation { get; } = RandomIds.Create(context.Random);

    /// <summary>The voters that did not answer the last call. Thread-safe.</summary>
    public IReadOnlyList<VoterId> Silent => _silent;

    /// <summary>Returns the current value, if a majority has it without a pending change, or null.</summary>
    public async Task<MetadataValue?> TryReadAsync()
    {
        if (own.Known?.Voters is not { } voters)
        {
            return null;
        }

        VoterReply[] replies = await AskAsync(voters, static (voter, id) => voter.ReadAcceptedAsync(id));
        return
            IsChosen(voters, replies)
            && replies[0].Value is { } value
            && value.Voters == voters
            && voters.Leaving.Length == 0
            ? value
            : null;
    }

    /// <summary>Returns whether a majority of these voters answers, and may vote.</summary>
    public async Task<bool> IsMajorityVotingAsync(VoterSet voters) =>
        HasMajority(voters, await AskAsync(voters, static (voter, id) => voter.ReadAcceptedAsync(id)));

    /// <summary>Changes the value and returns the chosen one.</summary>
    /// <param name="edit">
    /// Returns the next value, or the same one. It is called again if an attempt fails; then the value may have its
    /// change.
    /// </param>
    /// <exception cref="MetadataUnavailableException">No majority answers in time. The outcome is unknown.</exception>
    public async Task<MetadataValue> ChangeAsync(Func<MetadataValue, MetadataValue> edit)
    {
        var change = new ChangeInProgress(edit) { Asked = own.Known?.Voters };
        long began = context.Time.GetTimestamp();
        TimeSpan pause = FirstPause;
        while (true)
        {
            change.Asked ??= await FindVotersAsync();
            bool hasMajority = await RunRoundAsync(change);
            if (change.IsComplete)
            {
                return change.Chosen!;
            }

            if (context.Time.GetElapsedTime(began) + pause > Timeout)
            {
                return change.Chosen
                    ?? throw new MetadataUnavailableException(
                        $"no majority of the voters answers; missing: {TextOf(change.Asked!.All.Intersect(_silent))}"
                    );
            }

            if (!hasMajority)
            {
                await Task.Delay(pause * context.Random.NextDouble(), context.Time);
                pause = pause * 2 < MaxPause ? pause * 2 : MaxPause;
                change.Asked = null;
            }
        }
    }

    // The missing view has the register's id as its tag. Otherwise an election that began in a lost register could end
    // in the next one, although the nodes have a view by then.
    private MetadataValue FirstValue(VoterSet voters)
    {
        Guid id = _metadata != Guid.Empty ? _metadata : RandomIds.Create(context.Random);
        return new MetadataValue(id, voters, MetadataDocument.None, MetadataDocument.None with { Tag = id });
    }

    // One round with a new ballot: promises, then the next value. Returns false if no majority took part.
    private async Task<bool> RunRoundAsync(ChangeInProgress change)
    {
        VoterSet asked = change.Asked!;
        var ballot = new Ballot(++_highest, Incarnation);
        VoterReply[] promises = await AskAsync(asked, (voter, id) => voter.PrepareAsync(id, ballot));
        if (!HasMajority(asked, promises))
        {
            return false;
        }

        // Another set keeps the newest value. But if the leaving voters have left in it, these voters still decide
        // about that.
        MetadataValue? newest = promises.MaxBy(static reply => reply.Accepted)!.Value;
        if (newest is not null && newest.Voters != asked && newest.Voters != asked.Completed)
        {
            change.Asked = newest.Voters;
            return true;
        }

        MetadataValue next = change.Next(newest ?? FirstValue(asked));
        if (!ReferenceEquals(next, newest) || !IsChosen(asked, promises))
        {
            IReadOnlyDictionary<Guid, long> counts = own.CountsOf(next.Voters);
            var hasEnded = new TaskCompletionSource();
            VoterReply[] accepted = await AskAsync(
                asked,
                (voter, id) => voter.AcceptAsync(id, ballot, next, counts),
                hasEnded
            );
            if (!HasMajority(asked, accepted))
            {
                return false;
            }

            _ = SendCountsAsync(asked, next.Voters, hasEnded.Task);
        }

        // If this process cannot write, the others still have the value.
        await TryAsync(() => own.RememberAsync(ballot, next));
        change.OnChosen(next);
        return true;
    }

    // If a voter is restored to a state before this change, the others must know that it has written more. The change
    // does not wait for this.
    private async Task SendCountsAsync(VoterSet asked, VoterSet next, Task repliesEnded)
    {
        await repliesEnded;
        IReadOnlyDictionary<Guid, long> counts = own.CountsOf(next);
        await AskAsync(asked, (voter, id) => voter.KeepCountsAsync(id, counts));
    }

    /// <summary>Remembers whether a voter answers.</summary>
    public void OnContact(VoterId voter, bool isThere)
    {
        if (isThere == _silent.Contains(voter))
        {
            _silent = isThere
                ? [.. _silent.Except([voter])]
                : [.. _silent.Where(one => one.Address != voter.Address), voter];
        }
    }

    /// <summary>
    /// Asks all listed addresses and the known voters for their ids, then the voters that these know. Returns null for
    /// each one that does not answer, belongs to another cluster, or still has the register before the one that an
    /// operator began.
    /// </summary>
    public async Task<VoterInfo?[]> DescribeAsync(Guid asking)
    {
        string[] addresses =
        [
            .. context.Listed.Union(own.NewestKnown?.Voters.All.Select(static voter => voter.Address) ?? []),
        ];
        VoterInfo?[] all = await Task.WhenAll(addresses.Select(address => DescribeAsync(address, asking)));
        if (
            FindNewest(all)?.Voters.All.Select(static voter => voter.Address).Except(addresses).ToArray() is
            { Length: > 0 } others
        )
        {
            all = [.. all, .. await Task.WhenAll(others.Select(address => DescribeAsync(address, asking)))];
            addresses = [.. addresses, .. others];
        }

        _metadata = FindMetadata(all);
        bool IsForeign(VoterInfo? info) =>
            info is not null && info.Register != Guid.Empty && info.Register != _metadata;
        _foreign = [.. addresses.Where((_, i) => IsForeign(all[i]))];
        VoterInfo?[] found = [.. all.Select(info => IsForeign(info) ? null : info)];
        long generation = found.Max(static info => info?.Generation ?? 0);
        VoterInfo? self = await TryAsync(() => own.StartNewClusterAsync(generation));
        found =
        [
            .. found
                .Select(
                    (info, i) =>
                        self is not null && (addresses[i] == context.Address || info?.Incarnation == Incarnation)
                            ? self
                            : info
                )
                .Select(info => info?.Generation == generation ? info : null),
        ];
        _found = addresses
            .Zip(found)
            .Where(static one => one.Second is not null)
            .ToDictionary(static one => one.First, static one => one.Second!);
        return found;
    }

    /// <summary>Returns whether an address leads to this process. Another process may have been there before.</summary>
    public bool LeadsHere(string address) =>
        address == context.Address || _found.GetValueOrDefault(address)?.Incarnation == Incarnation;

    /// <summary>Returns the address of this process for the register: the listed one that leads here.</summary>
    /// <param name="place">
    /// The place of this process among the voters. Its address stays if it is right, or if its name may not be known
    /// yet.
    /// </param>
    public string FindAddress(VoterId? place)
    {
        bool IsListedName(string address) => context.Listed.Contains(address) && !IPEndPoint.TryParse(address, out _);
        return context.Listed.FirstOrDefault(LeadsHere)
            ?? (
                place is not null && (LeadsHere(place.Address) || IsListedName(place.Address))
                    ? place.Address
                    : context.Address
            );
    }

    /// <summary>Returns the address at which a voter answers. Thread-safe.</summary>
    public string AddressOf(VoterId voter) => _moved.GetValueOrDefault(voter, voter.Address);

    /// <summary>Returns the newest voters that this process or any of the others knows.</summary>
    public KnownVoters? FindNewest(IEnumerable<VoterInfo?> others) =>
        others
            .Select(static info => info?.Known)
            .Append(own.NewestKnown)
            .OfType<KnownVoters>()
            .MaxBy(static known => known.Ballot);

    /// <summary>Asks an address who it is. Returns null if it does not answer.</summary>
    public Task<VoterInfo?> DescribeAsync(string address, Guid asking) =>
        TryAsync(() => At(address).DescribeAsync(asking));

    /// <summary>
    /// Checks whether this process has joined another cluster than all that answer. It would stay alone, and look
    /// healthy.
    /// </summary>
    /// <param name="id">The id of this process as a voter.</param>
    /// <exception cref="MetadataUnavailableException">It has.</exception>
    public async Task CheckClusterAsync(Guid id)
    {
        VoterInfo?[] found = await DescribeAsync(Guid.Empty);
        bool isAlone = found.All(info => info is null || info.Id == id);
        if (_foreign.Length > 0 && isAlone)
        {
            throw new MetadataUnavailableException(
                ForeignText + "; to join that one, delete the folder voter in Data:Path on this node"
            );
        }
    }

    /// <summary>Returns why there is no majority of the voters, and what an operator can do.</summary>
    public async Task<string> ExplainAsync(VoterSet voters)
    {
        VoterId[] all = [.. voters.All];
        VoterInfo?[] found = await Task.WhenAll(all.Select(voter => DescribeAsync(voter.Address, Guid.Empty)));
        // Some may have moved.
        found = [.. found.Zip(all, (info, voter) => info ?? _found.Values.FirstOrDefault(one => one.Id == voter.Id))];
        string silent = TextOf(all.Where((_, i) => found[i] is null));
        string changed = TextOf(all.Where((voter, i) => found[i] is { Id: var id } && id != voter.Id));
        bool canRecover = voters.HasMajority(
            all.Where((voter, i) => found[i] is null || found[i]!.Id == voter.Id)
                .Select(static voter => voter.Id)
                .ToHashSet()
        );
        return "no majority of the voters answers"
            + (own.Problem is { } problem ? $"; the voter of this node cannot write its state: {problem}" : "")
            + (silent.Length > 0 ? $"; start the nodes at {silent}" : "")
            + (canRecover ? "" : $"{(silent.Length > 0 ? " first; then" : ";")} run 'diststore voters new'")
            + (
                changed.Length > 0
                    ? $"; these lost their folder or were restored to an earlier state, and do not count yet: {changed}"
                    : ""
            );
    }

    private static string TextOf(IEnumerable<VoterId> voters) =>
        string.Join(", ", voters.Select(static voter => voter.Address).Distinct().Order(StringComparer.Ordinal));

    private string ForeignText => $"{string.Join(", ", _foreign)} belongs to another cluster";

    // A process without a register takes that of the others, if they agree.
    private Guid FindMetadata(VoterInfo?[] found)
    {
        Guid[] others =
        [
            .. found
                .Select(static info => info?.Register ?? Guid.Empty)
                .Where(static id => id != Guid.Empty)
                .Distinct(),
        ];
        return own.Register != Guid.Empty ? own.Register
            : others is [var only] ? only
            : Guid.Empty;
    }

    // Every process may know the voters. Only if all listed ones are there and know none, the register begins.
    private async Task<VoterSet> FindVotersAsync()
    {
        VoterInfo?[] found = await DescribeAsync(Guid.Empty);
        if (FindNewest(found) is { } newest)
        {
            _moved = FindMoved(newest.Voters);
            return newest.Voters;
        }

        if (own.Problem is { } problem)
        {
            throw new MetadataUnavailableException($"the voter of this node cannot write its state: {problem}");
        }

        if (_foreign.Length > 0)
        {
            throw new MetadataUnavailableException(ForeignText);
        }

        string[] silent = [.. context.Listed.Where((_, i) => found[i] is null)];
        if (silent.Length > 0)
        {
            throw new MetadataUnavailableException(
                $"at the first start, all voters must answer; these do not: {string.Join(", ", silent)}"
            );
        }

        for (int i = 0; i < context.Listed.Length; i++)
        {
            if (!found[i]!.Listed.ToHashSet(StringComparer.Ordinal).SetEquals(context.Listed))
            {
                throw new MetadataUnavailableException(
                    $"{context.Listed[i]} lists other voters than {context.Address}: "
                        + $"{string.Join(", ", found[i]!.Listed)} and {string.Join(", ", context.Listed)}"
                );
            }

            if (Array.FindIndex(found, other => other!.Id == found[i]!.Id) is var first && first < i)
            {
                throw new MetadataUnavailableException(
                    $"{context.Listed[first]} and {context.Listed[i]} "
                        + (
                            found[first]!.Incarnation == found[i]!.Incarnation
                                ? "lead to the same node; Cluster:Join must name each voter once"
                                : "are the same voter; one has a copy of the other's folder, which must be deleted"
                        )
                );
            }
        }

        return new VoterSet(1, [.. context.Listed.Select((address, i) => new VoterId(address, found[i]!.Id))], []);
    }

    // If all machines got other addresses, no majority answers at those in the register. As at the first start, all
    // voters must answer then: with fewer, a copied folder could be a part of a second majority.
    private Dictionary<VoterId, string> FindMoved(VoterSet voters)
    {
        VoterId[] all = [.. voters.All];
        if (
            voters.HasMajority(
                all.Where(voter => IsAt(voter.Address, voter)).Select(static voter => voter.Id).ToHashSet()
            )
        )
        {
            return [];
        }

        var moved = all.SelectMany(voter =>
                context.Listed.Where(address => IsAt(address, voter)).Take(1).Select(address => (voter, address))
            )
            .ToDictionary();
        return moved.Count == all.Length ? moved : [];

        bool IsAt(string address, VoterId voter) => _found.GetValueOrDefault(address)?.Id == voter.Id;
    }

    // Returns the replies of the voters that did what was asked, as soon as they suffice. The others may still reply
    // until hasEnded.
    private async Task<VoterReply[]> AskAsync(
        VoterSet voters,
        Func<IVoter, Guid, Task<VoterReply>> call,
        TaskCompletionSource? hasEnded = null
    )
    {
        var granted = new Dictionary<Guid, VoterReply>();
        var end = new TaskCompletionSource();
        VoterId[] all = [.. voters.All];
        int open = all.Length;
        foreach (VoterId voter in all)
        {
            _ = AskOneAsync(voter);
        }

        await end.Task;
        return [.. granted.Values];

        async Task AskOneAsync(VoterId voter)
        {
            VoterReply? reply = await TryAsync(() => call(At(AddressOf(voter)), voter.Id));
            open--;
            bool hasAnswered = reply?.Voter == voter.Id;
            OnContact(voter, hasAnswered);
            if (hasAnswered)
            {
                own.OnCount(voter.Id, reply!.Syncs);
                _highest = Math.Max(_highest, reply.Promised.Number);
                if (reply.IsGranted)
                {
                    granted[voter.Id] = reply;
                }
            }

            if (open == 0)
            {
                hasEnded?.TrySetResult();
            }

            if (open == 0 || voters.HasMajority(granted.Keys.ToHashSet()))
            {
                end.TrySetResult();
            }
        }
    }

    private IVoter At(string address) => address == context.Address ? own : context.Transport.At(address);

    private async Task<T?> TryAsync<T>(Func<Task<T>> call)
        where T : class
    {
        try
        {
            return await call().WaitAsync(ReplyTimeout, context.Time);
        }
        catch (Exception)
        {
            // A voter that fails is like one that does not answer. The others decide.
            return null;
        }
    }

    private static bool HasMajority(VoterSet voters, VoterReply[] replies) =>
        voters.HasMajority(replies.Select(static reply => reply.Voter).ToHashSet());

    // A majority accepted the same value, and nobody a newer one.
    private static bool IsChosen(VoterSet voters, VoterReply[] replies) =>
        HasMajority(voters, replies)
        && replies.All(reply => reply.Accepted == replies[0].Accepted)
        && replies[0].Value is not null;

    // A change of the voters takes three rounds more: the new and the leaving voters accept the value, then the leaving
    // ones leave, then the new ones confirm.
    private sealed class ChangeInProgress(Func<MetadataValue, MetadataValue> edit)
    {
        private VoterSet? _settled; // chosen in an earlier round

        /// <summary>The voters to ask next; null if they are unknown.</summary>
        public VoterSet? Asked { get; set; }

        /// <summary>The chosen value with the caller's change.</summary>
        public MetadataValue? Chosen { get; private set; }

        public bool IsComplete { get; private set; }

        public MetadataValue Next(MetadataValue value) =>
            Asked!.Completed is not { } completed ? (Chosen is null ? edit(value) : value)
            : _settled == Asked ? value with { Voters = completed }
            : value;

        public void OnChosen(MetadataValue value)
        {
            if (Asked!.Completed is null)
            {
                Chosen ??= value;
                IsComplete = value.Voters == Asked;
            }

            (_settled, Asked) = (Asked, value.Voters);
        }
    }
}
