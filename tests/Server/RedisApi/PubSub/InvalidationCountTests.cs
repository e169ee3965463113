using Diststore.Cluster.Nodes;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Writes;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.Server.Tests.RedisApi.PubSub;

/// <summary>CLIENT TRACKING: a client gets no invalidation without a change, and never misses one.</summary>
[Trait("Category", "long")]
public sealed class InvalidationCountTests : IAsyncLifetime
{
    private const string OfK = ">[invalidate [k]]";
    private const string Read = "EVAL return(redis.call('get',KEYS[1])) 1 k";
    private const string UndeclaredRead = "EVAL return(redis.call('get','k')) 0";
    private const string UndeclaredQuery = "EVAL_RO return(redis.call('get','k')) 0";
    private const string Renew = "EVAL redis.call('get','k');redis.call('expire','k',99);redis.call('get','k') 1 k";

    // The tracker's clock stands still. Otherwise it would tell the clients to drop all keys if the machine stalls.
    private readonly TestTime _time = new() { HasSystemTimers = true };
    private readonly List<string> _pushes = [];
    private RedisTestServer _server = null!;
    private Wire _client = null!;
    private Wire _other = null!;

    // The sequence through which the tracker has handled all changes.
    private long _polledThrough = -1;
    private volatile bool _isPollForPrimary;
    private volatile bool _arePollsLost;
    private volatile bool _doPollsOvertake;
    private volatile Func<InvalidationPage, InvalidationPage> _changePage = static page => page;
    private volatile Func<CommandRequest, Task<WriteResult>>? _nextWrite;
    private volatile int _sharedPipelines; // those that have run in the batch of ShareNextBatch
    private Guid _timeline;

    // The options of the tracking, the commands of the client, and Valkey's number of invalidations.
    public static TheoryData<string, string, int, bool> OwnCommands =>
        InBothOrders([
            ("", "SET k 2 NX", 0),
            ("", Read, 0),
            ("", UndeclaredRead, 0),
            ("", UndeclaredQuery, 0),
            ("", "BLPOP k 1", 0),
            ("", "MULTI|GET k|SET other 1|EXEC", 0),
            ("", "SET k 2", 1),
            ("", Renew, 1),
            ("", "SET k 2|GET k", 1),
            ("", "DEL k|GET k", 1),
            ("", "SET new 1|GET new", 0),
            ("NOLOOP", "SET k 2", 0),
            ("NOLOOP", "DEL k", 0),
            ("NOLOOP", Renew, 0),
            ("NOLOOP", "EVAL redis.call('incr','k') 0", 0),
            ("BCAST", "SET k 2 NX", 0),
            ("BCAST", "SET k 2", 1),
            ("BCAST NOLOOP", "SET k 2", 0),
        ]);

    private Node Node => _server.Node;

    public async ValueTask InitializeAsync()
    {
        // The clock of the node stands still too. Otherwise a slow script would end its batch.
        var nodeTime = new TestTime { HasSystemTimers = true };
        _server = await RedisTestServer.StartAsync(
            allowsFlush: true,
            portTime: _time,
            nodeTime: nodeTime,
            store: node => new SlowStore(node) { OnPoll = PollAsync, OnWrite = WriteAsync }
        );
        _client = await _server.ConnectAsync();
        _other = await _server.ConnectAsync();
        Assert.Equal("+OK", await _other.AskAsync("SET k 1"));
    }

    public async ValueTask DisposeAsync()
    {
        _client.Dispose();
        _other.Dispose();
        await _server.DisposeAsync();
    }

    [Theory]
    [MemberData(nameof(OwnCommands))]
    public async Task Own_commands_cause_as_many_invalidations_as_in_Valkey(
        string options,
        string commands,
        int count,
        bool isPollFirst
    )
    {
        await TrackAsync(options);
        _doPollsOvertake = isPollFirst;
        _arePollsLost = !isPollFirst;

        await RunAsync(commands.Split('|'));
        await RunAsync("PING");

        Assert.Equal(Enumerable.Repeat(OfK, count), _pushes);
        Assert.Equal(Enumerable.Repeat(OfK, count), await AllPushesAsync());
    }

    [Theory]
    [InlineData("SET k 2 NX")]
    [InlineData(Read)]
    [InlineData("EVAL redis.call('set','other',1) 2 k other")]
    public async Task A_command_of_another_client_that_leaves_the_key_unchanged_causes_none(string command)
    {
        await TrackAsync("");

        await _other.AskAsync(command);

        Assert.Empty(await AllPushesAsync());
    }

    [Theory]
    [InlineData("SET new 1")]
    [InlineData("DEL k")]
    public async Task A_change_elsewhere_before_the_first_read_causes_none(string change)
    {
        await TrackAsync("", read: "PING");
        _arePollsLost = true;

        await _server.RunElsewhereAsync(change);
        await RunAsync("MGET k new");

        Assert.Empty(await AllPushesAsync());
    }

    [Theory]
    [InlineData("STRLEN k")]
    [InlineData(Read)]
    public async Task A_later_read_does_not_hide_a_change_from_the_reply_of_an_earlier_one(string laterRead)
    {
        await TrackAsync("");
        _arePollsLost = true;

        await _server.RunElsewhereAsync("SET k 2");
        await RunAsync(laterRead);

        Assert.Equal([OfK], await AllPushesAsync());
    }

    [Theory]
    [InlineData("NOLOOP", "INCR k", true)]
    [InlineData("NOLOOP", "INCR k", false)]
    [InlineData("NOLOOP", "SETBIT k 6 1", false)]
    [InlineData("NOLOOP", "DEL k", false)]
    [InlineData("BCAST NOLOOP", "INCR k", true)]
    [InlineData("BCAST NOLOOP", "INCR k", false)]
    public async Task NOLOOP_does_not_hide_another_writer_of_the_same_batch(
        string options,
        string otherWrite,
        bool isOtherFirst
    )
    {
        await TrackAsync(options);
        ShareNextBatch(otherWrite, isOtherFirst);

        await RunAsync("SETBIT k 5 1");

        Assert.Equal(2, _sharedPipelines);
        Assert.Contains(OfK, await AllPushesAsync());
    }

    [Fact]
    public async Task A_read_does_not_hide_a_later_writer_of_the_same_batch()
    {
        await TrackAsync("", read: "PING");
        ShareNextBatch("INCR k", isOtherFirst: false);

        await RunAsync(Read);

        Assert.Equal(2, _sharedPipelines);
        Assert.Equal([OfK], await AllPushesAsync());
    }

    // A node that has fallen behind learns only the last change of each key.
    [Theory]
    [InlineData("NOLOOP", true)]
    [InlineData("NOLOOP", false)]
    [InlineData("BCAST NOLOOP", true)]
    [InlineData("BCAST NOLOOP", false)]
    public async Task NOLOOP_does_not_hide_an_earlier_write_that_no_poll_lists(string options, bool isPollFirst)
    {
        await TrackAsync(options);
        _changePage = static page =>
            page with
            {
                Changes = [.. page.Changes.Reverse().DistinctBy(static change => change.Key).Reverse()],
            };
        _arePollsLost = true;
        await _server.RunElsewhereAsync("INCR k");
        _nextWrite = async request =>
        {
            WriteResult result = await Node.WriteAsync(request);
            await (isPollFirst ? WaitForPollAsync(result.Version) : Task.CompletedTask);
            return result;
        };

        await RunAsync("INCR k");

        Assert.Equal([OfK], await AllPushesAsync());
    }

    [Theory]
    [InlineData("NOLOOP")]
    [InlineData("BCAST NOLOOP")]
    public async Task NOLOOP_hides_a_series_of_own_writes_but_not_the_delete_after_it(string options)
    {
        await TrackAsync(options);
        _arePollsLost = true;
        await RunAsync("INCR k");
        await RunAsync("INCR k");
        _doPollsOvertake = true;
        await RunAsync("INCR k");
        Assert.Empty(await AllPushesAsync());

        await _server.RunElsewhereAsync("DEL k");

        Assert.Equal([OfK], await AllPushesAsync());
    }

    [Fact]
    public async Task NOLOOP_does_not_hide_an_own_flush()
    {
        await TrackAsync("NOLOOP");

        await RunAsync("FLUSHDB");

        Assert.Equal([OfK], await AllPushesAsync());
    }

    [Theory]
    [InlineData(UndeclaredRead, 1)]
    [InlineData(UndeclaredQuery, 1)]
    [InlineData($"MULTI|{UndeclaredRead}|EXEC", 1)]
    [InlineData("EVAL redis.call('set','k',3) 0", 0)]
    public async Task A_key_that_a_script_reads_without_declaring_it_is_tracked(string commands, int count)
    {
        await TrackAsync("", read: "PING");
        await RunAsync(commands.Split('|'));
        await _server.RunElsewhereAsync("SET other 1");
        Assert.Empty(await AllPushesAsync());

        await _server.RunElsewhereAsync("SET k 2");

        Assert.Equal(Enumerable.Repeat(OfK, count), await AllPushesAsync());
    }

    [Fact]
    public async Task After_a_lost_answer_to_a_script_the_client_drops_all_keys()
    {
        await TrackAsync("", read: "PING");
        _nextWrite = async request =>
        {
            await Node.WriteAsync(request);
            return SlowStore.Unknown;
        };

        await RunAsync(UndeclaredRead);

        Assert.Equal([">[invalidate _]"], await AllPushesAsync());
    }

    [Theory]
    [InlineData(Read)]
    [InlineData(UndeclaredRead)]
    public async Task A_change_after_the_read_is_sent_after_the_reply_that_its_poll_has_overtaken(string read)
    {
        await TrackAsync("NOLOOP", read: "PING");
        _nextWrite = async request =>
        {
            WriteResult result = await Node.WriteAsync(request);
            await WaitForPollAsync((await Node.WriteAsync(new Write("k", [2], null))).Version);
            return result;
        };

        Assert.Equal(("1", OfK), (await _client.AskAsync(read), await _client.ReadAsync()));
    }

    [Fact]
    public async Task A_reply_that_hangs_does_not_hold_back_redirected_invalidations()
    {
        string id = (await _other.SendAsync("HELLO 3", "CLIENT ID"))[1][1..];
        await TrackAsync($"REDIRECT {id}");
        var reply = new TaskCompletionSource();
        _nextWrite = async request =>
        {
            await WaitForPollAsync((await Node.WriteAsync(new Write("k", [2], null))).Version);
            _time.Advance(TimeSpan.FromMilliseconds(500));
            await reply.Task;
            return await Node.WriteAsync(request);
        };
        Task hanging = RunAsync("SET other 1");

        Assert.Equal(OfK, await _other.ReadAsync());

        reply.SetResult();
        await hanging;
    }

    [Fact]
    public async Task After_a_lost_answer_the_keys_of_a_write_are_invalidated_at_once()
    {
        await TrackAsync("NOLOOP");
        _arePollsLost = true;
        _nextWrite = async request =>
        {
            await Node.WriteAsync(request);
            return SlowStore.Unknown;
        };

        await RunAsync("INCR k");
        await RunAsync("PING");

        Assert.Equal([OfK], _pushes);
    }

    [Fact]
    public async Task A_version_of_another_timeline_hides_nothing()
    {
        var otherTimeline = Guid.NewGuid();
        _changePage = page => page with { Timeline = otherTimeline };
        await TrackAsync("NOLOOP");

        await RunAsync("INCR k");

        Assert.Equal([OfK], await AllPushesAsync());
    }

    [Theory]
    [InlineData("", false)]
    [InlineData("BCAST", true)]
    public async Task Only_a_broadcast_needs_the_polls_of_the_primary(string options, bool isForPrimary)
    {
        await TrackAsync(options);

        Assert.Equal(isForPrimary, _isPollForPrimary);
    }

    [Fact]
    public async Task A_process_asks_for_no_reports_after_its_last_client_has_stopped_tracking()
    {
        await TrackAsync("");
        await RunAsync("CLIENT TRACKING OFF");
        bool? needsReports = null;
        _nextWrite = request =>
        {
            needsReports = request.NeedsKeyReports;
            return Node.WriteAsync(request).AsTask();
        };

        await RunAsync("INCR k");

        Assert.False(needsReports);
    }

    private static TheoryData<string, string, int, bool> InBothOrders((string, string, int)[] rows)
    {
        var data = new TheoryData<string, string, int, bool>();
        foreach ((string options, string commands, int count) in rows)
        {
            data.Add(options, commands, count, false);
            data.Add(options, commands, count, true);
        }

        return data;
    }

    private async Task TrackAsync(string options, string read = "GET k")
    {
        await RunAsync("HELLO 3", $"CLIENT TRACKING ON {options}".TrimEnd());
        await WaitForPollAsync(LogPosition.Zero);
        await RunAsync(read);
    }

    // Sends commands, and collects the pushes that come before the last reply.
    private async Task RunAsync(params string[] commands)
    {
        await _client.WriteAsync(string.Concat(commands.Select(Wire.Encode)));
        int replies = 0;
        while (replies < commands.Length)
        {
            string next = (await _client.ReadAsync())!;
            if (next[0] == '>')
            {
                _pushes.Add(next);
            }
            else
            {
                replies++;
            }
        }
    }

    // Returns the pushes for all changes so far. The last write is in a database that does not exist for clients.
    private async Task<List<string>> AllPushesAsync()
    {
        await WaitForPollAsync((await Node.WriteAsync(new Write("redis/none", [1], null))).Version);
        await RunAsync("PING");
        await RunAsync("PING");
        return _pushes;
    }

    private Task WaitForPollAsync(LogPosition position)
    {
        _arePollsLost = false;
        return Eventually.TrueAsync(() => Volatile.Read(ref _polledThrough) >= position.Sequence);
    }

    // Adds the pipeline of a client of another process to the next write.
    private void ShareNextBatch(string otherWrite, bool isOtherFirst) =>
        _nextWrite = async request =>
        {
            Command[] other = [TestCommands.Parse(otherWrite)];
            Command[] own = request.Pipelines[0];
            WriteResult result = await Node.WriteAsync(
                request with
                {
                    Pipelines = isOtherFirst ? [other, own] : [own, other],
                }
            );
            _sharedPipelines = result.Pipelines!.Length;
            return result with { Pipelines = [result.Pipelines[isOtherFirst ? 1 : 0]] };
        };

    private async Task<WriteResult> WriteAsync(CommandRequest request)
    {
        if (request.Pipelines is not [] && Interlocked.Exchange(ref _nextWrite, null) is { } replaced)
        {
            return await replaced(request);
        }

        WriteResult result = await Node.WriteAsync(request);
        await (_doPollsOvertake ? WaitForPollAsync(result.Version) : Task.CompletedTask);
        return result;
    }

    private async ValueTask<GatewayInvalidationReply?> PollAsync(GatewayInvalidationRequest request)
    {
        _isPollForPrimary = request.IsForPrimary;
        Volatile.Write(ref _polledThrough, request.Since?.Sequence ?? -1);
        GatewayInvalidationReply? reply = await Node.GetInvalidationsAsync(request with { Timeline = _timeline });
        if (reply is null || _arePollsLost)
        {
            return null;
        }

        _timeline = reply.Page.Timeline;
        return reply with { Page = _changePage(reply.Page) };
    }
}
