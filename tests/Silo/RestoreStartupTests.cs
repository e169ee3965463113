using Diststore.Cluster.Paxos;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Views;
using Diststore.Server.Settings;
using Diststore.Silo.Membership;
using Diststore.Silo.Settings;
using Diststore.Silo.Voters;
using Diststore.Tests.Common;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Silo.Tests;

/// <summary>The first start of a node after a restore.</summary>
public sealed class RestoreStartupTests : IDisposable
{
    private readonly TempDirectory _data = new(inMemory: true);
    private readonly TestTime _time = new();
    private readonly MetadataClient _metadata = new StandaloneVoter(NullLoggerFactory.Instance).Metadata;
    private readonly MasterView _old = ViewOf("old");
    private readonly MasterView _restored = ViewOf("restored");
    private readonly MetadataViewStorage _views;
    private readonly SiloSettings _settings;

    public RestoreStartupTests()
    {
        _views = new MetadataViewStorage(_metadata, _time);
        _settings = new SiloSettings { Node = { Address = "127.0.0.1" }, Data = { Path = _data.Path } };
    }

    /// <summary>
    /// The others went on while the restored node was off. Their clocks may be wrong by some hours, so the time of the
    /// last write alone does not decide.
    /// </summary>
    [Theory]
    [InlineData("nothing", -1, null)]
    [InlineData("nothing", 1, null)]
    [InlineData("a write", 1, "its last write is from ")]
    [InlineData("a live master", -1, "the master old runs with its data")]
    [InlineData("a first election", -1, "new was elected just now")]
    [InlineData("an election", -1, "new was elected just now")]
    public async Task A_restored_store_does_not_replace_newer_data(string since, int hours, string? reason)
    {
        if (since != "a first election")
        {
            await StoreAsync(_old, hours);
        }

        using (VoterFolder folder = VoterFolder.Open(_settings.VoterPath))
        {
            await folder.SaveAsync(new VoterState(Guid.NewGuid(), Value: await _metadata.GetAsync()));
        }

        RestoreStartup.SaveFirstView(_restored, _settings, _time);
        if (since == "a write")
        {
            await StoreAsync(_old, hours);
        }

        Task starting = StartAsync();
        await Eventually.TrueAsync(() => _time.HasTimer(RestoreStartup.ObservationTime));
        Guid liveStore = since == "a live master" ? _old.Primary.StoreId : Guid.NewGuid();
        await _metadata.ReportAliveAsync(new IAmAlive("old", DateTime.UnixEpoch, liveStore));
        if (since is "an election" or "a first election")
        {
            await StoreAsync(ViewOf("new"), hours);
        }

        await _time.FireAsync(RestoreStartup.ObservationTime);
        if (reason is not null)
        {
            string message = (await Assert.ThrowsAsync<ConfigurationException>(() => starting)).Message;
            Assert.Contains(reason, message, StringComparison.Ordinal);
            Assert.Matches("--empty' here .* --source", message);
            Assert.NotEqual(_restored, (await _views.ReadAsync()).View);

            // An operator who has read this may insist.
            RestoreStartup.SaveFirstView(_restored, _settings, _time);
            starting = StartAsync();
            await _time.FireAsync(RestoreStartup.ObservationTime);
        }

        await starting;
        Assert.Equal(_restored, (await _views.ReadAsync()).View);
    }

    [Fact]
    public async Task The_files_of_a_restore_and_their_deletion_survive_a_power_cut()
    {
        string[] calls = await FileCalls.RecordAsync(_data.Path, () =>
        {
            RestoreStartup.MarkAsEmptied(_settings);
            RestoreStartup.SaveFirstView(_restored, _settings, _time);
        });

        FileCalls.AssertContains(calls, "mkdir voter", "fsync .");
        FileCalls.AssertContains(calls, "create voter/emptied", "fsync voter/emptied", "fsync voter");
        FileCalls.AssertContains(calls, "rename * voter/first-view.json", "fsync voter");

        // With the file of another store, the start does not wait, and so stays on the traced thread.
        File.Delete(Path.Combine(_settings.VoterPath, "emptied"));
        var startup = new RestoreStartup(_metadata, _settings, _time);
        calls = await FileCalls.RecordAsync(_data.Path, () =>
            Assert.True(startup.RunAsync(Guid.NewGuid(), null!, null!, CancellationToken.None).IsCompletedSuccessfully)
        );

        Assert.Equal(["unlink voter/first-view.json", "fsync voter"], calls);
    }

    [Fact]
    public async Task The_folder_of_a_new_voter_survives_a_power_cut()
    {
        string[] calls = await FileCalls.RecordAsync(_data.Path, () => VoterFolder.Open(_settings.VoterPath).Dispose());

        Assert.Equal(["mkdir voter", "fsync .", "create voter/voter.0", "create voter/voter.1", "fsync voter"], calls);
    }

    public void Dispose() => _data.Dispose();

    private static MasterView ViewOf(string name) =>
        new(7, Guid.NewGuid(), new MasterId(name, Guid.NewGuid(), Guid.NewGuid()), Other: null, OtherInSync: false);

    private Task StartAsync()
    {
        var startup = new RestoreStartup(_metadata, _settings, _time);
        return startup.RunAsync(
            _restored.Primary.StoreId,
            isOnlyVoter: static () => false,
            static _ => { },
            CancellationToken.None
        );
    }

    // Stores a view with a new last write, by a clock that is wrong by these hours.
    private async Task StoreAsync(MasterView view, int hours)
    {
        _time.AdvanceSeconds(1);
        var committed = new CommittedLog(view.Timeline, new LogPosition(7, 1), _time.GetUtcNow().AddHours(hours));
        Assert.True(await _views.TryReplaceAsync(await _views.ReadAsync(), view, committed));
    }
}
