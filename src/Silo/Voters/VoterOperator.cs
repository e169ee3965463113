using System.Text.Json;
using Diststore.Core.Paxos;
using Diststore.Server.Connections.Cluster;
using Diststore.Server.Hosting;
using Diststore.Server.Settings;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Silo.Voters;

/// <summary>Shows and replaces the voters, for an operator. Works while no node is ready.</summary>
public sealed class VoterOperator : IDisposable
{
    private const string Usage = "show, new, add HOST..., remove HOST... or replace HOST HOST";

    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(500);

    private readonly ServiceProvider _services;
    private readonly VoterConnections _connections;
    private readonly VoterOptions _options;

    /// <summary>Prepares connections to the voters of a cluster.</summary>
    /// <param name="options">The settings of the voter on this machine. It need not run.</param>
    /// <param name="settings">The settings of its node.</param>
    public VoterOperator(VoterOptions options, CommonSettings settings)
    {
        ArgumentNullException.ThrowIfNull(options);
        ArgumentNullException.ThrowIfNull(settings);
        IReadOnlyList<string> clusterKeys = options.ClusterKeys;
        IServiceCollection services = new ServiceCollection().AddLogging().AddMetrics();
        if (clusterKeys.Count > 0)
        {
            settings.AddConnectionGuard(services);
        }

        _options = options;
        _services = services.BuildServiceProvider();
        _connections = new VoterConnections(
            _services,
            options.Endpoint.Address,
            clusterKeys.Count > 0 ? ClusterKey.IdentityOf(clusterKeys[0], PeerRole.Node, settings.Node.Name) : null
        );
    }

    /// <summary>The time in which new voters must answer. An operator has often just started them.</summary>
    public TimeSpan StartTimeout { get; init; } = TimeSpan.FromSeconds(30);

    /// <summary>Does a request in words and returns the voters as a line of JSON.</summary>
    /// <exception cref="ConfigurationException">The request is invalid, or it cannot be done now.</exception>
    public async Task<string> RunAsync(string request)
    {
        ArgumentNullException.ThrowIfNull(request);
        string[] words = request.Split(' ', StringSplitOptions.RemoveEmptyEntries);
        string[] hosts = [.. words.Skip(1).Select(_options.WithPort).Distinct()];
        return await ExplainFailureAsync(async () =>
        {
            await (
                words switch
                {
                    ["show"] => Task.CompletedTask,
                    ["new"] => StartNewClusterAsync(),
                    ["add", _, ..] => ReplaceAsync([], hosts),
                    ["remove", _, ..] => ReplaceAsync(hosts, []),
                    ["replace", _, _] when hosts.Length == 2 => ReplaceAsync(hosts[..1], hosts[1..]),
                    _ => throw new ConfigurationException($"--voters takes {Usage}, not '{request}'."),
                }
            );
            return await ShowAsync();
        });
    }

    /// <summary>Removes a node that is down from the membership, and returns a sentence for the operator.</summary>
    /// <exception cref="ConfigurationException">The node is not down, or the voters cannot do it now.</exception>
    public Task<string> ForgetAsync(string node) =>
        ExplainFailureAsync(async () =>
            await new MetadataMembershipTable(
                OpenMetadata(),
                static () => Guid.Empty,
                CancellationToken.None
            ).ForgetAsync(node)
                ? $"{node} is forgotten. The nodes learn that within 10 seconds. If it was a voter, replace it with 'diststore voters'."
                : throw new ConfigurationException($"Nothing was changed: no node '{node}' is down.")
        );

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
            throw new ConfigurationException($"The voters cannot do this now: {exception.Message}.");
        }
    }

    private MetadataClient OpenMetadata() => new(_connections, () => _options.Join, TimeProvider.System);

    private async Task<string> ShowAsync()
    {
        Dictionary<string, VoterInfo?> found = await DescribeAsync(_options.Join);
        VoterSet? voters = NewestOf(found);
        string[] others = [.. (voters?.All.Select(static voter => voter.Address) ?? []).Except(found.Keys)];

        // Several names can lead to one voter.
        IEnumerable<ListedVoter> listed = found
            .Concat(await DescribeAsync(others))
            .Select(one => ToListed(voters, one.Key, one.Value))
            .DistinctBy(static voter => voter.Address);
        return JsonSerializer.Serialize(new VoterList(listed), OutputJson.Default.VoterList);
    }

    private static ListedVoter ToListed(VoterSet? voters, string address, VoterInfo? info)
    {
        VoterId? voter = Find(voters?.All ?? [], address, info);
        string role = voter switch
        {
            null => "none",
            _ when !voters!.Members.Contains(voter) => "leaving",
            _ when info is null || info.Id == voter.Id => "voter",
            _ => "waiting", // it lost its state, so it does not count yet
        };
        return new ListedVoter(voter?.Address ?? address, role, Answers: info is not null, info?.Id);
    }

    // Returns the voter that has an address in the register, or that answers at it.
    private static VoterId? Find(IEnumerable<VoterId> voters, string address, VoterInfo? info) =>
        voters.FirstOrDefault(voter => voter.Address == address)
        ?? voters.FirstOrDefault(voter => voter.Id == info?.Id);

    private async Task StartNewClusterAsync()
    {
        // A node that was not restarted yet has another list, and would wait for the former voters again.
        Dictionary<string, VoterInfo?> found = await DescribeStartedAsync(_options.Join, info =>
            info.Listed.ToHashSet().SetEquals(_options.Join)
        );
        string[] missing = [.. found.Where(static one => one.Value is null).Select(static one => one.Key)];
        if (missing.Length > 0)
        {
            throw new MetadataUnavailableException(
                $"all nodes of Cluster:Join must run with the same list; these do not: {string.Join(", ", missing)}"
            );
        }

        if (NewestOf(found) is { } former && await HasMajorityAsync(former))
        {
            throw new ConfigurationException(
                $"Nothing was changed: a majority of the voters answers, {Text(former.Members)}."
            );
        }

        long next = found.Values.Max(static info => info!.Generation) + 1;
        await Task.WhenAll(_options.Join.Select(address => _connections.At(address).StartNewClusterAsync(next)));
        await OpenMetadata().GetAsync();
    }

    private async Task<bool> HasMajorityAsync(VoterSet voters)
    {
        Dictionary<string, VoterInfo?> found = await DescribeAsync([
            .. voters.All.Select(static voter => voter.Address).Distinct(),
        ]);
        return voters.HasMajority(found.Values.OfType<VoterInfo>().Select(static info => info.Id).ToHashSet());
    }

    private async Task ReplaceAsync(string[] removed, string[] added)
    {
        MetadataClient register = OpenMetadata();
        MetadataValue value = await register.GetAsync();
        VoterSet present = value.Voters;
        VoterId[] leaving =
        [
            .. (await DescribeAsync(removed)).Select(one =>
                Find(present.Members, one.Key, one.Value)
                ?? throw new ConfigurationException($"{one.Key} is no voter. The voters are {Text(present.Members)}.")
            ),
        ];

        Dictionary<string, VoterInfo?> found = await DescribeStartedAsync(added, static _ => true);
        if (found.FirstOrDefault(static one => one.Value is null).Key is { } silent)
        {
            throw new ConfigurationException($"{silent} does not answer. Start a node there with Cluster:Join first.");
        }

        if (
            found
                .FirstOrDefault(one => one.Value!.Register != Guid.Empty && one.Value.Register != value.Register)
                .Key is
            { } foreign
        )
        {
            throw new ConfigurationException($"{foreign} belongs to another cluster. Nothing was changed.");
        }

        if (found.FirstOrDefault(one => leaving.Any(voter => voter.Id == one.Value!.Id)).Key is { } same)
        {
            throw new ConfigurationException(
                $"Nothing was changed: {string.Join(", ", removed)} and {same} are the same voter. Its address comes from Cluster:Join of its node."
            );
        }

        // A voter that lost its disk is replaced. One that is there under another name stays as it is.
        VoterId[] next =
        [
            .. present
                .Members.Except(leaving)
                .Where(voter => found.GetValueOrDefault(voter.Address) is not { } now || now.Id == voter.Id)
                .Concat(found.Select(static one => new VoterId(one.Key, one.Value!.Id)))
                .DistinctBy(static voter => voter.Id),
        ];
        if (next.Length is not (1 or 3 or 5))
        {
            throw new ConfigurationException(
                $"There would be {next.Length} voters: {Text(next)}. There must be 1, 3 or 5."
            );
        }

        ChangeReply reply = await register.ChangeAsync(new VotersChange(Guid.NewGuid(), present.Number, next));
        if (reply.Outcome != ChangeOutcome.Done)
        {
            throw new ConfigurationException("The voters have changed meanwhile. Look at them, and try again.");
        }
    }

    // Waits until all answer and are ready. Returns null for the others.
    private async Task<Dictionary<string, VoterInfo?>> DescribeStartedAsync(
        IReadOnlyList<string> addresses,
        Func<VoterInfo, bool> isReady
    )
    {
        long began = TimeProvider.System.GetTimestamp();
        while (true)
        {
            var found = (await DescribeAsync(addresses)).ToDictionary(
                static one => one.Key,
                one => one.Value is { } info && isReady(info) ? info : null
            );
            if (!found.ContainsValue(null) || TimeProvider.System.GetElapsedTime(began) > StartTimeout)
            {
                return found;
            }

            await Task.Delay(Pause, TimeProvider.System);
        }
    }

    private async Task<Dictionary<string, VoterInfo?>> DescribeAsync(IReadOnlyList<string> addresses)
    {
        VoterInfo?[] found = await Task.WhenAll(addresses.Select(DescribeOneAsync));
        return addresses.Zip(found).ToDictionary(static one => one.First, static one => one.Second);
    }

    private async Task<VoterInfo?> DescribeOneAsync(string address)
    {
        try
        {
            return await _connections.At(address).DescribeAsync(Guid.Empty).WaitAsync(MetadataClient.AttemptTimeout);
        }
        catch (Exception exception) when (exception is HttpRequestException or TimeoutException or IOException)
        {
            return null; // shown as a voter that does not answer
        }
    }

    private static VoterSet? NewestOf(Dictionary<string, VoterInfo?> found) =>
        found
            .Values.OfType<VoterInfo>()
            .Where(static info => info.Known is not null)
            .OrderBy(static info => info.Generation)
            .ThenBy(static info => info.Known!.Ballot)
            .LastOrDefault()
            ?.Known!.Voters;

    private static string Text(IEnumerable<VoterId> voters) =>
        string.Join(", ", voters.Select(static voter => voter.Address));
}
