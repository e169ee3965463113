using System.Globalization;
using System.Net;
using Diststore.Silo.Voters;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Silo.Tests;

/// <summary>
/// What Orleans expects of a membership table; after its own MembershipTableTestsBase. With one voter in this process,
/// and with three.
/// </summary>
public abstract class MembershipTableContract : IAsyncLifetime
{
    private static readonly DateTime Now = new(2026, 12, 21, 10, 0, 0, DateTimeKind.Utc);

    private int _silos;

    private IMembershipTable Table { get; set; } = null!;

    public async ValueTask InitializeAsync()
    {
        Table = await CreateAsync();
        await Table.InitializeMembershipTableAsync(true);
    }

    public abstract ValueTask DisposeAsync();

    internal abstract Task<IMembershipTable> CreateAsync();

    [Fact]
    public async Task A_new_table_is_empty()
    {
        MembershipTableData table = await Table.ReadAllAsync();
        Assert.Empty(table.Members);
        Assert.Equal(0, table.Version.Version);
        Assert.NotNull(table.Version.VersionEtag);
    }

    [Fact]
    public async Task A_row_is_inserted_once_and_only_with_the_current_version()
    {
        MembershipEntry row = NewRow();
        TableVersion first = (await Table.ReadAllAsync()).Version.Next();
        Assert.True(await Table.InsertRowAsync(row, first));
        Assert.False(await Table.InsertRowAsync(row, first));
        Assert.False(await Table.InsertRowAsync(NewRow(), first));

        MembershipTableData table = await Table.ReadAllAsync();
        Assert.False(await Table.InsertRowAsync(row, table.Version.Next()));
        Assert.True(await Table.InsertRowAsync(NewRow(), table.Version.Next()));
        MembershipTableData one = await Table.ReadRowAsync(row.SiloAddress);
        Assert.Equal(2, one.Version.Version);
        Assert.Equal(row.ToFullString(), Assert.Single(one.Members).Item1.ToFullString());
        Assert.Equal(2, (await Table.ReadAllAsync()).Members.Count);
    }

    [Fact]
    public async Task A_row_is_updated_only_with_its_tag_and_the_current_version()
    {
        MembershipEntry row = NewRow();
        TableVersion old = (await Table.ReadAllAsync()).Version.Next();
        Assert.True(await Table.InsertRowAsync(row, old));
        MembershipTableData read = await Table.ReadRowAsync(row.SiloAddress);
        string tag = read.Members[0].Item2;
        row.Status = SiloStatus.Dead;
        row.AddSuspector(NewRow().SiloAddress, Now);
        Assert.False(await Table.UpdateRowAsync(row, tag, old));
        Assert.False(await Table.UpdateRowAsync(row, "another", read.Version.Next()));
        Assert.True(await Table.UpdateRowAsync(row, tag, read.Version.Next()));
        Assert.False(await Table.UpdateRowAsync(row, tag, read.Version.Next()));
        Assert.Equal(row.ToFullString(), (await Table.ReadAllAsync()).Members[0].Item1.ToFullString());
    }

    [Fact]
    public async Task Of_parallel_updates_one_wins()
    {
        MembershipEntry row = NewRow();
        TableVersion first = (await Table.ReadAllAsync()).Version.Next();
        Assert.Single(await Task.WhenAll(Enumerable.Range(0, 20).Select(_ => Table.InsertRowAsync(row, first))), true);
        int[] replaced = await Task.WhenAll(
            Enumerable
                .Range(0, 19)
                .Select(async _ =>
                {
                    MembershipTableData read;
                    do
                    {
                        read = await Table.ReadAllAsync();
                    } while (
                        !await Table.UpdateRowAsync(read.Members[0].Item1, read.Members[0].Item2, read.Version.Next())
                    );
                    return read.Version.Version;
                })
        );

        // An update is repeated if its outcome is unknown. So there can be more versions, but each was replaced once.
        Assert.Equal(replaced.Distinct(), replaced);
        Assert.InRange((await Table.ReadAllAsync()).Version.Version, 20, int.MaxValue);
    }

    [Fact]
    public async Task IAmAlive_changes_no_tag()
    {
        MembershipEntry row = NewRow();
        await Table.InsertRowAsync(row, (await Table.ReadAllAsync()).Version.Next());
        MembershipTableData before = await Table.ReadAllAsync();
        var iAmAlive = new MembershipEntry
        {
            SiloAddress = row.SiloAddress,
            IAmAliveTime = DateTime.UtcNow.AddMinutes(1),
        };
        await Table.UpdateIAmAliveAsync(iAmAlive);
        MembershipTableData after = await Table.ReadAllAsync();
        Assert.Equal(iAmAlive.IAmAliveTime, after.Members[0].Item1.IAmAliveTime);
        Assert.Equal((before.Version, before.Members[0].Item2), (after.Version, after.Members[0].Item2));
    }

    [Fact]
    public async Task Old_dead_rows_are_removed()
    {
        MembershipEntry dead = NewRow(),
            live = NewRow(),
            young = NewRow();
        (dead.Status, young.Status) = (SiloStatus.Dead, SiloStatus.Dead);
        (young.StartTime, young.IAmAliveTime) = (Now.AddDays(2), Now.AddDays(2));
        foreach (MembershipEntry row in new[] { dead, live, young })
        {
            Assert.True(await Table.InsertRowAsync(row, (await Table.ReadAllAsync()).Version.Next()));
        }

        await Table.CleanupDefunctSiloEntriesAsync(Now.AddDays(1));
        Assert.Equal(
            [live.SiloAddress, young.SiloAddress],
            (await Table.ReadAllAsync()).Members.Select(static row => row.Item1.SiloAddress)
        );
        await Table.DeleteMembershipTableEntriesAsync("any");
        Assert.Empty((await Table.ReadAllAsync()).Members);
    }

    private MembershipEntry NewRow() =>
        new()
        {
            SiloAddress = SiloAddress.New(new IPEndPoint(IPAddress.Loopback, 1000 + ++_silos), _silos),
            SiloName = string.Create(CultureInfo.InvariantCulture, $"silo-{_silos}"),
            HostName = "host",
            RoleName = "role",
            Status = SiloStatus.Active,
            ProxyPort = 1,
            StartTime = Now,
            IAmAliveTime = Now,
            SuspectTimes = [],
        };
}

public sealed class StandaloneVoterMembershipTableTests : MembershipTableContract
{
    public override ValueTask DisposeAsync() => ValueTask.CompletedTask;

    internal override Task<IMembershipTable> CreateAsync() =>
        Task.FromResult<IMembershipTable>(
            new MetadataMembershipTable(
                new StandaloneVoter(NullLoggerFactory.Instance).Metadata,
                static () => Guid.Empty,
                CancellationToken.None
            )
        );
}

public sealed class MetadataMembershipTableTests : MembershipTableContract
{
    private VoterGroup? _voters;

    public override async ValueTask DisposeAsync() => await _voters!.DisposeAsync();

    internal override async Task<IMembershipTable> CreateAsync()
    {
        _voters = await VoterGroup.StartAsync();
        return new MetadataMembershipTable(_voters.Register(), static () => Guid.Empty, CancellationToken.None);
    }
}
