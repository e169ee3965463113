using System.Net.Sockets;
using System.Text.Json;
using Diststore.Cluster.Paxos;
using Diststore.Core.Concurrency;
using Diststore.Server.Connections.Cluster;
using Diststore.Server.Hosting;
using Diststore.Server.Settings;
using Diststore.Server.Settings.Cluster;
using Diststore.Server.Settings.Values;
using Diststore.Silo.Configuration;

namespace Diststore.Silo.Voters;

/// <summary>Shows and replaces the voters, for an operator. Also works while no node is ready.</summary>
public sealed class VoterOperator : IDisposable
{
    /// <summary>The result for a node that may restart without the permit.</summary>
    public const string PermitNotNeeded = "not-needed";

    private const string Usage = "show, new, add HOST..., remove HOST... or replace HOST HOST";

    private const int MinProbes = 3;

    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan SilenceTimeout = TimeSpan.FromSeconds(15);
    private static readonly TimeSpan AnnounceTimeout = TimeSpan.FromSeconds(10);

    private readonly ServiceProvider _services;
    private readonly VoterConnections _connections;
    private readonly VoterOptions _options;
    private readonly string _node;

    /// <summary>Prepares connections to the voters of a cluster.</summary>
    /// <param name="options">The settings of the voter on this machine. That voter need not run.</param>
    /// <param name="settings">The settings of the node on this machine.</param>
    public VoterOperator(VoterOptions options, CommonSettings settings)
    {
        IReadOnlyList<string> clusterKeys = options.ClusterKeys;
        IServiceCollection services = new ServiceCollection().AddLogging().AddMetrics();
        PeerIdentity? identity = null;
        if (clusterKeys.Count > 0)
        {
            settings.AddConnectionGuard(services);
            identity = ClusterKey.IdentityOf(clusterKeys[0], PeerRole.Node, settings.Node.Name);
        }

        _options = options;
        _node = settings.Node.Name;
        _services = services.BuildServiceProvider();
        _connections = new VoterConnections(
            _services,
            settings.Names,
            options.Endpoint.Address,
            identity,
            isPatient: true
        );
    }

    /// <summary>The time in which new voters must answer. It allows for voters that are still starting.</summary>
    public TimeSpan StartTimeout { get; init; } = TimeSpan.FromSeconds(30);

    /// <summary>Runs a request such as <c>add HOST</c>, and returns the voters as a line of JSON.</summary>
    /// <exception cref="ConfigurationException">The request is invalid, or it cannot be done now.</exception>
    public async Task<string> RunAsync(string request)
    {
        string[] words = request.Split(' ', StringSplitOptions.RemoveEmptyEntries);
        ConfigurationException.ThrowIf(
            words.Skip(1).Any(static host => HostAndPort.TryParse(host) is null),
            "Name each voter as in Cluster:Join: as host or host:port."
        );
        string[] hosts = [.. words.Skip(1).Select(_options.WithPort).Distinct()];
        return await ExplainFailureAsync(async () =>
        {
            Task change = words switch
            {
                ["show"] => Task.CompletedTask,
                ["new"] => StartNewGenerationAsync(),
                ["add", _, ..] => ReplaceAsync(removed: [], added: hosts),
                ["remove", _, ..] => ReplaceAsync(removed: hosts, added: []),
                ["replace", _, _] when hosts.Length == 2 => ReplaceAsync(removed: [hosts[0]], added: [hosts[1]]),
                _ => throw new ConfigurationException($"--voters takes {Usage}, not '{request}'."),
            };
            await change;
            return await ShowAsync();
        });
    }

    /// <summary>Removes a node that is down from the membership, and returns a sentence for the operator.</summary>
    /// <exception cref="ConfigurationException">The node is not down, or the voters cannot do it now.</exception>
    public Task<string> ForgetAsync(string node) =>
        ExplainFailureAsync(async () =>
        {
            // This process runs no silo, so it has no store id to report, and no silo that could stop.
            var table = new MetadataMembershipTable(
                CreateMetadataClient(),
                storeId: static () => Guid.Empty,
                stopping: CancellationToken.None
            );
            bool wasDown = await table.ForgetAsync(node);
            if (!wasDown)
            {
                throw new ConfigurationException($"Nothing was changed: no node '{node}' is down.");
            }

            return $"{node} is forgotten. The nodes learn that within 10 seconds. "
                + "If it was a voter, let a new machine join at its address, or use 'diststore voters replace'.";
        });

    /// <summary>Adds an admin token without any access token, and returns a sentence for the operator.</summary>
    /// <exception cref="ConfigurationException">The change is invalid, or the voters cannot do it now.</exception>
    public Task<string> AddAdminAsync(string hash) =>
        ExplainFailureAsync(async () =>
        {
            bool wasOpen = false;
            await VotersConfiguration.ReplaceAsync(CreateMetadataClient(), stored =>
            {
                ConfigurationException.ThrowIf(stored is null, "The cluster is not founded yet. Its log says why.");
                wasOpen |= stored.Tokens.Length == 0;
                return Task.FromResult(stored.Recover(hash));
            });
            return wasOpen
                ? "Nodes and gateways now serve no client until they run with Security:RequireTokens=true."
                : "It works within two seconds.";
        });

    /// <summary>Waits for the restart permit. Returns <c>taken</c> or <see cref="PermitNotNeeded"/>.</summary>
    /// <param name="isEligible">True if this machine's node can become a master.</param>
    /// <param name="report">Gets sentences for the operator.</param>
    /// <param name="time">The clock for the waits.</param>
    /// <exception cref="ConfigurationException">The voters cannot spare the node, or do not answer.</exception>
    public Task<string> TakeRestartPermitAsync(bool isEligible, Action<string> report, TimeProvider time) =>
        ExplainFailureAsync(async () =>
        {
            // Asks the node itself, so that a node that needs no permit needs no majority either. There is no reply if
            // the address in the settings was edited since the node's start.
            VoterInfo? own = await DescribeOneAsync($"{_options.Endpoint}");
            bool mayBeVoter = own?.NewestVoters?.Voters.All.Any(voter => voter.Id == own.Id) ?? true;
            if (!isEligible && !mayBeVoter)
            {
                return PermitNotNeeded;
            }

            await CreateRestartPermit(time).TakeAsync(own?.Id, report);
            return "taken";
        });

    /// <summary>Releases the restart permit if this machine's node has it. Returns <c>released</c>.</summary>
    /// <exception cref="ConfigurationException">The voters do not answer.</exception>
    public Task<string> ReleaseRestartPermitAsync(TimeProvider time) =>
        ExplainFailureAsync(async () =>
        {
            await CreateRestartPermit(time).ReleaseAsync();
            return "released";
        });

    /// <summary>Releases the restart permit of any node, and returns a sentence for the operator.</summary>
    /// <exception cref="ConfigurationException">Another node has the permit, or the voters do not answer.</exception>
    public Task<string> ReleaseRestartPermitOfAsync(string node) =>
        ExplainFailureAsync(async () =>
        {
            MetadataClient metadata = CreateMetadataClient();
            MetadataValue value = await metadata.GetAsync();
            string holder = RestartPermit.HolderOf(value.Get(DocumentKind.RestartPermit));
            if (holder.Length == 0)
            {
                return "No node has the restart permit, so nothing was changed.";
            }

            if (holder != node)
            {
                throw new ConfigurationException($"Nothing was changed: {holder} has the restart permit, not {node}.");
            }

            await new RestartPermit(node, metadata, _connections, TimeProvider.System).ReleaseAsync();
            return $"{node} no longer has the restart permit. The nodes learn that within 10 seconds.";
        });

    /// <inheritdoc/>
    public void Dispose()
    {
        _connections.Dispose();
        _services.Dispose();
    }

    private static async Task<string> ExplainFailureAsync(Func<Task<string>> request)
    {
        try
        {
            return await request();
        }
        catch (MetadataUnavailableException exception)
        {
            string reason = exception.Message.TrimEnd('.');
            throw new ConfigurationException(
                $"The voters cannot do this now: {reason}. If a machine is only busy, run the command again."
            );
        }
    }

    private MetadataClient CreateMetadataClient() =>
        new(_connections, () => _options.JoinAddresses, TimeProvider.System) { Timeouts = _options.Timeouts };

    private RestartPermit CreateRestartPermit(TimeProvider time) =>
        new(_node, CreateMetadataClient(), _connections, time);

    private async Task<string> ShowAsync()
    {
        Dictionary<string, VoterInfo?> repliesOfJoinList = await DescribeAsync(_options.JoinAddresses);
        VoterSet? voters = NewestVoterSet(repliesOfJoinList);
        IEnumerable<string> voterAddresses = voters?.All.Select(static voter => voter.Address) ?? [];
        Dictionary<string, VoterInfo?> repliesOfOtherVoters = await DescribeAsync([
            .. voterAddresses.Except(repliesOfJoinList.Keys),
        ]);

        // Several names can resolve to one voter.
        IEnumerable<ListedVoter> listed = repliesOfJoinList
            .Concat(repliesOfOtherVoters)
            .Select(reply => ToListedVoter(voters, address: reply.Key, info: reply.Value))
            .DistinctBy(static voter => voter.Address);
        return JsonSerializer.Serialize(new VoterList([.. listed]), OutputJson.Default.VoterList);
    }

    private static ListedVoter ToListedVoter(VoterSet? voters, string address, VoterInfo? info)
    {
        VoterId? voter = FindVoter(voters?.All ?? [], address, info);
        string role = RoleOf(voter, voters, info);
        return new ListedVoter(voter?.Address ?? address, role, Answers: info is not null, info?.Id);
    }

    private static string RoleOf(VoterId? voter, VoterSet? voters, VoterInfo? info)
    {
        if (voters is null)
        {
            return "unknown";
        }

        if (voter is null)
        {
            return "none";
        }

        if (!voters.Members.Contains(voter))
        {
            return "leaving";
        }

        // A process that has lost its state answers with a new id. That process does not vote until the new id has
        // replaced the former one in the set of voters.
        bool hasLostState = info is not null && info.Id != voter.Id;
        return hasLostState ? "waiting" : "voter";
    }

    // Returns the voter that has this address in the cluster metadata, or else the voter that answers at this address.
    private static VoterId? FindVoter(IEnumerable<VoterId> voters, string address, VoterInfo? info) =>
        voters.FirstOrDefault(voter => voter.Address == address)
        ?? voters.FirstOrDefault(voter => voter.Id == info?.Id);

    // Discards the cluster metadata after a majority of the voters was lost. The nodes of Cluster:Join become the new
    // voters.
    private async Task StartNewGenerationAsync()
    {
        // The operator has put the new voters into Cluster:Join. A node that was not restarted since then still has the
        // former list, and would wait for the former voters again.
        Dictionary<string, VoterInfo?> replies = await DescribeWhenReadyAsync(_options.JoinAddresses, HasSameJoinList);
        string[] notReady = [.. replies.Keys.Where(address => replies[address] is null)];
        if (notReady.Length > 0)
        {
            throw new MetadataUnavailableException(
                $"all nodes of Cluster:Join must run with the same list; these do not: {string.Join(", ", notReady)}"
            );
        }

        if (NewestVoterSet(replies) is { } former && await DoesMajorityAnswerAsync(former))
        {
            throw new ConfigurationException(
                $"Nothing was changed: a majority of the voters answers, {AddressesOf(former.Members)}."
            );
        }

        // The generation counts how often new cluster metadata was started. A voter ignores the call unless the
        // given generation is higher than the voter's own.
        long generation = replies.Values.Max(static info => info!.Generation) + 1;
        await Task.WhenAll(
            _options.JoinAddresses.Select(address => _connections.At(address).ResetToGenerationAsync(generation))
        );

        // This read throws unless a majority of the new voters answers.
        await CreateMetadataClient().GetAsync();

        bool HasSameJoinList(VoterInfo info) => info.JoinAddresses.ToHashSet().SetEquals(_options.JoinAddresses);
    }

    private async Task<bool> DoesMajorityAnswerAsync(VoterSet voters)
    {
        string[] addresses = [.. voters.All.Select(static voter => voter.Address).Distinct()];
        Dictionary<string, VoterInfo?> replies = await DescribeAsync(addresses);
        HashSet<Guid> answering = [.. replies.Values.OfType<VoterInfo>().Select(static info => info.Id)];
        return voters.HasMajority(answering);
    }

    private async Task ReplaceAsync(string[] removed, string[] added)
    {
        MetadataClient metadata = CreateMetadataClient();
        MetadataValue stored = await metadata.GetAsync();
        VoterSet current = stored.Voters;
        List<VoterId> leaving = FindLeaving(current, await DescribeAsync(removed));
        Dictionary<string, VoterInfo?> replies = await DescribeWhenReadyAsync(added, isReady: static _ => true);
        List<VoterId> joining = FindJoining(stored, replies);

        VoterId? removedAndAdded = joining.Find(voter => leaving.Exists(other => other.Id == voter.Id));
        if (removedAndAdded is not null)
        {
            throw new ConfigurationException(
                $"Nothing was changed: {string.Join(", ", removed)} and {removedAndAdded.Address} are the same voter. "
                    + "Its address comes from Cluster:Join of its node."
            );
        }

        // An added address may be another name of a voter that stays. DistinctBy then keeps the first entry with that
        // id, so the voter keeps its present address.
        IEnumerable<VoterId> staying = current.Members.Except(leaving).Where(voter => !IsReplaced(voter));
        VoterId[] next = [.. staying.Concat(joining).DistinctBy(static voter => voter.Id)];
        if (next.Length is not (1 or 3 or 5))
        {
            throw new ConfigurationException(
                $"There would be {next.Length} voters: {AddressesOf(next)}. There must be 1, 3 or 5."
            );
        }

        var change = new VotersChange(Tag: Guid.NewGuid(), Expected: current.Number, Members: next);
        ProposalReply reply = await metadata.ChangeAsync(change);
        if (reply.Outcome != ProposalOutcome.Done)
        {
            throw new ConfigurationException("The voters have changed meanwhile. Look at them, and try again.");
        }

        await AnnounceChangeAsync(next.Concat(leaving));

        // Returns true if a joining voter takes this voter's address. That happens if a voter has lost its disk, and so
        // answers with a new id.
        bool IsReplaced(VoterId voter) =>
            joining.Exists(other => other.Address == voter.Address && other.Id != voter.Id);
    }

    // A process learns whether it is a voter only from its own read, which could come half a minute later. Until then a
    // stopping master would find no majority among the other nodes, and would stop without a restart grace.
    // The change is stored already, so a voter that is down does not fail it. That voter reads when it starts.
    private async Task AnnounceChangeAsync(IEnumerable<VoterId> voters)
    {
        IEnumerable<string> addresses = voters.Select(static voter => voter.Address).Union(_options.JoinAddresses);
        IEnumerable<Task> reads = addresses.Select(address => _connections.At(address).GetAsync());
        await Task.WhenAll(reads).WaitAsync(AnnounceTimeout, TimeProvider.System).IgnoreFailure();
    }

    // Returns the voters at the addresses to remove. Throws if an address belongs to no voter.
    private static List<VoterId> FindLeaving(VoterSet current, Dictionary<string, VoterInfo?> replies)
    {
        var leaving = new List<VoterId>();
        foreach ((string address, VoterInfo? info) in replies)
        {
            if (FindVoter(current.Members, address, info) is not { } voter)
            {
                throw new ConfigurationException(
                    $"{address} is no voter. The voters are {AddressesOf(current.Members)}."
                );
            }

            leaving.Add(voter);
        }

        return leaving;
    }

    // Returns the voters at the addresses to add. Throws if one does not answer, or belongs to another cluster.
    private static List<VoterId> FindJoining(MetadataValue stored, Dictionary<string, VoterInfo?> replies)
    {
        string? silent = replies.Keys.FirstOrDefault(address => replies[address] is null);
        if (silent is not null)
        {
            throw new ConfigurationException($"{silent} does not answer. Start a node there with Cluster:Join first.");
        }

        var joining = new List<VoterId>();
        foreach (string address in replies.Keys)
        {
            VoterInfo info = replies[address]!;

            // The id is empty for a process that has not joined any cluster.
            if (info.MetadataId != Guid.Empty && info.MetadataId != stored.MetadataId)
            {
                throw new ConfigurationException($"{address} belongs to another cluster. Nothing was changed.");
            }

            joining.Add(new VoterId(address, info.Id));
        }

        return joining;
    }

    // Waits until the voter at each address gives a reply that satisfies isReady, for at most StartTimeout. Returns the
    // reply of each address, or null for an address that gave no such reply.
    private async Task<Dictionary<string, VoterInfo?>> DescribeWhenReadyAsync(
        IReadOnlyList<string> addresses,
        Func<VoterInfo, bool> isReady
    )
    {
        long startedAt = TimeProvider.System.GetTimestamp();
        while (true)
        {
            var ready = new Dictionary<string, VoterInfo?>();
            foreach ((string address, VoterInfo? info) in await DescribeAsync(addresses))
            {
                ready[address] = info is not null && isReady(info) ? info : null;
            }

            bool areAllReady = !ready.ContainsValue(null);
            if (areAllReady || TimeProvider.System.GetElapsedTime(startedAt) > StartTimeout)
            {
                return ready;
            }

            await Task.Delay(RetryPause, TimeProvider.System);
        }
    }

    // Returns the reply of each address, or null if it does not answer.
    private async Task<Dictionary<string, VoterInfo?>> DescribeAsync(IReadOnlyList<string> addresses)
    {
        VoterInfo?[] replies = await Task.WhenAll(addresses.Select(DescribeOneAsync));
        return addresses.Zip(replies).ToDictionary();
    }

    // One probe proves nothing: on a busy machine, this new process alone can miss the timeout of its first connection.
    // So a voter counts as silent only after several probes, and after SilenceTimeout unless its port is closed.
    private async Task<VoterInfo?> DescribeOneAsync(string address)
    {
        long startedAt = TimeProvider.System.GetTimestamp();
        for (int probes = 1; ; probes++)
        {
            try
            {
                // The id of the asking voter is empty, because this process is no voter.
                return await _connections.At(address).DescribeAsync(Guid.Empty);
            }
            catch (Exception exception) when (exception is HttpRequestException or TimeoutException or IOException)
            {
                bool isPortClosed =
                    exception.GetBaseException() is SocketException { SocketErrorCode: SocketError.ConnectionRefused };
                bool isTimeUp = TimeProvider.System.GetElapsedTime(startedAt) >= SilenceTimeout;
                if (probes >= MinProbes && (isPortClosed || isTimeUp))
                {
                    return null;
                }
            }

            await Task.Delay(RetryPause, TimeProvider.System);
        }
    }

    // Each reply has the newest set of voters that its process knows. Returns the newest of these sets. Sets are
    // compared first by the generation of the cluster metadata, and then by their ballot.
    private static VoterSet? NewestVoterSet(Dictionary<string, VoterInfo?> replies)
    {
        IEnumerable<VoterInfo> answers = replies.Values.OfType<VoterInfo>();
        VoterInfo? newest = answers
            .Where(static info => info.NewestVoters is not null)
            .OrderBy(static info => info.Generation)
            .ThenBy(static info => info.NewestVoters!.Ballot)
            .LastOrDefault();
        return newest?.NewestVoters?.Voters;
    }

    private static string AddressesOf(IEnumerable<VoterId> voters) =>
        string.Join(", ", voters.Select(static voter => voter.Address));
}
