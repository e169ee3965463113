using System.Text;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Writes;
using Diststore.Redis.Scripts;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.Server.Tests.Calls;

/// <summary>The writes of a node whose disk is below its reserve. Its clock moves only if a test moves it.</summary>
public sealed class ReserveTests : IAsyncLifetime
{
    private const int MiB = 1 << 20;
    private const string OutOfMemory =
        "-OOM command not allowed when used memory > 'maxmemory': " + RefusalText.DiskLow;

    private static readonly string LongElement = new('e', 100_000);

    private readonly TestTime _time = new() { HasSystemTimers = true };
    private RedisTestServer _server = null!;
    private Wire _client = null!;

    public async ValueTask InitializeAsync()
    {
        _server = await RedisTestServer.StartAsync(portTime: AwakeTime.Clock, nodeTime: _time);
        _client = await _server.ConnectAsync();
        await _client.SendAsync(
            $"SETRANGE a {MiB - 1} x",
            $"SETRANGE b {MiB - 1} x",
            "SET short 1",
            "RPUSH jobs 1 2 3",
            $"RPUSH long {LongElement} {LongElement}",
            "XADD stream 1-1 field value",
            "XGROUP CREATE stream group 0",
            "XGROUP CREATECONSUMER stream group known"
        );
    }

    public async ValueTask DisposeAsync()
    {
        _client.Dispose();
        await _server.DisposeAsync();
    }

    [Fact]
    public async Task After_a_write_that_its_pause_does_not_pay_for_long_values_wait_until_the_debt_has_ended()
    {
        SetDisk(DiskSpace.Low, freeBytes: 30 * MiB);
        Assert.Equal(":1", await TryAsync("EXPIRE a 1000"));

        Assert.Null(await TryAsync("EXPIRE b 1000"));
        Assert.Null(await TryAsync("EVAL redis.call('lpop','jobs')redis.call('expire','b',1000) 0"));
        Assert.Equal(":1", await TryAsync("EXPIRE short 1000"));
        Assert.EndsWith(LongElement, await TryAsync("LPOP long"), StringComparison.Ordinal);

        _time.AdvanceSeconds(10);
        SetDisk(DiskSpace.Low, freeBytes: null);
        Assert.Equal(":1", await TryAsync("EXPIRE b 1000"));
    }

    [Fact]
    public async Task Above_the_reserve_long_values_cause_no_debt()
    {
        SetDisk(DiskSpace.Enough, freeBytes: 30 * MiB);

        Assert.Equal(":1", await TryAsync("EXPIRE a 1000"));
        Assert.Equal(":1", await TryAsync("EXPIRE b 1000"));
    }

    [Theory]
    [InlineData("EXPIRE a 1000")]
    [InlineData("GETEX a EX 1000")]
    [InlineData("EVAL redis.call('expire','a',1000) 0")]
    public async Task On_a_full_disk_a_command_that_rewrites_a_long_value_waits(string command)
    {
        SetDisk(DiskSpace.Full, freeBytes: null);

        Assert.Null(await TryAsync(command));
        Assert.Equal(":-1", await _client.AskAsync("TTL a"));
    }

    [Fact]
    public async Task On_a_full_disk_a_transaction_that_rewrites_a_long_value_waits()
    {
        SetDisk(DiskSpace.Full, freeBytes: null);

        WriteResult touch = await _server.Node.WriteAsync(new Write("a", Value: null, Kind: WriteKind.Touch));
        WriteResult shorter = await _server.Node.WriteAsync(new Write("b", new byte[MiB / 2]));

        Assert.Equal((WriteOutcome.Unavailable, RefusalText.DiskLow), (touch.Outcome, touch.Detail));
        Assert.Equal(WriteOutcome.Replaced, shorter.Outcome);
    }

    [Fact]
    public async Task A_waiting_command_completes_when_the_disk_has_room()
    {
        SetDisk(DiskSpace.Full, freeBytes: null);
        Task<string[]> waiting = _client.SendAsync("DEL short", "EXPIRE a 1000");
        await Eventually.TrueAsync(async () => !(await _server.KeysAsync()).Contains("short"));
        Assert.False(waiting.IsCompleted);

        SetDisk(DiskSpace.Low, freeBytes: null);

        Assert.Equal([":1", ":1"], await waiting);
    }

    [Fact]
    public async Task On_a_full_disk_deletes_pops_and_moves_work()
    {
        SetDisk(DiskSpace.Full, freeBytes: null);

        string[] replies = await _client.SendAsync(
            "DEL a",
            "LPOP jobs",
            "LMOVE jobs active LEFT RIGHT",
            "LPOP long",
            "BLPOP long 1",
            "XREADGROUP GROUP group known STREAMS stream >",
            "XACK stream group 1-1"
        );

        Assert.Equal(
            [":1", "1", "2", LongElement, $"[long {LongElement}]", "[[stream [[1-1 [field value]]]]]", ":1"],
            replies
        );
    }

    [Theory]
    [InlineData("LMOVE long active LEFT RIGHT", 8)]
    [InlineData("BLPOP long 1", 8)]
    [InlineData("BLMOVE long active LEFT RIGHT 1", 12)]
    public async Task A_worker_gets_a_job_that_takes_more_than_a_fifth_of_a_full_disk(string command, int freeElements)
    {
        SetDisk(DiskSpace.Full, freeBytes: freeElements * LongElement.Length);

        Assert.Contains(LongElement, await _client.AskAsync(command), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_page_of_deletes_takes_no_more_room_than_its_pause_pays_for()
    {
        await _client.SendAsync(Enumerable.Range(0, 100).Select(static i => $"SET key{i}{new string('k', 8000)} 1"));
        SetDisk(DiskSpace.Low, freeBytes: 10 * MiB);
        long before = _server.Stored.State.KeyCounts.KeysOf(0);

        await _server.Node.WriteAsync(CommandRequest.Of(new DeletePage(new(["key"], SparedKeys.None), Limit: 100)));

        Assert.InRange(before - _server.Stored.State.KeyCounts.KeysOf(0), 1, 30);
    }

    [Theory]
    [InlineData("XGROUP CREATE stream new 0")]
    [InlineData("XGROUP CREATE other new 0 MKSTREAM")]
    [InlineData("XGROUP CREATECONSUMER stream group new")]
    [InlineData("XREADGROUP GROUP group new STREAMS stream >")]
    [InlineData("XAUTOCLAIM stream group new 0 0")]
    public async Task New_groups_and_consumers_are_refused_only_on_a_full_disk(string command)
    {
        SetDisk(DiskSpace.Full, freeBytes: null);
        Assert.Equal(OutOfMemory, await _client.AskAsync(command));

        SetDisk(DiskSpace.Low, freeBytes: null);
        Assert.DoesNotMatch("^-", await _client.AskAsync(command));
    }

    [Fact]
    public async Task Scripts_that_delete_first_cannot_let_the_data_grow_on_a_full_disk_for_good()
    {
        SetDisk(DiskSpace.Full, freeBytes: null);
        string script = Wire.Quote(
            "redis.call('expire', 'short', ARGV[1]) return redis.call('setrange', KEYS[1], 50000, 1)"
        );
        List<string> replies = [];

        for (int i = 0; i < 30; i++)
        {
            replies.Add(await _client.AskAsync($"EVAL {script} 1 new{i} {1000 + i}"));
        }

        Assert.Equal([":50001", OutOfMemory], replies.Distinct());
        Assert.Equal(":0", await _client.AskAsync("EXISTS new29"));
        Assert.Equal("1", await _client.AskAsync("LMOVE jobs active LEFT RIGHT"));
    }

    [Fact]
    public async Task On_a_full_disk_new_scripts_take_at_most_2_MiB()
    {
        SetDisk(DiskSpace.Full, freeBytes: null);
        string[] scripts = [.. Enumerable.Range(0, 60).Select(static i => $"return({i})--{new string('x', 50_000)}")];

        string[] run = await _client.SendAsync(scripts[30..].Select(static script => $"EVAL {script} 0"));
        using Wire loader = await _server.ConnectAsync();
        await loader.SendAsync(scripts[..20].Select(static script => $"SCRIPT LOAD {script}"));

        // Clients ignore the errors of SCRIPT LOAD, so OOM closes the connection.
        await Assert.ThrowsAsync<IOException>(() => loader.AskAsync($"SCRIPT LOAD {scripts[20]}"));
        Assert.Equal(":59", run[^1]);
        string digests = string.Join(
            ' ',
            scripts.Select(static one => ScriptStore.DigestOf(Encoding.ASCII.GetBytes(one)))
        );
        Assert.Equal(40, (await _client.AskAsync($"SCRIPT EXISTS {digests}")).Count('1'));
    }

    [Fact]
    public async Task A_command_that_the_free_space_cannot_take_is_refused_above_the_reserve_too()
    {
        SetDisk(DiskSpace.Enough, freeBytes: 8 * MiB);

        string[] replies = await _client.SendAsync("MULTI", "EXPIRE a 1000", "EXPIRE b 1000", "EXEC", "TTL a");
        WriteResult put = await _server.Node.WriteAsync(new Write("c", new byte[2 * MiB]));

        Assert.Equal([OutOfMemory, ":-1"], replies[3..]);
        Assert.Equal(WriteOutcome.OverQuota, put.Outcome);
    }

    private void SetDisk(DiskSpace space, long? freeBytes)
    {
        _server.Stored.RecentSpace = space;
        _server.Stored.RecentFreeBytes = freeBytes;
    }

    // Makes one attempt. Returns null if the command must wait for the disk.
    private async Task<string?> TryAsync(string command)
    {
        WriteResult result = await _server.Node.WriteAsync(CommandRequest.Of(TestCommands.Parse(command)));
        PipelineResult pipeline = Assert.Single(result.Pipelines!);
        Assert.Equal(pipeline.Results is [] ? RefusalText.DiskLow : null, pipeline.WaitReason);
        return pipeline.Results is [var only] ? only.Text() : null;
    }
}
