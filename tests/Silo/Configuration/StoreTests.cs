using System.Collections.Concurrent;
using System.Net;
using Diststore.Cluster.Paxos;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Configuration;
using Diststore.Core.Model.Monitoring;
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
    private readonly ConcurrentQueue<EventDraft> _events = [];
    private string _host = "127.0.0.1"; // in Cluster:Join

    public ValueTask InitializeAsync() => ValueTask.CompletedTask;

    public async ValueTask DisposeAsync()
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

    [Theory]
    [InlineData("a trial")]
    [InlineData("a member that has run alone")]
    [InlineData("a staging cluster")]
    public async Task A_joining_node_changes_nothing_although_it_has_the_same_tokens_and_later_changes_of(string past)
    {
        Process voter = await StartOneAsync(0, Both, join: [0]);
        ClusterConfiguration production = await voter.ChangeAsync(Create("shop") with { Settings = Quota("1 GiB") });
        if (past == "a member that has run alone")
        {
            await StopAsync(await StartOneAsync(1, Both, join: [0]));
        }

        Process before = await StartOneAsync(1, Both, join: past == "a staging cluster" ? [1] : []);
        await before.ChangeAsync(Revoke("old") with { Settings = Quota("1 KiB") });
        await StopAsync(before);

        await StopAsync(await StartOneAsync(1, Both, join: [0]));
        Process joined = await StartOneAsync(1, Both, join: [0]);
        await voter.LoadAsync();
        Assert.Equal(production.ToJson(), voter.Copy.Current.ToJson());
        Assert.Equal(production.ToJson(), joined.Copy.Current.ToJson());
        EventDraft warning = Assert.Single(_events);
        Assert.Equal(EventLevel.Warning, warning.Level);
        Assert.EndsWith(_folder["1/configuration.set-aside.json"], warning.Detail);
        Assert.Contains("1 KiB", await File.ReadAllTextAsync(_folder["1/configuration.set-aside.json"]));
    }

    [Theory]
    [InlineData("127.0.0.1")]
    [InlineData("localhost")]
    public async Task The_replacement_of_a_voter_changes_nothing_after_it_has_listed_only_itself(string host)
    {
        _host = host;
        Process[] nodes = await StartAsync(Both, Both, Both);
        ClusterConfiguration production = await nodes[1].ChangeAsync(Create("shop"));
        await StopAsync(nodes[0]);
        Directory.Delete(nodes[0].Settings.DataPath, recursive: true);
        Process trial = await StartOneAsync(0, Both, join: [0]);
        await trial.ChangeAsync(Revoke("old") with { Settings = Quota("1 KiB") });
        await StopAsync(trial);
        Directory.Delete(_folder["0/voter"], recursive: true);

        await StartOneAsync(0, Both, join: [0, 1, 2]);

        await nodes[1].LoadAsync();
        Assert.Equal(production.ToJson(), nodes[1].Copy.Current.ToJson());
    }

    [Fact]
    public async Task One_node_grows_into_a_cluster_with_its_tokens_and_settings()
    {
        Process alone = (await StartAsync(Both))[0];
        ClusterConfiguration before = await alone.ChangeAsync(Create("shop") with { Settings = Quota("1 GiB") });
        await StopAllAsync();

        Assert.All(await StartAsync(Both, Both, Both), node => Assert.True(node.Copy.Current.HasSameContent(before)));
        await StopAllAsync();
        Assert.False(alone.Settings.ConfigurationFile.Read()!.Origin.IsStandalone);
        Assert.Empty(_events);
    }

    [Fact]
    public async Task A_founding_waits_until_the_file_of_a_trial_is_moved_away()
    {
        await (await StartOneAsync(0, Both, join: [])).ChangeAsync(Create("shop"));
        await StartOneAsync(1, Both, join: []);
        await StopAllAsync();

        Process[] nodes = await OpenAsync(Both, Both, Both);
        string reason = await nodes[2].LoadAsync();
        Assert.Contains($"{_folder["0/configuration.json"]} at node-0", reason);
        Assert.Contains($"{_folder["1/configuration.json"]} at node-1", reason);

        File.Delete(_folder["1/configuration.json"]);
        Assert.Equal(Serves, await nodes[1].LoadAsync());
        Assert.True(nodes[1].Copy.Accepts("shop"));
    }

    [Theory]
    [InlineData("founds first")]
    [InlineData("waits for the node")]
    [InlineData("has run a trial")]
    public async Task A_stopped_member_writes_its_copy_back_after_the_only_voter_has_lost_its_disk_and(string voterDoes)
    {
        Process voter = await StartOneAsync(0, Both, join: [0]);
        ClusterConfiguration before = await voter.ChangeAsync(Revoke("old") with { Tokens = [Named("shop")] });
        await StartOneAsync(1, Both, join: [0]);
        await StopAllAsync();
        Directory.Delete(voter.Settings.DataPath, recursive: true);
        if (voterDoes == "has run a trial")
        {
            await StopAsync(await StartOneAsync(0, $"{Both} Data:MaxBytes=1", join: []));
        }

        voter = await OpenOneAsync(0, Both, join: [0]);
        await JoinAsync(voter);
        if (voterDoes != "waits for the node")
        {
            await voter.LoadAsync();
        }

        await StartOneAsync(1, Both, join: [0]);
        await voter.LoadAsync();
        Assert.True(voter.Copy.Current.HasSameContent(before));
        EventDraft written = Assert.Single(_events);
        Assert.StartsWith("node-1 wrote back", written.Text);
        Assert.Contains("added the token shop", written.Detail);
    }

    [Fact]
    public async Task A_token_that_root_adds_is_one_event_which_no_later_start_repeats()
    {
        Process voter = await StartOneAsync(0, Both, join: [0]);
        Process other = await StartOneAsync(1, Both, join: [0]);
        using var root = new VoterOperator(voter.Settings.Voter, voter.Settings);
        await root.AddAdminAsync(Named("new").Hash);
        await voter.LoadAsync();
        await other.LoadAsync();
        Assert.Contains(Named("new").Id, Assert.Single(_events.Distinct()).Text);
        Assert.All(_events, static recorded => Assert.NotNull(recorded.SharedId));

        await StopAllAsync();
        _events.Clear();
        await StartOneAsync(0, Both, join: [0]);
        await StartOneAsync(2, Both, join: [0]);
        Assert.Empty(_events);
    }

    [Fact]
    public async Task A_single_node_records_a_token_of_root_at_its_next_start_only()
    {
        ConfigurationFile file = (await StartAsync(Both))[0].Settings.ConfigurationFile;
        StandaloneConfiguration.ChangeFile(file, static saved => saved.Recover(Named("new").Hash));
        await StartAsync(Both);
        Assert.True((await StartAsync(Both))[0].Copy.Accepts("new"));
        Assert.Contains(Named("new").Id, Assert.Single(_events).Text);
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

    [Theory]
    [InlineData("Security:TokensFile")]
    [InlineData("Security:Tokens")]
    public async Task A_token_that_leaves_one_node_is_revoked_although_other_nodes_still_list_it(string source)
    {
        string both = source == "Security:Tokens" ? Both : FileOf("admin admin admin", "shop write old");
        string one = source == "Security:Tokens" ? "Security:Tokens=admin" : FileOf("admin admin admin");
        Process voter = await StartOneAsync(0, both, join: [0]);
        await voter.ChangeAsync(Create("created"));
        await StopAsync(await StartOneAsync(1, both, join: [0]));

        Process edited = await StartOneAsync(1, one, join: [0]);
        Assert.False(edited.Copy.Accepts("old"));
        Assert.DoesNotContain(edited.Copy.Current.Tokens, static token => token.Id == Named("old").Id);
        Assert.Contains("removed the token", Assert.Single(_events).Text);

        await StopAsync(voter);
        voter = await StartOneAsync(0, both, join: [0]);
        Assert.Equal(HashesOf("admin", "created"), HashesOf(voter));
        Assert.Empty(voter.Warnings);
        Assert.Empty(edited.Warnings);
    }

    [Fact]
    public async Task A_new_token_under_the_same_name_replaces_the_former_one_and_no_other()
    {
        await StopAsync(await StartOneAsync(0, FileOf("admin admin a1", "shop write s1", "web read w"), join: [0]));

        Process node = await StartOneAsync(0, FileOf("admin admin a2", "shop write s2", "web read w"), join: [0]);

        Assert.Equal(HashesOf("w", "a2", "s2"), HashesOf(node));
        Assert.Empty(node.Warnings);
    }

    [Fact]
    public async Task The_last_admin_token_stays_with_a_warning_until_there_is_another()
    {
        await StopAsync(await StartOneAsync(0, FileOf("admin admin a", "shop write s", "web read w"), join: [0]));
        string own = FileOf("web read w");

        Process node = await StartOneAsync(0, own, join: [0]);
        Assert.Equal(HashesOf("a", "w"), HashesOf(node));
        Assert.Contains("admin (admin)", Assert.Single(node.Warnings));

        await node.ChangeAsync(Create("other"));
        await StopAsync(node);
        node = await StartOneAsync(0, own, join: [0]);
        Assert.Equal(HashesOf("w", "other"), HashesOf(node));
        Assert.Empty(node.Warnings);
    }

    [Fact]
    public async Task A_node_revokes_nothing_that_it_never_listed_or_if_it_lists_no_token()
    {
        await StartOneAsync(0, Both, join: [0]);
        foreach (string own in (string[])["Security:Tokens=admin", "Security:Tokens=admin", Both, Requires])
        {
            Process node = await StartOneAsync(1, own, join: [0]);
            Assert.Equal(HashesOf("admin", "old"), HashesOf(node));
            await StopAsync(node);
        }
    }

    [Fact]
    public async Task A_node_revokes_nothing_that_it_has_listed_in_another_cluster()
    {
        await StartOneAsync(0, Both, join: [0]);
        await StopAsync(await StartOneAsync(1, Both, join: [1]));

        await StopAsync(await StartOneAsync(1, "Security:Tokens=admin", join: [0]));

        Assert.True((await StartOneAsync(1, "Security:Tokens=admin", join: [0])).Copy.Accepts("old"));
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
            var store = new VotersConfiguration(
                metadata,
                () => offers,
                static () => RecordingVoter.Address,
                settings,
                EventRecorder.None,
                NullLogger.Instance
            );
            await store.LoadAsync(Assert.Fail, CancellationToken.None);
            return store;
        }
    }

    private static Dictionary<string, string> Quota(string size) => new() { ["Data:MaxBytes"] = size };

    private static IEnumerable<string> HashesOf(params string[] secrets) =>
        secrets.Select(static secret => Named(secret).Hash);

    private static IEnumerable<string> HashesOf(Process node) =>
        node.Copy.Current.Tokens.Select(static token => token.Hash);

    // Writes a new file from the lines "NAME ROLE SECRET", and returns the setting that names it.
    private string FileOf(params string[] lines)
    {
        string path = _folder[$"tokens-{Guid.NewGuid()}"];
        File.WriteAllLines(
            path,
            lines.Select(static line => line.Split(' ')).Select(static f => TestConfiguration.Line(f[0], f[1], f[2]))
        );
        return $"Security:TokensFile={path}";
    }

    private static async Task JoinAsync(Process node)
    {
        using var timeout = new CancellationTokenSource(Eventually.Timeout);
        await node.Clustering.JoinAsync(Guid.NewGuid(), static _ => { }, timeout.Token);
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
        for (int number = 0; number < own.Length; number++)
        {
            await OpenOneAsync(number, own[number], join: own.Length == 1 ? [] : [0, 1, 2]);
        }

        Process[] opened = [.. _running.TakeLast(own.Length)];
        foreach (Process node in opened)
        {
            await JoinAsync(node);
        }

        return opened;
    }

    // Takes the numbers of the processes of Cluster:Join.
    private async Task<Process> OpenOneAsync(int number, string own, int[] join)
    {
        string addresses = string.Join(',', join.Select(founder => $"{_host}:{_ports[founder]}"));
        SiloSettings settings = SettingsOf(number, $"{own} Cluster:Join={addresses}");
        var events = new EventRecorder(settings.Node.Name, _events.Enqueue);
        var node = new Process(settings, await Clustering.OpenAsync(settings, NullLoggerFactory.Instance, events));
        _running.Add(node);
        return node;
    }

    // A process that is not listed starts without a voter's folder, which could be that of another cluster.
    private async Task<Process> StartOneAsync(int number, string own, int[] join)
    {
        if (!join.Contains(number) && Directory.Exists(_folder[$"{number}/voter"]))
        {
            Directory.Delete(_folder[$"{number}/voter"], recursive: true);
        }

        Process node = await OpenOneAsync(number, own, join);
        await JoinAsync(node);
        Assert.Equal(Serves, await node.LoadAsync());
        return node;
    }

    private async Task<Process[]> StartAsync(params string[] own)
    {
        Process[] nodes = await OpenAsync(own);
        Assert.All(await Task.WhenAll(nodes.Select(static node => node.LoadAsync())), state =>
            Assert.Equal(Serves, state)
        );
        return nodes;
    }

    private async Task StopAsync(Process node)
    {
        await node.Clustering.DisposeAsync();
        _running.Remove(node);
    }

    private async Task StopAllAsync()
    {
        await Task.WhenAll(_running.Select(static node => node.Clustering.DisposeAsync().AsTask()));
        _running.Clear();
    }

    private sealed record Process(SiloSettings Settings, Clustering Clustering)
    {
        public ConfigurationCopy Copy => Settings.Configuration;

        public IEnumerable<string> Warnings => [.. Settings.CurrentWarnings, .. Clustering.Configuration.Warnings];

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
