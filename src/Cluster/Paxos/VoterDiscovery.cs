using System.Net;
using Diststore.Core.Model;

namespace Diststore.Cluster.Paxos;

/// <summary>
/// Finds the voters and their addresses, and forms the first set of voters. CASPaxos takes both as given. Runs only on
/// the voter's scheduler.
/// </summary>
/// <param name="context">The voter's services.</param>
/// <param name="calls">Calls the voters.</param>
/// <param name="ownVoter">The voter of this process.</param>
internal sealed class VoterDiscovery(VoterContext context, VoterCalls calls, Voter ownVoter)
{
    // The new addresses of voters that no longer answer at their stored ones. See FindNewAddresses.
    private volatile IReadOnlyDictionary<VoterId, string> _newAddresses = new Dictionary<VoterId, string>();

    // The next three fields hold the result of the last DiscoverAndAdoptGenerationAsync.
    private Dictionary<string, VoterInfo> _infoByAddress = []; // the processes that answered, by address
    private string[] _foreignAddresses = []; // the addresses at which another cluster answered
    private Guid _metadataId; // see FindMetadataId

    /// <summary>
    /// Returns the newest voters that any process knows, or else the first set. Begins with
    /// <see cref="DiscoverAndAdoptGenerationAsync"/>.
    /// </summary>
    /// <exception cref="MetadataUnavailableException">The first set cannot be formed. The message says why.</exception>
    public async Task<VoterSet> FindVotersAsync()
    {
        VoterInfo?[] found = await DiscoverAndAdoptGenerationAsync(Guid.Empty);
        if (FindNewestVoters(found) is { } newest)
        {
            _newAddresses = FindNewAddresses(newest.Voters);
            return newest.Voters;
        }

        return FormFirstSet(found);
    }

    /// <summary>
    /// Calls <see cref="IVoter.DescribeAsync"/> at the addresses in the settings and at the known voters, and then at
    /// any further voters that the replies name. The result begins with the replies from the addresses in the settings,
    /// in that order. A reply is null if the called process does not answer, belongs to another cluster, or has an
    /// older generation of the metadata. A generation begins when an operator starts the metadata anew. If a reply has
    /// a newer generation than this process, this process discards its own metadata and joins the newer generation.
    /// </summary>
    public async Task<VoterInfo?[]> DiscoverAndAdoptGenerationAsync(Guid askingVoterId)
    {
        string[] addresses = [.. context.JoinAddresses.Union(AddressesIn(ownVoter.NewestVoters))];
        VoterInfo?[] replies = await Task.WhenAll(
            addresses.Select(address => calls.DescribeAsync(address, askingVoterId))
        );
        string[] furtherAddresses = [.. AddressesIn(FindVotersOfNewestGeneration(replies)).Except(addresses)];
        if (furtherAddresses.Length > 0)
        {
            VoterInfo?[] furtherReplies = await Task.WhenAll(
                furtherAddresses.Select(address => calls.DescribeAsync(address, askingVoterId))
            );
            replies = [.. replies, .. furtherReplies];
            addresses = [.. addresses, .. furtherAddresses];
        }

        _metadataId = FindMetadataId(replies);
        _foreignAddresses = [.. addresses.Where((_, i) => IsForeign(replies[i], _metadataId))];
        VoterInfo?[] found = [.. replies.Select(info => IsForeign(info, _metadataId) ? null : info)];
        long generation = found.Max(static info => info?.Generation ?? 0);
        // This changes nothing unless the generation is newer than that of this process.
        VoterInfo? self = await calls.CallOwnOrNullAsync(voter => voter.ResetToGenerationAsync(generation));

        _infoByAddress = [];
        for (int i = 0; i < found.Length; i++)
        {
            // The earlier reply of this process is out of date if it has just joined a newer generation.
            bool isThisProcess = addresses[i] == context.Address || found[i]?.Incarnation == ownVoter.Incarnation;
            if (isThisProcess && self is not null)
            {
                found[i] = self;
            }

            if (found[i] is { } info && info.Generation == generation)
            {
                _infoByAddress.Add(addresses[i], info);
            }
            else
            {
                found[i] = null;
            }
        }

        return found;
    }

    /// <summary>
    /// Returns whether an address leads to this process: this process listens at the address, or answered there in the
    /// last <see cref="DiscoverAndAdoptGenerationAsync"/>.
    /// </summary>
    public bool IsAddressOfThisProcess(string address) =>
        address == context.Address || _infoByAddress.GetValueOrDefault(address)?.Incarnation == ownVoter.Incarnation;

    /// <summary>
    /// Returns the address under which the cluster metadata should name this process. Prefers an address that the
    /// settings list.
    /// </summary>
    /// <param name="slot">
    /// This process' place in the voter set: its own entry, or the entry of the former voter that it replaces. Null if
    /// it has no place.
    /// </param>
    public string FindAddress(VoterId? slot)
    {
        if (context.JoinAddresses.FirstOrDefault(IsAddressOfThisProcess) is { } listed)
        {
            return listed;
        }

        if (slot is null)
        {
            return context.Address;
        }

        // If the slot's address is a host name from the settings, that name is kept even if it does not reach this
        // process, because DNS may not be updated yet.
        bool isListedHostName =
            context.JoinAddresses.Contains(slot.Address) && !IPEndPoint.TryParse(slot.Address, out _);
        return IsAddressOfThisProcess(slot.Address) || isListedHostName ? slot.Address : context.Address;
    }

    /// <summary>Returns the address at which a voter answers. Thread-safe.</summary>
    public string AddressOf(VoterId voter) => _newAddresses.GetValueOrDefault(voter, voter.Address);

    /// <summary>Returns the newest voters that this process or any of the others knows.</summary>
    /// <param name="others">The result of <see cref="DiscoverAndAdoptGenerationAsync"/>.</param>
    public KnownVoters? FindNewestVoters(IEnumerable<VoterInfo?> others) =>
        others
            .Select(static info => info?.NewestVoters)
            .Append(ownVoter.NewestVoters)
            .OfType<KnownVoters>()
            .MaxBy(static known => known.Ballot);

    /// <summary>Returns whether another voter answers, but does not find this process when it calls back.</summary>
    public async Task<bool> CannotCallBackAsync(VoterId other, Guid ownId)
    {
        string address = AddressOf(other);
        VoterInfo? info = await calls.DescribeAsync(address, Guid.Empty);
        if (info?.Id != other.Id)
        {
            return false;
        }

        VoterInfo? found = await calls.CallOrNullAsync(address, voter => voter.ProbeAsync(ownId));
        return found?.Incarnation != ownVoter.Incarnation;
    }

    /// <summary>
    /// Throws if all other processes that answer belong to another cluster. Otherwise this process would stay alone,
    /// and look healthy.
    /// </summary>
    /// <param name="id">The id of this process as a voter.</param>
    /// <exception cref="MetadataUnavailableException">The others belong to another cluster.</exception>
    public async Task CheckClusterAsync(Guid id)
    {
        VoterInfo?[] found = await DiscoverAndAdoptGenerationAsync(Guid.Empty);
        bool isAlone = found.All(info => info is null || info.Id == id);
        if (_foreignAddresses.Length > 0 && isAlone)
        {
            throw new MetadataUnavailableException(VoterAdvice.OnlyForeignCluster(_foreignAddresses));
        }
    }

    /// <summary>Returns the reply of each of <see cref="VoterSet.All"/>, or null for a silent voter.</summary>
    public async Task<VoterInfo?[]> DescribeVotersAsync(VoterSet voters)
    {
        VoterId[] all = [.. voters.All];
        VoterInfo?[] found = await Task.WhenAll(all.Select(voter => calls.DescribeAsync(voter.Address, Guid.Empty)));
        for (int i = 0; i < all.Length; i++)
        {
            // A voter that is silent at its stored address may have answered at another one.
            found[i] ??= _infoByAddress.Values.FirstOrDefault(other => other.Id == all[i].Id);
        }

        return found;
    }

    /// <summary>Returns the first value of new cluster metadata.</summary>
    /// <remarks>
    /// The empty view document gets the metadata's id as its compare-and-swap tag. A constant tag would allow this: an
    /// election reads the empty view document, and is delayed. Meanwhile another election stores a view, the metadata
    /// is lost, and an operator starts new metadata. The delayed election then finds the tag that it has read, and
    /// stores its own view, although the nodes use the other view.
    /// </remarks>
    public MetadataValue FirstValue(VoterSet voters)
    {
        Guid id = _metadataId != Guid.Empty ? _metadataId : RandomIds.Create(context.Random);
        return new MetadataValue(id, voters, MetadataDocument.None, MetadataDocument.None with { Tag = id });
    }

    // Forms the first set only if all processes of the settings answer, and have the same list. Otherwise two groups
    // could each begin a cluster. `found` begins with the replies of these processes, in the order of the settings.
    private VoterSet FormFirstSet(VoterInfo?[] found)
    {
        if (ownVoter.SaveError is { } problem)
        {
            throw new MetadataUnavailableException(VoterAdvice.CannotSave(problem));
        }

        if (_foreignAddresses.Length > 0)
        {
            throw new MetadataUnavailableException(VoterAdvice.ForeignCluster(_foreignAddresses));
        }

        string[] addresses = context.JoinAddresses;
        string[] silent = [.. addresses.Where((_, i) => found[i] is null)];
        if (silent.Length > 0)
        {
            throw new MetadataUnavailableException(VoterAdvice.SilentAtFirstStart(silent));
        }

        var members = new VoterId[addresses.Length];
        for (int i = 0; i < members.Length; i++)
        {
            VoterInfo info = found[i]!;
            if (!info.JoinAddresses.ToHashSet().SetEquals(addresses))
            {
                throw new MetadataUnavailableException(
                    VoterAdvice.JoinListsDiffer(addresses[i], info.JoinAddresses, context.Address, addresses)
                );
            }

            int firstWithSameId = Array.FindIndex(found, other => other!.Id == info.Id);
            if (firstWithSameId < i)
            {
                bool isSameProcess = found[firstWithSameId]!.Incarnation == info.Incarnation;
                throw new MetadataUnavailableException(
                    VoterAdvice.SameVoterTwice(addresses[firstWithSameId], addresses[i], isSameProcess)
                );
            }

            members[i] = new VoterId(addresses[i], info.Id);
        }

        return new VoterSet(Number: 1, members, Leaving: []);
    }

    private static IEnumerable<string> AddressesIn(KnownVoters? known) =>
        known?.Voters.All.Select(static voter => voter.Address) ?? [];

    // Leaves out other clusters and older generations first, because each of them counts its own ballots. Otherwise one
    // of their high ballots would hide the present voters, and this process would never ask those.
    private KnownVoters? FindVotersOfNewestGeneration(VoterInfo?[] replies)
    {
        Guid metadataId = FindMetadataId(replies);
        return replies
            .OfType<VoterInfo>()
            .Where(info => !IsForeign(info, metadataId))
            .Select(static info => (info.Generation, info.NewestVoters))
            .Append((ownVoter.Generation, ownVoter.NewestVoters))
            .MaxBy(static known => (known.Generation, known.NewestVoters?.Ballot))
            .NewestVoters;
    }

    private static bool IsForeign(VoterInfo? info, Guid metadataId) =>
        info is not null && info.MetadataId != Guid.Empty && info.MetadataId != metadataId;

    // Returns the id of this process' metadata. If this process has no metadata yet, returns the id that the other
    // processes agree on. Returns an empty id if they disagree, or have no metadata either.
    private Guid FindMetadataId(VoterInfo?[] found)
    {
        if (ownVoter.MetadataId != Guid.Empty)
        {
            return ownVoter.MetadataId;
        }

        IEnumerable<Guid> ids = found.OfType<VoterInfo>().Select(static info => info.MetadataId);
        Guid[] distinct = [.. ids.Where(static id => id != Guid.Empty).Distinct()];
        return distinct.Length == 1 ? distinct[0] : Guid.Empty;
    }

    // Returns the voters' new addresses if no majority answers at the stored addresses, for instance because all
    // machines have moved. The result is empty unless every voter answers at an address from the settings. If a
    // majority were enough, copies of some voters' folders could form a second majority beside the original voters.
    private Dictionary<VoterId, string> FindNewAddresses(VoterSet voters)
    {
        VoterId[] all = [.. voters.All];
        var unmoved = all.Where(voter => IsAt(voter.Address, voter)).Select(static voter => voter.Id).ToHashSet();
        if (voters.HasMajority(unmoved))
        {
            return [];
        }

        Dictionary<VoterId, string> moved = [];
        foreach (VoterId voter in all)
        {
            string? newAddress = context.JoinAddresses.FirstOrDefault(address => IsAt(address, voter));
            if (newAddress is null)
            {
                return [];
            }

            moved.Add(voter, newAddress);
        }

        return moved;

        bool IsAt(string address, VoterId voter) => _infoByAddress.GetValueOrDefault(address)?.Id == voter.Id;
    }
}
