using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;
using Diststore.Simulation.Harness;
using Diststore.Tests.Common.Redis;

namespace Diststore.Simulation.Scenarios;

/// <summary>A master with a low disk gives its role away, but only if that lets writes resume.</summary>
public sealed class LowDiskTests(ITestOutputHelper output)
{
    private const long Reserve = SimDisk.ReserveBytes;
    private const long Plenty = 100 * Reserve;

    private static readonly TimeSpan Second = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan Settling = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan ResumeLimit = TimeSpan.FromSeconds(45);

    private SimCluster _cluster = null!;
    private SimNode _primary = null!;
    private SimNode _secondary = null!;
    private SimNode[] _others = [];
    private long _dataBytes;
    private int _keys;

    [Theory]
    [InlineData(0, 1)]
    [InlineData(1, 1)]
    [InlineData(0, 2)]
    [InlineData(1, 2)]
    public void With_one_low_disk_and_a_node_with_room_writes_resume(int lowMaster, int minInSync)
    {
        Start(new SimOptions { Nodes = 3, MinInSync = minInSync });
        SimNode low = _cluster.Masters[lowMaster];

        MakeLow(low);

        RequireWritesToResume();
        Assert.DoesNotContain(low, _cluster.Masters);
        RequireSameRoles(TimeSpan.FromMinutes(1));
    }

    [Fact]
    public void A_former_master_has_room_in_place_of_its_old_files()
    {
        Start(new SimOptions { Nodes = 3 });
        MakeLow(_secondary);
        RequireWritesToResume();
        _secondary.Drive.RoomBytes = 2 * _dataBytes;
        Assert.InRange(_secondary.Disk.State.LiveBytes, _dataBytes, long.MaxValue);

        MakeLow(_others[0]);

        RequireWritesToResume();
        Assert.Equal([_primary, _secondary], _cluster.Masters);
    }

    [Fact]
    public void The_old_files_of_a_former_master_move_no_role_on_equal_disks_that_the_store_has_filled()
    {
        Start(new SimOptions { Nodes = 3 });
        MakeLow(_secondary);
        RequireWritesToResume();
        _secondary.Drive.RoomBytes = _dataBytes + (3 * Reserve / 2);

        MakeLow(_others[0]);

        RequireSameRoles(2 * ResumeLimit);
    }

    [Fact]
    public void The_successor_is_the_node_with_room_and_not_the_one_with_the_most_keys()
    {
        Start(new SimOptions { Nodes = 4 });
        _others[0].Drive.RoomBytes = _dataBytes;
        _cluster.Call(_others[0], static node => node.GetAsync("data", default));
        int views = _cluster.Views;

        MakeLow(_secondary);

        RequireWritesToResume();
        Assert.Equal([_primary, _others[1]], _cluster.Masters);
        Assert.DoesNotContain(_cluster.Storage.All.Skip(views), view => view.Other?.Name == _others[0].Name);
    }

    // The masters' files never have exactly the same size, so usually only one of them is low.
    [Theory]
    [InlineData(true, true)]
    [InlineData(true, false)]
    [InlineData(false, true)]
    public void With_three_equal_disks_that_the_store_has_filled_no_role_moves(bool isPrimaryLow, bool isSecondaryLow)
    {
        Start(new SimOptions { Nodes = 3 });
        long diskBytes = _dataBytes + Reserve;
        _primary.Drive.RoomBytes = isPrimaryLow ? diskBytes - 1 : diskBytes;
        _secondary.Drive.RoomBytes = isSecondaryLow ? diskBytes - 1 : diskBytes;
        _others[0].Drive.RoomBytes = diskBytes;

        RequireSameRoles(TimeSpan.FromMinutes(5));
    }

    [Theory]
    [InlineData("the disk is shared")]
    [InlineData("both masters are low")]
    [InlineData("the third node is cache-only")]
    [InlineData("the third node does not reach the primary")]
    [InlineData("there is no third node")]
    [InlineData("the primary is in maintenance")]
    public void No_role_moves_if(string situation)
    {
        Start(
            new SimOptions
            {
                Nodes = situation == "there is no third node" ? 2 : 3,
                Ineligible = situation == "the third node is cache-only" ? ["node-2"] : [],
            }
        );
        switch (situation)
        {
            case "the disk is shared":
                _others[0].Drive.RoomBytes = Reserve;
                break;
            case "both masters are low":
                MakeLow(_primary);
                break;
            case "the third node does not reach the primary":
                _cluster.Network.Separate(_others[0].Name, [_primary.Name]);
                break;
            case "the primary is in maintenance":
                TimeSpan time = TimeSpan.FromMinutes(10);
                RoleResult result = _cluster.Call(_primary, node => node.Admin.StartMaintenanceAsync(node.Name, time));
                Assert.True(result.IsDone);
                break;
        }

        MakeLow(_secondary);

        RequireSameRoles(ResumeLimit);
    }

    [Fact]
    public void A_disk_that_is_low_for_moments_moves_no_role()
    {
        Start(new SimOptions { Nodes = 3 });
        for (int i = 0; i < 3; i++)
        {
            MakeLow(_secondary);
            RequireSameRoles(TimeSpan.FromSeconds(25));
            _secondary.Drive.RoomBytes = Plenty;
            RequireSameRoles(Settling);
        }
    }

    [Fact]
    public void The_low_node_becomes_a_master_again_if_no_other_is_left()
    {
        Start(new SimOptions { Nodes = 3 });
        MakeLow(_secondary);
        RequireWritesToResume();

        _cluster.Kill(_others[0], backAfter: TimeSpan.FromHours(1));
        _cluster.RunFor(3 * Settling);

        Assert.Equal([_primary, _secondary], _cluster.Masters);
        RequireSameRoles(ResumeLimit);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    public void A_large_command_runs_only_if_both_disks_have_room_for_it(int smallMaster)
    {
        Start(new SimOptions { Nodes = 3, HasLargeCommands = true });
        Command set = TestCommands.Parse($"SET large {new string('x', (int)(10 * Reserve))}");

        SimNode small = _cluster.Masters[smallMaster];
        small.Drive.RoomBytes = _dataBytes + (30 * Reserve);
        WriteTwice();
        Assert.EndsWith("the free disk space of a master or the witness", SetLarge(), StringComparison.Ordinal);

        small.Drive.RoomBytes = _dataBytes + (60 * Reserve);
        Assert.Equal("+OK", SetLarge());

        string SetLarge()
        {
            _cluster.RunFor(Second);
            var request = new CommandRequest(
                [
                    [set],
                ],
                IsLarge: true
            );
            return _cluster.Call(_primary, node => node.WriteAsync(request)).Pipelines![0].Results[0].Text();
        }
    }

    private void Start(SimOptions options)
    {
        _cluster = new SimCluster(seed: 1, options with { Registries = 1 });
        _cluster.RunFor(Settling);
        _cluster.Call(_cluster.Nodes[0], static node => node.WriteAsync(new Write("elects the masters", [1])));
        _cluster.RunFor(Settling);
        _cluster.Call(_cluster.Nodes[0], static node => node.WriteAsync(new Write("data", new byte[5 * Reserve])));
        _cluster.RunFor(Second);
        _cluster.RequireTwoMasters();
        _primary = _cluster.Masters[0];
        _secondary = _cluster.Masters[1];
        _others = [.. _cluster.Nodes.Except(_cluster.Masters)];
        _dataBytes = _primary.Disk.State.LiveBytes;
        Assert.True(_dataBytes >= 5 * Reserve, "the data was not written");
        foreach (SimNode node in _cluster.Nodes)
        {
            node.Drive.RoomBytes = Plenty;
        }
    }

    private void MakeLow(SimNode node) => node.Drive.RoomBytes = _dataBytes + (Reserve / 2);

    private void RequireWritesToResume()
    {
        TimeSpan lowAt = _cluster.Elapsed;
        Assert.Equal(WriteOutcome.OverQuota, WriteTwice());
        while (WriteTwice() != WriteOutcome.Created && _cluster.Elapsed - lowAt <= ResumeLimit)
        {
            _cluster.RunFor(Second);
        }

        TimeSpan refusedFor = _cluster.Elapsed - lowAt;
        output.WriteLine($"writes were refused for {refusedFor.TotalSeconds:0.0} simulated seconds");
        Assert.InRange(refusedFor, TimeSpan.Zero, ResumeLimit);
        _cluster.RunFor(Settling);
        _cluster.RequireTwoMasters();
        Assert.Equal(WriteOutcome.Created, WriteNewKey());
    }

    private void RequireSameRoles(TimeSpan duration)
    {
        MasterView before = _cluster.RequireTwoMasters();
        _cluster.RunFor(duration);
        Assert.Equal(before, _cluster.Storage.View);
    }

    // The first write can succeed despite a low secondary, which reports its disk only in the reply to a batch.
    private WriteOutcome WriteTwice()
    {
        WriteNewKey();
        return WriteNewKey();
    }

    private WriteOutcome WriteNewKey()
    {
        _keys++;
        return _cluster.Call(_primary, node => node.WriteAsync(new Write($"key-{_keys}", [1]))).Outcome;
    }
}
