using System.Text;
using Diststore.Cluster.Nodes;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Writes;
using Diststore.RedisApi.Cluster;
using Diststore.RedisApi.Sessions;
using Diststore.Server.Calls;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.Server.Tests.RedisApi.Cluster;

/// <summary>
/// The pipelines of several connections in one request. Their clock moves only if a test moves it.
/// </summary>
public sealed class CoalescedRequestTests : IAsyncLifetime
{
    private readonly TestTime _time = new();
    private readonly TaskCompletionSource _firstMayEnd = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly List<CommandRequest> _requests = []; // without the first one; guarded by itself
    private Func<CommandRequest, Task<WriteResult>> _write = null!;
    private RedisTestServer _server = null!;
    private RedisServices _services = null!;

    private Node Node => _server.Node;

    // Begins a request that stays in flight until _firstMayEnd, so that a test's pipelines wait for the next one.
    public async ValueTask InitializeAsync()
    {
        _server = await RedisTestServer.StartAsync();
        _write = request => Node.WriteAsync(request).AsTask();
        var isFirstSent = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var store = new SlowStore(Node) { OnWrite = OnWriteAsync };
        _services = RedisTestServer.ServicesOn(store, _time);
        _ = SendAsync("SET first 1");
        await isFirstSent.Task.WaitAsync(Eventually.Timeout);

        async Task<WriteResult> OnWriteAsync(CommandRequest request)
        {
            if (isFirstSent.TrySetResult())
            {
                await _firstMayEnd.Task;
                return await Node.WriteAsync(request);
            }

            lock (_requests)
            {
                _requests.Add(request);
            }

            return await _write(request);
        }
    }

    public async ValueTask DisposeAsync() => await _server.DisposeAsync();

    [Fact]
    public async Task Waiting_pipelines_share_a_request_and_keep_their_order_and_their_replies()
    {
        Task<string>[] pipelines =
        [
            SendAsync("INCR n", "INCR n"),
            SendAsync("INCRBY n x"),
            SendAsync("INCR n", "GET n"),
        ];
        _firstMayEnd.SetResult();

        string[] replies = await Task.WhenAll(pipelines);

        Assert.Equal([":1 :2", "-ERR", ":3 $1"], replies);
        Assert.Equal([2, 1, 2], Assert.Single(_requests).Pipelines.Select(static pipeline => pipeline.Length));
    }

    [Fact]
    public async Task A_long_pipeline_has_a_request_of_its_own_and_holds_up_no_other()
    {
        var never = new TaskCompletionSource<WriteResult>();
        _write = request => request.ListKeys() is ["long"] ? never.Task : Node.WriteAsync(request).AsTask();
        Task<string> longPipeline = SendAsync($"SET long {new string('x', RequestCoalescer<FencedResult>.MaxBytes)}");
        Task<string> shortPipeline = SendAsync("INCR n");
        _firstMayEnd.SetResult();

        Assert.Equal(":1", await shortPipeline);
        Assert.False(longPipeline.IsCompleted);
    }

    [Fact]
    public async Task A_request_that_hangs_holds_up_the_next_one_only_briefly()
    {
        Task<string> pipeline = SendAsync("INCR n");
        await _time.FireAsync(RequestCoalescer<FencedResult>.MaxCollectTime);

        Assert.Equal(":1", await pipeline);
    }

    [Fact, Trait("Category", "long")]
    public async Task A_thousand_pipelines_fill_several_requests_that_are_short_writes()
    {
        Task<string>[] pipelines = [.. Enumerable.Range(0, 1000).Select(_ => SendAsync("INCR n"))];
        _firstMayEnd.SetResult();

        Assert.Equal(1000, (await Task.WhenAll(pipelines)).Distinct().Count());
        Assert.InRange(_requests.Count, 2, 10);
        Assert.All(_requests, static request => Assert.InRange(request.SizeBytes, 1, Write.LargeWriteBytes));
    }

    [Fact]
    public async Task The_record_keeps_all_replies_and_a_long_reply_of_a_query_ends_its_pipeline()
    {
        await Node.WriteAsync(new Write("long", new byte[5000]));
        await Node.WriteAsync(new Write("short", new byte[3000]));
        _write = async request =>
        {
            await Node.WriteAsync(request);
            return await Node.WriteAsync(request); // answered from the record
        };
        Task<string>[] pipelines =
        [
            SendAsync("INCR n", "GET short"),
            SendAsync("INCR n", "GET long"),
            SendAsync("INCR n", "GET short"),
        ];
        _firstMayEnd.SetResult();

        string[] replies = await Task.WhenAll(pipelines);

        Assert.Equal([":1 $3000", ":2", ":3 $3000"], replies);
    }

    [Fact]
    public async Task A_pipeline_that_the_batch_has_cut_off_goes_into_a_new_request()
    {
        await Node.WriteAsync(new Write("large", new byte[Command.MaxBytes]));
        Task<string>[] pipelines = [SendAsync("INCR a", "GETDEL large", "INCR a"), SendAsync("INCR b")];
        _firstMayEnd.SetResult();

        string[] replies = await Task.WhenAll(pipelines);

        Assert.Equal([$":1 ${Command.MaxBytes}", ":1"], replies);
        Assert.Equal(2, _requests.DistinctBy(static request => request.IdempotencyToken!.Key).Count());
    }

    [Theory]
    [InlineData(true, ":1")]
    [InlineData(false, "LOADING")]
    public async Task If_a_client_goes_its_pipeline_is_fenced_and_the_others_count_once(bool wasDone, string expected)
    {
        var lostReply = new TaskCompletionSource<WriteResult>(TaskCreationOptions.RunContinuationsAsynchronously);
        var isSent = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        _write = async request =>
        {
            if (isSent.Task.IsCompleted)
            {
                return await Node.WriteAsync(request);
            }

            if (wasDone)
            {
                await Node.WriteAsync(request);
            }

            isSent.SetResult();
            return await lostReply.Task;
        };
        var gone = new FakeWaitingClient(_services) { HasLeft = true };
        Task<string>[] pipelines = [SendAsync(["INCR gone"], gone), SendAsync("INCR stays")];
        _firstMayEnd.SetResult();
        await isSent.Task.WaitAsync(Eventually.Timeout);

        _time.Advance(WaitTimes.DisconnectCheckDelay);
        lostReply.SetResult(SlowStore.Unknown);
        string[] replies = await Task.WhenAll(pipelines);

        Assert.Equal([expected, ":1"], replies);
        Assert.True((await Node.WriteAsync(_requests[0])).IsReplay); // the first attempt arrives late
        Assert.Equal(":2", await SendAsync("INCR stays"));
    }

    // Each letter is the primary that answers a fence. The first attempt goes to the primary a.
    [Theory]
    [InlineData("b", 0, ":1")]
    [InlineData("aabb", 0, ":1")]
    [InlineData("a", 11, ":1")]
    [InlineData("bc", 0, "LOADING")]
    [InlineData("b", 11, "LOADING")]
    public async Task A_lost_script_goes_soon_and_to_one_further_primary_and_other_pipelines_always(
        string fencingPrimaries,
        int seconds,
        string expected
    )
    {
        var fencers = new Queue<char>(fencingPrimaries);
        char primary = 'a';
        _write = async request =>
        {
            if (request.IsRepeat)
            {
                primary = fencers.Dequeue();
            }
            else if (request.HasScript && fencers.Count > 0)
            {
                _time.Advance(TimeSpan.FromSeconds(seconds));
                return SlowStore.Unknown;
            }

            WriteResult result = await Node.WriteAsync(request);
            return primary == 'a' ? result : result with { Primary = new Guid(new string(primary, 32)) };
        };
        Task<string>[] pipelines = [SendAsync("EVAL return(redis.call('incr','runs')) 0"), SendAsync("INCR n")];
        _firstMayEnd.SetResult();

        string[] replies = await Task.WhenAll(pipelines);

        Assert.Equal([expected, ":1"], replies);
        Assert.Empty(fencers);
        Assert.True((await Node.WriteAsync(_requests[0])).IsReplay); // the first attempt arrives late
    }

    [Fact]
    public async Task The_pipeline_of_a_slow_client_has_a_request_of_its_own()
    {
        Task<string> quick = SendAsync("INCR quick");

        await new FakeWaitingClient(_services).WriteAsync(["INCR slow"], expectedCost: CommandLimits.Normal.Time);

        Assert.Equal(["slow"], Assert.Single(_requests).ListKeys());
        _firstMayEnd.SetResult();
        Assert.Equal(":1", await quick);
    }

    private Task<string> SendAsync(params string[] commands) => SendAsync(commands, new FakeWaitingClient(_services));

    // Returns the first word of each reply, or of the pipeline's error.
    private static async Task<string> SendAsync(string[] commands, FakeWaitingClient client)
    {
        PipelineOutcome outcome = await client.WriteAsync(commands);
        return outcome.Failure?.Code ?? string.Join(' ', outcome.Result!.Results.Select(FirstWord));

        static string FirstWord(CommandResult result) => Encoding.Latin1.GetString(result.Reply!).Split(' ', '\r')[0];
    }
}
