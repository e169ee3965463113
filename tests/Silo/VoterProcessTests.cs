using System.Text;
using Diststore.Cluster.Paxos;
using Diststore.Core.Model.Views;
using Diststore.Server.Settings;
using Diststore.Silo.Hosting;
using Diststore.Silo.Membership;
using Diststore.Silo.Settings;
using Diststore.Silo.Voters;
using Diststore.Tests.Common;

namespace Diststore.Silo.Tests;

/// <summary>Voters over real connections, with folders on disk.</summary>
[Trait("Category", "long")]
public sealed class VoterProcessTests
{
    [Fact]
    public async Task A_change_is_read_at_every_voter_and_survives_the_loss_of_one()
    {
        await using VoterGroup voters = await VoterGroup.StartAsync();
        await PutAsync(voters.Register(0), "one");
        Assert.Equal("one", await ReadAsync(voters.Register(1)));

        await voters.StopAsync(0);
        await PutAsync(voters.Register(2), "two");
        Assert.Equal("two", await ReadAsync(voters.Register(1)));
        await Eventually.TrueAsync("the silent voter is known", () =>
            Task.FromResult(Answers(2).SequenceEqual([false, true, true]))
        );

        await voters.StartAsync(0);
        await Eventually.TrueAsync( // without another call from there, which would come after 30 s
            "the voter is back",
            () => Task.FromResult(Answers(2).SequenceEqual([true, true, true])),
            TimeSpan.FromSeconds(15)
        );
        Assert.Equal("two", await ReadAsync(voters.Register(0)));

        IEnumerable<bool> Answers(int seenBy) => voters.ReportOf(seenBy).Voters.Select(static voter => voter.Answers);
    }

    /// <summary>A stopping master keeps its role unless most voters report as such.</summary>
    [Fact]
    public async Task Each_voter_knows_a_change_of_the_voters_when_its_command_ends()
    {
        await using VoterGroup voters = await VoterGroup.StartAsync();
        SiloSettings settings = voters.SettingsOf(0);
        using var operate = new VoterOperator(settings.Voter, settings);
        string others = $"{settings.Cluster.Join[1]} {settings.Cluster.Join[2]}";

        await operate.RunAsync($"remove {others}");
        Assert.Equal([1, 0, 0], CountKnownVoters());

        await operate.RunAsync($"add {others}");
        Assert.Equal([3, 3, 3], CountKnownVoters());

        int[] CountKnownVoters() => [.. Enumerable.Range(0, 3).Select(number => voters.ReportOf(number).Voters.Length)];
    }

    /// <summary>Otherwise an idle cluster would keep its disks busy.</summary>
    [Fact]
    public async Task Reads_write_nothing_to_disk()
    {
        await using VoterGroup voters = await VoterGroup.StartAsync();
        await PutAsync(voters.Register(), "one");
        await Eventually.TrueAsync("the files stay as they are", async () =>
        {
            DateTime[] before = WriteTimes();
            for (int read = 0; read < 30; read++)
            {
                Assert.Equal("one", await ReadAsync(voters.Register(read % 3)));
            }

            return before.SequenceEqual(WriteTimes());
        });

        DateTime[] WriteTimes() =>
            [
                .. Enumerable
                    .Range(0, 3)
                    .SelectMany(number =>
                        Directory.GetFiles(voters.SettingsOf(number).VoterPath).Order(StringComparer.Ordinal)
                    )
                    .Select(File.GetLastWriteTimeUtc),
            ];
    }

    /// <summary>A node starts its host after such calls. Other voters must get answers meanwhile.</summary>
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Callers_do_not_continue_on_the_thread_that_serves_sockets(bool hasKey)
    {
        await using VoterGroup voters = await VoterGroup.StartAsync(hasKey);
        await Task.Run(async () =>
        {
            for (int i = 0; i < 20; i++)
            {
                await voters.Register().GetIAmAliveTableAsync();
                Assert.True(Thread.CurrentThread.IsThreadPoolThread);
            }
        });
    }

    [Fact]
    public async Task A_document_has_a_limit()
    {
        await using VoterGroup voters = await VoterGroup.StartAsync();
        await PutAsync(voters.Register(), new string('x', MetadataDocument.MaxBytes));
        MetadataDocument stored = (await voters.Register(1).GetAsync()).View;
        Assert.Equal(MetadataDocument.MaxBytes, stored.Content.Length);
        var larger = new DocumentChange(
            Guid.NewGuid(),
            DocumentKind.View,
            stored.Tag,
            new byte[MetadataDocument.MaxBytes + 1]
        );
        Assert.NotEqual(ProposalOutcome.Done, (await voters.Register().ChangeAsync(larger)).Outcome);
        Assert.Equal(stored.Tag, (await voters.Register(2).GetAsync()).View.Tag);
    }

    [Fact]
    public async Task A_voter_that_lost_its_disk_takes_its_place_again()
    {
        await using VoterGroup voters = await VoterGroup.StartAsync();
        await PutAsync(voters.Register(), "kept");
        VoterSet before = (await voters.Register().GetAsync()).Voters;
        await voters.StopAsync(1, losesDisk: true);
        await voters.StartAsync(1);
        VoterSet after = (await voters.Register(1).GetAsync()).Voters;
        Assert.Equal(
            before.Members.Select(static voter => voter.Address),
            after.Members.Select(static voter => voter.Address)
        );
        Assert.Equal(
            [false, true, false],
            before.Members.Zip(after.Members, static (one, other) => one.Id != other.Id)
        );

        // It counts again: with another one gone, it is needed for the majority.
        await voters.StopAsync(0);
        Assert.Equal("kept", await ReadAsync(voters.Register(1)));
    }

    /// <summary>
    /// It has forgotten what it promised, and what it accepted. The others know that from their disks.
    /// </summary>
    [Fact]
    public async Task A_restored_voter_waits_for_the_others_and_learns_from_them()
    {
        await using VoterGroup voters = await VoterGroup.StartAsync();
        string[] join = [.. voters.SettingsOf(0).Cluster.Join];
        await PutAsync(voters.Register(), "old");
        await StopAllAsync();
        var copies = Enumerable
            .Range(0, 2)
            .SelectMany(number => Directory.GetFiles(voters.SettingsOf(number).VoterPath))
            .ToDictionary(static file => file, File.ReadAllBytes);
        await Task.WhenAll(Enumerable.Range(0, 3).Select(number => voters.StartAsync(number)));

        // With three voters, the changes could pass without one of these two, and the last would not notice the
        // restore.
        await voters.StopAsync(0);
        await PutAsync(voters.Register(2), "newer");
        await PutAsync(voters.Register(2), "new"); // with the counts that the first change led to

        await voters.StopAsync(1);
        await voters.StopAsync(2);
        Restore(1);
        await voters.StartAsync(2, joins: false);
        await FailsAsync(
            () => voters.JoinAsync(1, join),
            $"no answer from {join[0]}: if a node is off, start it; these lost their folder or were restored"
        );
        await voters.StartAsync(1, joins: false);
        await Assert.ThrowsAsync<MetadataUnavailableException>(voters.Register(1).GetAsync);
        await voters.StartAsync(0);
        Assert.Equal("new", await ReadAsync(voters.Register(1)));

        // With a majority restored, only an operator can go on.
        await Eventually.TrueAsync("it has its place", async () =>
            (await voters.Register(0).GetAsync()).Voters is { Leaving: [], Number: > 1 }
        );
        await StopAllAsync();
        Restore(0);
        Directory.Delete(voters.SettingsOf(1).VoterPath, recursive: true);
        await voters.StartAsync(2, joins: false);
        await voters.StartAsync(1, joins: false);
        await FailsAsync(
            () => voters.JoinAsync(0, join),
            "; run 'diststore voters new'; these lost their folder or were restored"
        );

        Task StopAllAsync() => Task.WhenAll(Enumerable.Range(0, 3).Select(number => voters.StopAsync(number)));
        void Restore(int number)
        {
            foreach (string file in Directory.GetFiles(voters.SettingsOf(number).VoterPath))
            {
                File.WriteAllBytes(file, copies[file]);
            }
        }
    }

    [Fact]
    public async Task Without_a_majority_nothing_is_read_or_changed()
    {
        await using VoterGroup voters = await VoterGroup.StartAsync();
        await voters.StopAsync(0);
        await voters.StopAsync(1);
        await FailsAsync(
            voters.Register(2).GetAsync,
            voters.SettingsOf(0).Cluster.Join[0],
            voters.SettingsOf(0).Cluster.Join[1]
        );
    }

    [Fact]
    public async Task An_operator_replaces_voters_and_begins_anew_after_all_disks_were_lost()
    {
        await using VoterGroup voters = await VoterGroup.StartAsync();
        await PutAsync(voters.Register(), "kept");
        SiloSettings settings = voters.SettingsOf(0);
        using var operate = new VoterOperator(settings.Voter, settings) { StartTimeout = TimeSpan.Zero };
        string shown = await operate.RunAsync("show");
        Assert.Equal(3, shown.Split("\"role\":\"voter\",\"answers\":true").Length - 1);

        var refused = await Assert.ThrowsAsync<ConfigurationException>(() =>
            operate.RunAsync($"remove {settings.Cluster.Join[2]}")
        );
        Assert.Contains("There would be 2 voters", refused.Message, StringComparison.Ordinal);
        shown = await operate.RunAsync($"remove {settings.Cluster.Join[1]} {settings.Cluster.Join[2]}");
        Assert.Equal(2, shown.Split("\"role\":\"none\"").Length - 1);
        await operate.RunAsync($"replace {settings.Cluster.Join[0]} {settings.Cluster.Join[1]}");
        await voters.StopAsync(0);
        Assert.Equal("kept", await ReadAsync(voters.Register(2)));
        await Assert.ThrowsAsync<ConfigurationException>(() => operate.RunAsync("new")); // one does not answer

        // The only voter loses its disk. Nothing is founded by itself, because the others remember the register.
        await voters.StopAsync(1, losesDisk: true);
        await voters.StartAsync(0, joins: false);
        await voters.StartAsync(1, joins: false);
        await Assert.ThrowsAsync<MetadataUnavailableException>(voters.Register(2).GetAsync);
        shown = await operate.RunAsync("new");
        Assert.Equal(3, shown.Split("\"role\":\"voter\",\"answers\":true").Length - 1);
        Assert.Equal("", await ReadAsync(voters.Register(2)));
        await PutAsync(voters.Register(0), "next");
        Assert.Equal("next", await ReadAsync(voters.Register(1)));
        Assert.Contains("\"answers\":true", shown, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_restored_store_replaces_the_view_at_the_next_start_unless_it_was_emptied()
    {
        await using VoterGroup voters = await VoterGroup.StartAsync();
        SiloSettings settings = voters.SettingsOf(0);
        Clustering clustering = voters.ClusteringOf(0);
        var views = new MetadataViewStorage(voters.Register(), TimeProvider.System);
        var restored = new MasterId(settings.Node.Name, Guid.NewGuid(), Guid.NewGuid());
        var view = new MasterView(
            7,
            Guid.NewGuid(),
            restored,
            Other: null,
            OtherInSync: false,
            ClusterIdentity: Guid.NewGuid()
        );

        RestoreStartup.SaveFirstView(view, settings, TimeProvider.System);
        await clustering.JoinAsync(Guid.NewGuid(), static _ => { }, CancellationToken.None);
        Assert.Null((await views.ReadAsync()).View);

        RestoreStartup.SaveFirstView(view, settings, TimeProvider.System);
        await clustering.JoinAsync(restored.StoreId, static _ => { }, CancellationToken.None);
        Assert.Equal(view, (await views.ReadAsync()).View);
    }

    /// <summary>Without a cluster key, nothing else keeps two clusters apart.</summary>
    [Fact]
    public async Task A_node_of_another_cluster_does_not_become_a_voter()
    {
        await using VoterGroup voters = await VoterGroup.StartAsync();
        await using VoterGroup others = await VoterGroup.StartAsync();
        SiloSettings settings = voters.SettingsOf(0);
        using var operate = new VoterOperator(settings.Voter, settings);
        var refused = await Assert.ThrowsAsync<ConfigurationException>(() =>
            operate.RunAsync($"replace {settings.Cluster.Join[2]} {others.SettingsOf(0).Cluster.Join[0]}")
        );
        Assert.Contains("belongs to another cluster", refused.Message, StringComparison.Ordinal);

        // If the others of its cluster are gone, it says so instead of waiting for them without a word.
        await Task.WhenAll(Enumerable.Range(0, 3).Select(number => others.StopAsync(number)));
        string[] join = [.. settings.Cluster.Join.Take(2), others.SettingsOf(2).Cluster.Join[2]];
        await FailsAsync(() => others.JoinAsync(2, join), "delete the folder voter in Data:Path");
    }

    [Fact]
    public async Task A_node_without_the_key_of_the_others_says_so()
    {
        await using VoterGroup voters = await VoterGroup.StartAsync();
        await voters.StopAsync(2, losesDisk: true);
        string[] join = [.. voters.SettingsOf(2).Cluster.Join];
        string others = string.Join(", ", join.Take(2).Order(StringComparer.Ordinal));
        await FailsAsync(() => voters.JoinAsync(2, join, key: null), $"{others} closed the connection. ", "--key-file");
    }

    [Fact]
    public async Task Without_a_list_of_voters_the_operator_is_asked_for_the_settings()
    {
        var missing = await Assert.ThrowsAsync<ConfigurationException>(() =>
            OfflineOperations.RunAsync(new OfflineRequest(OfflineAction.Voters, "show"), new SiloSettings())
        );
        Assert.Contains("--config FILE", missing.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_folder_is_locked_and_damage_to_one_place_loses_nothing()
    {
        using var parent = new TempDirectory();
        string path = Path.Combine(parent.Path, "voter");
        var id = Guid.NewGuid();
        using (VoterFolder folder = VoterFolder.Open(path))
        {
            Assert.Null(folder.Saved);
            await folder.SaveAsync(new VoterState(id, WriteCount: 1));
            await folder.SaveAsync(new VoterState(id, WriteCount: 2, Promised: new Ballot(3, id)));
            Assert.ThrowsAny<IOException>(() => VoterFolder.Open(path));
        }

        using (VoterFolder folder = VoterFolder.Open(path))
        {
            Assert.Equal(new VoterState(id, WriteCount: 2, Promised: new Ballot(3, id)), folder.Saved);
            Assert.False(folder.WasDamaged);
        }

        // One bit is wrong. Then a write was cut short.
        string newest = Path.Combine(path, "voter.0");
        byte[] bytes = File.ReadAllBytes(newest);
        bytes[100] ^= 1;
        File.WriteAllBytes(newest, bytes);
        using (VoterFolder folder = VoterFolder.Open(path))
        {
            Assert.Equal(new VoterState(id, WriteCount: 2, Promised: new Ballot(3, id)), folder.Saved);
            Assert.True(folder.WasDamaged);
        }

        Corrupt("voter.0");
        using (VoterFolder folder = VoterFolder.Open(path))
        {
            Assert.Equal(new VoterState(id, WriteCount: 1), folder.Saved);
        }

        Corrupt("voter.1");
        Assert.Contains(
            "Delete the folder",
            Assert.Throws<InvalidDataException>(() => VoterFolder.Open(path)).Message,
            StringComparison.Ordinal
        );

        void Corrupt(string name)
        {
            string file = Path.Combine(path, name);
            string text = File.ReadAllText(file);
            File.WriteAllText(file, text[..^2]);
        }
    }

    // On a busy machine, a voter can answer too late for the message.
    private static Task FailsAsync(Func<Task> call, params string[] reasons) =>
        Eventually.TrueAsync("it names the reason", async () =>
        {
            var failure = await Assert.ThrowsAsync<MetadataUnavailableException>(call);
            Assert.All(reasons, reason => Assert.Contains(reason, failure.Message, StringComparison.Ordinal));
            return true;
        });

    private static async Task PutAsync(MetadataClient register, string text)
    {
        Guid stored = (await register.GetAsync()).View.Tag;
        ProposalReply reply = await register.ChangeAsync(
            new DocumentChange(Guid.NewGuid(), DocumentKind.View, stored, Encoding.UTF8.GetBytes(text))
        );
        Assert.Equal(ProposalOutcome.Done, reply.Outcome);
    }

    private static async Task<string> ReadAsync(MetadataClient register) =>
        Encoding.UTF8.GetString((await register.GetAsync()).View.Content);
}
