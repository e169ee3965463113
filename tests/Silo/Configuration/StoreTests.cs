using System.Collections.Concurrent;
using System.Net;
using Diststore.Core.Concurrency;
using Diststore.Core.Model.Configuration;
using Diststore.Core.Paxos;
using Diststore.Server.Settings;
using Diststore.Server.Settings.Cluster;
using Diststore.Silo.Configuration;
using Diststore.Silo.Membership;
using Diststore.Silo.Settings;
using Diststore.Silo.Voters;
using Diststore.Tests.Common;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.Logging.Abstractions;
using static Diststore.Silo.Tests.Configuration.Tokens;

namespace Diststore.Silo.Tests.Configuration;

/// <summary>Founds, changes and recovers the configuration, with real voters and folders, but without nodes.</summary>
public sealed class StoreTests : IAsyncLifetime
{
    private const string Both = "Security:Tokens=admin,old";
    private const string Requires = "Security:RequireTokens=true";
    private const string Serves = "serves clients";

    private readonly TempDirectory _folder = new(inMemory: true);
    private readonly int[] _ports = Ports.Free(3, [IPAddress.Loopback]);
    private readonly List<Process> _running = [];

    public Task InitializeAsync() => Task.CompletedTask;

    public async Task DisposeAsync()
    {
        await StopAllAsync();
        _folder.Dispose();
    }

    [Theory, Trait("Category", "long")]
    [InlineData(Both, Both, Serves, Serves)]
    [InlineData(Both, Requires, Serves, Serves)]
    [InlineData(Both, "", Serves, "set Diststore:Security:RequireTokens=true")]
    [InlineData("", Both, "set Diststore:Security:RequireTokens=true", Serves)]
    [InlineData("", "", Serves, Serves)]
    [InlineData(Requires, "", "Give one of them a Security:TokensFile", "Give one of them a Security:TokensFile")]
    [InlineData(Both, "Security:Tokens=admin", "different access tokens. Copy", "different access tokens. Copy")]
    [InlineData("Data:MaxBytes=1", "Data:MaxBytes=2", "Remove the wrong setting", "Remove the wrong setting")]
    public async Task Founders_reach_the_same_result_in_any_order(
        string one,
        string others,
        string atOne,
        string atOthers
    )
    {
        foreach (
            int[] early in (int[][])
                [
                    [0],
                    [2],
                    [0, 1, 2],
                ]
        )
        {
            Process[] nodes = await OpenAsync(one, others, others);
            await Task.WhenAll(early.Select(number => nodes[number].LoadAsync()));

            Assert.Contains(atOne, await nodes[0].LoadAsync());
            Assert.Contains(atOthers, await nodes[1].LoadAsync());
            Assert.Contains(atOthers, await nodes[2].LoadAsync());
            Assert.Single(nodes.DistinctBy(static node => node.Copy.Current.Version));
            await StopAllAsync();
            Array.ForEach(nodes, static node => Directory.Delete(node.Settings.DataPath, recursive: true));
        }
    }

    [Fact]
    public async Task A_majority_without_tokens_waits_for_the_silent_founder()
    {
        Process[] nodes = await OpenAsync("", "", Both);
        await nodes[2].Clustering.DisposeAsync();
        _running.Remove(nodes[2]);
        Assert.Contains("needs all nodes of Cluster:Join", await nodes[0].LoadAsync());
    }

    [Fact]
    public async Task Concurrent_changes_at_several_nodes_all_count()
    {
        Process[] nodes = await StartAsync(Both, Both, Both);
        string[] names = [.. Enumerable.Range(0, 9).Select(static i => $"program-{i}")];
        await Task.WhenAll(names.Select((name, i) => Task.Run(() => nodes[i % 3].ChangeAsync(Create(name)))));

        await nodes[0].LoadAsync();
        Assert.Equal(names, nodes[0].Copy.Current.Names()[2..].Order());
    }

    [Theory]
    [InlineData("a restart")]
    [InlineData("the loss of all voters")]
    [InlineData("a restore of all voters")]
    [InlineData("damage to the copy")]
    public async Task A_change_that_only_one_node_has_seen_outlives(string fault)
    {
        Process[] nodes = await StartAsync(Both, Both, Both);
        await StopAllAsync();
        var voterFiles = nodes
            .SelectMany(static node => Directory.GetFiles(node.Settings.VoterPath))
            .ToDictionary(static file => file, File.ReadAllBytes);
        nodes = await StartAsync(Both, Both, Both);
        await nodes[1].ChangeAsync(Revoke("old") with { Settings = new() { ["Masters:MinInSync"] = "2" } });
        ConfigurationVersion changed = nodes[1].Copy.Current.Version;
        await StopAllAsync();

        switch (fault)
        {
            case "the loss of all voters":
                voterFiles.Keys.ToList().ForEach(File.Delete);
                break;
            case "a restore of all voters":
                await Task.WhenAll(voterFiles.Select(static file => File.WriteAllBytesAsync(file.Key, file.Value)));
                break;
            case "damage to the copy":
                await File.WriteAllTextAsync(_folder["1/configuration.json"], "{");
                break;
        }

        foreach (Process node in await StartAsync(Both, Both, Both))
        {
            await node.LoadAsync();
            Assert.True(node.Copy.Accepts("admin"));
            Assert.False(node.Copy.Accepts("old"));
            Assert.Equal(2, node.Copy.Settings.MinInSync);
            Assert.False(changed.IsNewerThan(node.Copy.Current.Version));
            Assert.Empty(node.Settings.CurrentWarnings);
        }
    }

    [Fact]
    public async Task Edited_files_have_no_effect_but_a_warning_with_the_command()
    {
        await StartAsync(Both, Both, $"{Both} Data:MaxBytes=1GiB");
        await StopAllAsync();
        Process edited = (await StartAsync($"{Both},new Data:MaxBytes=2GiB", Both, Both))[0];

        Assert.False(edited.Copy.Accepts("new"));
        Assert.Equal(1L << 30, edited.Copy.Settings.DataMaxBytes);
        Assert.Collection(
            edited.Settings.CurrentWarnings,
            static warning => Assert.EndsWith("diststore config set Data:MaxBytes '2 GiB'", warning),
            static warning => Assert.Contains("diststore config apply", warning)
        );
    }

    [Fact]
    public async Task A_single_node_keeps_its_changes_and_applies_its_explicit_settings_at_each_start()
    {
        Process node = (await StartAsync($"{Both} Data:MaxBytes=1"))[0];
        await node.ChangeAsync(Revoke("old"));
        await node.ChangeAsync(Create("shop") with { Settings = new() { ["Redis:Scripts"] = "false" } });

        ConfigurationCopy copy = (await StartAsync($"{Both} Data:MaxBytes=2"))[0].Copy;
        Assert.True(copy.Accepts("shop"));
        Assert.False(copy.Accepts("old"));
        Assert.Equal((2, false), (copy.Settings.DataMaxBytes, copy.Settings.AllowsScripts));
        Assert.Contains(
            "RequireTokens=true",
            (await Assert.ThrowsAsync<ConfigurationException>(() => StartAsync(""))).Message
        );
    }

    [Fact]
    public async Task A_single_node_neither_acknowledges_an_unsaved_change_nor_starts_with_a_damaged_file()
    {
        Process node = (await StartAsync(Both))[0];
        Directory.CreateDirectory(_folder["0/configuration.json.new"]);
        await Assert.ThrowsAsync<ConfigurationException>(() => node.ChangeAsync(Create("shop")));
        Assert.False(node.Copy.Accepts("shop"));

        await File.WriteAllTextAsync(_folder["0/configuration.json"], "{}");
        Assert.Contains(
            "cannot be read",
            (await Assert.ThrowsAsync<ConfigurationException>(() => StartAsync(Both))).Message
        );
    }

    [Fact]
    public async Task The_frozen_voter_gets_the_tokens_of_its_files_and_each_state_that_it_saves_has_a_whole_change()
    {
        using TempDirectory frozen = FrozenFiles.Copy("voter", FrozenFiles.FirstCandidate);
        using VoterFolder folder = VoterFolder.Open(frozen.Path);
        MetadataValue value = folder.Saved!.Value!;
        value = value with { Voters = value.Voters.AfterChange! }; // the sample lacks the leaving voter's folder
        var voter = new RecordingVoter(folder.Saved with { Value = value, ChosenVoters = null });
        await using (VotersConfiguration store = await LoadAsync(voter, SettingsOf(0, Both)))
        {
            await store.ChangeAsync(static stored => stored.Apply(Revoke("old") with { Tokens = [Named("new")] }));
        }

        // Each saved state is what a kill at that moment would have left.
        List<(bool Old, bool New)> outcomes = [];
        foreach (VoterState state in voter.Saved)
        {
            File.Delete(_folder["0/configuration.json"]);
            SiloSettings settings = SettingsOf(0, Both);
            await using VotersConfiguration store = await LoadAsync(new RecordingVoter(state), settings);
            outcomes.Add((settings.Configuration.Accepts("old"), settings.Configuration.Accepts("new")));
            Assert.Equal(value.View, state.Value!.View);
        }

        Assert.Equal([(true, false), (false, true)], outcomes.Distinct());

        static async Task<VotersConfiguration> LoadAsync(RecordingVoter voter, SiloSettings settings)
        {
            var metadata = new MetadataClient(voter, static () => [RecordingVoter.Address], TimeProvider.System);
            Task<FoundingOffer[]> offers = Task.FromResult<FoundingOffer[]>([settings.Voter.ReadOffer()]);
            var store = new VotersConfiguration(metadata, () => offers, settings, NullLogger.Instance);
            await store.LoadAsync(Assert.Fail, CancellationToken.None);
            return store;
        }
    }

    private SiloSettings SettingsOf(int number, string own)
    {
        string folder = Directory.CreateDirectory(_folder[$"{number}"]).FullName;
        string[] settings =
        [
            $"Node:Name=node-{number}",
            $"Data:Path={folder}",
            $"Cluster:Port={_ports[number]}",
            "Masters:ReplyTimeout=00:00:04",
            .. own.Split(' ', StringSplitOptions.RemoveEmptyEntries),
        ];
        string[] arguments = [.. settings.Select(static setting => $"--Diststore:{setting}")];
        return SiloSettings.Read(new ConfigurationBuilder().AddCommandLine(arguments).Build(), nodeCount: null)[0];
    }

    // Takes the own settings of each process. A single process has no Cluster:Join.
    private async Task<Process[]> OpenAsync(params string[] own)
    {
        string join = own.Length == 1 ? "" : string.Join(',', _ports.Select(static port => $"127.0.0.1:{port}"));
        for (int number = 0; number < own.Length; number++)
        {
            SiloSettings settings = SettingsOf(number, $"{own[number]} Cluster:Join={join}");
            _running.Add(new Process(settings, await Clustering.OpenAsync(settings, NullLoggerFactory.Instance)));
        }

        Process[] opened = [.. _running.TakeLast(own.Length)];
        using var timeout = new CancellationTokenSource(Eventually.Timeout);
        foreach (Process node in opened)
        {
            await node.Clustering.JoinAsync(Guid.NewGuid(), static _ => { }, timeout.Token);
        }

        return opened;
    }

    private async Task<Process[]> StartAsync(params string[] own)
    {
        Process[] nodes = await OpenAsync(own);
        Assert.All(await Task.WhenAll(nodes.Select(static node => node.LoadAsync())), state =>
            Assert.Equal(Serves, state)
        );
        return nodes;
    }

    private async Task StopAllAsync()
    {
        await Task.WhenAll(_running.Select(static node => node.Clustering.DisposeAsync().AsTask()));
        _running.Clear();
    }

    private sealed record Process(SiloSettings Settings, Clustering Clustering)
    {
        public ConfigurationCopy Copy => Settings.Configuration;

        public Task<ClusterConfiguration> ChangeAsync(ConfigurationChange change) =>
            Clustering.Configuration.ChangeAsync(stored => stored.Apply(change));

        /// <summary>Returns the first reason for which the process waits, or <see cref="Serves"/>.</summary>
        public async Task<string> LoadAsync()
        {
            try
            {
                await Clustering.Configuration.LoadAsync(
                    static reason => throw new OperationCanceledException(reason),
                    CancellationToken.None
                );
                return Serves;
            }
            catch (OperationCanceledException waiting)
            {
                return waiting.Message;
            }
        }
    }

    private sealed class RecordingVoter : IVoterTransport, IVoterStorage
    {
        public const string Address = "a:12111";

        private readonly LocalVoter _voter;

        public RecordingVoter(VoterState state)
        {
            var context = new VoterContext(
                Address,
                [Address],
                this,
                this,
                TimeProvider.System,
                new(),
                NullLogger.Instance
            );
            _voter = new LocalVoter(new Voter(context, state), new NodeScheduler());
        }

        public ConcurrentQueue<VoterState> Saved { get; } = [];

        public IVoter At(string address) => _voter;

        public Task SaveAsync(VoterState state)
        {
            Saved.Enqueue(state);
            return Task.CompletedTask;
        }
    }
}
